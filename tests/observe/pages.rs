//! Tests of the console pages at the `health` address, as a browser without JavaScript sees them.

use std::collections::BTreeSet;

use anyhow::{Context as _, ensure};
use portolan_testkit::http;
use portolan_testkit::wait::eventually;

use crate::server::TestServer;

/// A Corefile with one hosts file.
const COREFILE: &str = ".:@dns {
    bind 127.0.0.1
    health 127.0.0.1:@health
    prometheus 127.0.0.1:@metrics
    hosts hosts.txt
}
";

const HOSTS: &str = "192.0.2.1 first.example.org
192.0.2.2 second.example.org
";

/// The maximum number of pages to crawl. With two names there are fewer.
const MAX_PAGES: usize = 60;

fn start() -> anyhow::Result<TestServer> {
    TestServer::start_with(COREFILE, |launch, _| launch.file("hosts.txt", HOSTS))
}

/// Returns the `href` and `src` values of a page, except for fragment links.
fn links(page: &str) -> impl Iterator<Item = String> {
    page.split([' ', '>'])
        .filter_map(|part| {
            let link = part
                .strip_prefix("href=\"")
                .or_else(|| part.strip_prefix("src=\""))?;
            Some(link.strip_suffix('"')?.replace("&#38;", "&"))
        })
        .filter(|link| !link.starts_with('#'))
}

#[test]
fn every_link_of_every_page_leads_somewhere() -> anyhow::Result<()> {
    let site = start()?;
    let port = site.ports.health;
    let mut seen = BTreeSet::new();
    let mut next = vec![".".to_owned()];
    while let Some(link) = next.pop() {
        if !seen.insert(link.clone()) {
            continue;
        }
        ensure!(seen.len() < MAX_PAGES, "too many pages: {seen:?}");
        // Links must be relative, so that they work under any proxy path prefix.
        ensure!(!link.starts_with('/') && !link.contains(':'), "{link}");
        let path = format!("/{}", link.trim_start_matches('.'));
        let answer = http::request(port, "GET", &path, &[])?;
        // These pages need a login, so their links lead to the login page.
        let expected = if matches!(&*link, "clients" | "backup" | "tokens" | "upstreams") {
            401
        } else {
            200
        };
        ensure!(answer.status == expected, "{link}: {answer:?}");
        let kind = answer.field("content-type").unwrap_or_default();
        if kind.starts_with("text/html") {
            let policy = answer.field("content-security-policy");
            ensure!(policy.is_some_and(|policy| policy.contains("default-src 'none'")));
            next.extend(links(&String::from_utf8(answer.body)?));
        }
    }
    let names = ["first", "second"].map(|name| format!("explain?name={name}.example.org&type=A"));
    for page in [
        "records",
        "style.css",
        "live.js",
        "well.svg",
        "api/v1/status",
    ] {
        ensure!(seen.contains(page), "nothing leads to {page}: {seen:?}");
    }
    ensure!(names.iter().all(|name| seen.contains(name)), "{seen:?}");
    Ok(())
}

#[test]
fn pages_show_status_records_and_explanations() -> anyhow::Result<()> {
    let site = start()?;
    let port = site.ports.health;
    let page = |path: &str| {
        let (status, page) = http::get(port, path)?;
        ensure!(status == 200, "{path}: {status} {page}");
        // Remove the line-break hints after the dots in names.
        Ok(page.replace("<wbr></span>", "").replace("<wbr>", ""))
    };
    let home = page("/")?;
    for text in [
        "All is well.",
        "2 names from 1 file.",
        ">first.example.org<",
        "No queries in the last minute",
    ] {
        ensure!(home.contains(text), "no {text}: {home}");
    }
    for name in ["first", "second"] {
        let name = format!("{name}.example.org");
        site.ports
            .client()
            .query(&name, hickory_proto::rr::RecordType::A)?;
    }
    let counted = |page: &String| page.contains("100 %</b> local");
    let counted = eventually(|| page("/").ok().filter(counted));
    ensure!(counted.is_some(), "questions are not counted");
    let explained = page("/explain?name=first.example.org")?;
    for text in [
        "first.example.org is 192.0.2.1.",
        "The answer comes from line 1 of hosts.txt.",
        "Corefile:5",
    ] {
        ensure!(explained.contains(text), "no {text}: {explained}");
    }
    let found = page("/records?q=second")?;
    ensure!(
        found.contains("192.0.2.2") && !found.contains("192.0.2.1<"),
        "{found}"
    );
    let evil = page("/records?q=%22%3E%3Cscript%3Ealert(1)%3C/script%3E")?;
    ensure!(
        evil.contains("alert(1)") && !evil.contains("<script>"),
        "{evil}"
    );
    let (status, wrong) = http::get(port, "/explain?name=")?;
    ensure!(status == 400, "{status} {wrong}");
    let post = http::request(port, "POST", "/", &["Content-Length: 0"])?;
    ensure!(post.status == 405, "{post:?}");
    let icon = home
        .split("rel=\"icon\" href=\"")
        .nth(1)
        .context("no icon")?;
    ensure!(icon.starts_with("well.svg"), "{icon}");
    Ok(())
}

#[test]
fn blocks_without_prometheus_are_counted_and_not_exported() -> anyhow::Result<()> {
    let corefile = format!("{COREFILE}example.net:@dns {{\nbind 127.0.0.1\nwhoami\n}}\n");
    let site = TestServer::start_with(&corefile, |launch, _| launch.file("hosts.txt", HOSTS))?;
    let counted = eventually(|| {
        site.ports.try_query("www.example.net")?;
        let (_, page) = http::get(site.ports.health, "/").ok()?;
        page.contains("100 %</b> local").then_some(())
    });
    counted.context("questions are not counted")?;
    ensure!(site.metric("coredns_dns_requests_total")? == 0.0);
    Ok(())
}
