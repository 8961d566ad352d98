//! Tests of access control with the `console` directive.

use std::process::Command;

use anyhow::ensure;
use portolan_testkit::http;
use portolan_testkit::http::HttpRequest;
use portolan_testkit::wait::eventually;

use super::fixture::EngineFixture;
use crate::cli::fixture::{BINARY, run_to_completion};
use crate::dns::upstream::ScriptedUpstream;
use crate::server::TestServer;

/// A Corefile with one name and a placeholder for the test's `console` directive.
const COREFILE: &str = ".:@dns {
    bind 127.0.0.1
    health 127.0.0.1:@health
    hosts {
        192.0.2.1 dns.example.org
    }
    @console
}
";

const TOKEN: &str = "0123456789abcdef0123456789abcdef";

/// Starts a server with a `console`.
fn start(console: &str) -> anyhow::Result<TestServer> {
    let corefile = COREFILE.replace("@console", console);
    TestServer::start_with(&corefile, |launch, _| launch.file("token", TOKEN))
}

/// Returns the HTTP status for `path` when requested with this `Host` header.
fn status(port: u16, host: &str, path: &str, fields: &[&str]) -> anyhow::Result<u16> {
    Ok(HttpRequest::get(path)
        .host(host)
        .fields(fields)
        .send(port)?
        .status)
}

#[test]
fn only_the_host_names_of_the_server_are_accepted() -> anyhow::Result<()> {
    let server = start("console {\n host pages.example.com\n }")?;
    let port = server.ports.health;
    for (host, expected) in [
        ("127.0.0.1:8080", 200),
        ("nas", 200),
        ("nas.lan", 200),
        ("dns.example.org", 421),
        ("pages.example.com:8080", 200),
        ("evil.example", 421),
        ("other.example.org", 421),
    ] {
        for path in ["/", "/records", "/api/v1/status"] {
            let found = status(port, host, path, &[])?;
            ensure!(found == expected, "{host} {path}: {found}");
        }
        // Health checks accept any host name.
        ensure!(status(port, host, "/health", &[])? == 200, "{host}");
    }
    let refused = HttpRequest::get("/").host("evil.example").send(port)?;
    let body = String::from_utf8(refused.body)?;
    ensure!(body.contains("console { host NAME }"), "{body}");
    Ok(())
}

#[test]
fn clients_outside_allow_from_need_the_token() -> anyhow::Result<()> {
    let server = start("console {\n allow_from 192.0.2.0/24\n token_file token\n }")?;
    let port = server.ports.health;
    let right = format!("Authorization: Bearer {TOKEN}");
    let wrong = "Authorization: Bearer 0123456789abcdef0123456789abcdee";
    for (fields, expected) in [
        (&[][..], 403),
        (&[&*right], 200),
        (&[wrong], 401),
        (&["Authorization: Basic eDp5"], 403),
    ] {
        for path in ["/", "/api/v1/status"] {
            let found = status(port, "localhost", path, fields)?;
            ensure!(found == expected, "{fields:?} {path}: {found}");
        }
    }
    let through = "Via: 1.1 proxy";
    for (fields, expected) in [(&[through][..], 403), (&[through, &right], 200)] {
        let path = "/api/v1/flush?name=a";
        let answer = http::request(port, "POST", path, fields)?;
        ensure!(answer.status == expected, "{fields:?}: {answer:?}");
    }
    ensure!(status(port, "localhost", "/health", &[])? == 200);
    Ok(())
}

#[test]
fn a_reload_can_move_or_disable_the_console() -> anyhow::Result<()> {
    let mut server = start("console 127.0.0.1:@ready")?;
    let health = server.ports.health;
    let other = server.ports.ready;
    let pages = |port| status(port, "localhost", "/api/v1/status", &[]);
    ensure!((pages(health)?, pages(other)?) == (404, 200));
    ensure!(status(health, "localhost", "/health", &[])? == 200);
    ensure!(status(other, "localhost", "/health", &[])? == 404);
    server.rewrite(&COREFILE.replace("@console", "console off"))?;
    server
        .process
        .signal(portolan_testkit::process::Signal::SIGHUP)?;
    let gone = eventually(|| pages(other).is_err().then_some(()));
    ensure!(
        gone.is_some() && pages(health)? == 404,
        "{}",
        server.output()
    );
    // The CLI commands use their own socket and keep working.
    let mut command = Command::new(BINARY);
    command.args(["status", "--at", &format!("portolan/{}", server.ports.dns)]);
    let ended = run_to_completion(command, "")?;
    ensure!(ended.code == Some(0), "{ended:?}");
    server.end()
}

#[test]
fn only_local_names_that_point_to_this_host_are_accepted() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    engine.run("proxy", "dns.example.org");
    let target = ("portolan.target", "dns.example.org");
    engine.run_with(
        "alias",
        &[("joyride.host.name", "alias.example.org"), target],
    );
    let list = "0.0.0.0 ads.example\n127.0.0.1 tracker.example\n192.0.2.99 tv.example.org\n";
    let server = engine.serve("hosts list {\nfallthrough\n}", &[("list", list)])?;
    server
        .ports
        .await_address("alias.example.org", [192, 0, 2, 10])?;
    server
        .ports
        .await_address("tv.example.org", [192, 0, 2, 99])?;
    for (host, expected) in [
        ("dns.example.org", 200),
        ("alias.example.org", 200),
        ("ads.example", 421),
        ("tracker.example", 421),
        ("tv.example.org", 421),
    ] {
        let found = status(server.ports.health, host, "/api/v1/records", &[])?;
        ensure!(found == expected, "{host}: {found}");
    }
    Ok(())
}

#[test]
fn a_client_that_acl_restricts_cannot_read() -> anyhow::Result<()> {
    let guest = "acl int.example {\nblock net 127.0.0.0/8\n}";
    let token = format!("Authorization: Bearer {TOKEN}");
    for (lines, fields, expected) in [
        (guest, &[][..], 403),
        ("acl {\nallow net 192.0.2.0/24\ndrop\n}", &[], 403),
        ("acl {\nfilter type TXT net 127.0.0.1\n}", &[], 403),
        ("acl {\nallow net 127.0.0.1\nblock\n}", &[], 200),
        (
            "acl {\nfilter type AAAA\nblock net 192.0.2.0/24\n}",
            &[],
            200,
        ),
        (
            &format!("{guest}\nconsole {{\nallow_from any\n}}"),
            &[],
            403,
        ),
        (
            &format!("{guest}\nconsole {{\nallow_from 127.0.0.1/32\n}}"),
            &[],
            200,
        ),
        (
            &format!("{guest}\nconsole {{\ntoken_file token\n}}"),
            &[&*token],
            200,
        ),
    ] {
        let server = start(lines)?;
        for path in [
            "/",
            "/api/v1/records",
            "/api/v1/explain?name=a&client=192.0.2.1",
        ] {
            let found = status(server.ports.health, "localhost", path, fields)?;
            ensure!(found == expected, "{lines} {path}: {found}");
        }
        ensure!(server.health()?.0 == 200);
    }
    Ok(())
}

#[test]
fn a_cross_origin_request_causes_no_upstream_query() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::answering(60)?;
    let server = TestServer::start(&format!(
        ".:@dns {{\nbind 127.0.0.1\nhealth 127.0.0.1:@health\nforward . {}\n}}",
        upstream.addr()
    ))?;
    let browser = "User-Agent: Mozilla/5.0 (X11; Linux x86_64) Gecko/20100101 Firefox/140.0";
    for (fields, is_resolved) in [
        (&[browser][..], false),
        (&[browser, "Referer: http://evil.example/nas:8080"], false),
        (&["Origin: null"], false),
        (
            &["Sec-Fetch-Site: same-site", "Referer: http://nas:8080/"],
            false,
        ),
        (&[browser, "Referer: http://nas:8080/explain?name=a"], true),
        (
            &[
                browser,
                "Referer: http://proxy/dns/",
                "X-Forwarded-Host: proxy",
            ],
            true,
        ),
        (&[browser, "Sec-Fetch-Site: none"], true),
        (&["User-Agent: curl/8.14.1"], true),
    ] {
        for path in ["/explain", "/api/v1/explain"] {
            let before = upstream.count();
            let path = format!("{path}?name=n{before}.example.net&resolve=true");
            ensure!(status(server.ports.health, "nas:8080", &path, fields)? == 200);
            ensure!(
                (upstream.count() > before) == is_resolved,
                "{path} {fields:?}"
            );
        }
    }
    Ok(())
}
