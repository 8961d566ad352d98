//! Tests of public address detection, with coturn and with HTTP services.

use std::time::Duration;

use anyhow::ensure;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::http::get;
use portolan_testkit::netns::NetworkNamespace;
use portolan_testkit::process::{ProcessBuilder, free_port};
use portolan_testkit::program::{require, require_root};
use portolan_testkit::wait::{clock, eventually, time_limit};
use serde_json::json;

use super::fixture::{QUICK, addresses, await_addresses, corefile, ensure_described, json};
use super::service::FakeHttpService;
use crate::cli::fixture::BINARY;
use crate::docker::fake::FakeEngine;
use crate::server::{ServerPorts, TestServer, sum_series};

/// A pool that targets the public addresses. It has no check, so nothing is sent to them.
const HOME: &str = "pool home.example.org {; target wan; ttl 300; }";

#[test]
#[ignore = "needs namespaces, ip, strace"]
fn no_service_is_contacted_without_wan_address() -> anyhow::Result<()> {
    require(&["ip", "strace"])?;
    require_root()?;
    let namespace = NetworkNamespace::new()?;
    namespace.run(&["ip", "link", "set", "lo", "up"], "")?;
    // Without a route, connecting would fail and hide any attempt to send. These routes end inside
    // the namespace.
    for family in ["-4", "-6"] {
        namespace.run(
            &[
                "ip", family, "route", "add", "local", "default", "dev", "lo",
            ],
            "",
        )?;
    }
    namespace.enter(|| {
        let ports = ServerPorts::choose();
        let text = corefile(&format!(
            "{HOME}; pool www.example.org {{; target 127.0.0.2; check tcp 80; {QUICK}; }}"
        ));
        let trace = [
            "-D",
            "-f",
            "--seccomp-bpf",
            "-yy",
            "-e",
            "trace=connect,sendto,sendmsg,sendmmsg",
            BINARY,
        ];
        let site = TestServer {
            ports,
            process: ProcessBuilder::program("strace")?
                .args(trace)
                .corefile(&ports.fill(&text))
                .start()?,
        };
        site.await_count("target is down", 1)?;

        ensure!(addresses(&site, "home")?.is_empty() && site.count("add 'wan-address'") == 1);
        ensure!(
            site.count("inet_addr(\"127.0.0.2\")") >= 2,
            "{}",
            site.output()
        );
        for line in site
            .process
            .lines()
            .iter()
            .filter(|it| it.contains("sa_family=AF_INET"))
        {
            // Connecting a UDP socket sends nothing; the server does it to find the default route.
            let is_look_up =
                line.contains("connect(") && line.contains("<UDP") && line.contains("htons(53)");
            ensure!(is_look_up || line.contains("inet_addr(\"127."), "{line}");
        }
        // Sends on a connected socket show no address, so only the listener may send at all.
        let listener = format!("<UDP:[127.0.0.1:{}]>", ports.dns);
        site.await_count(&listener, 1)?;
        for line in site.process.lines() {
            let is_sent = line.contains("<UDP") && !line.contains("connect(");
            ensure!(!is_sent || line.contains(&listener), "{line}");
        }
        Ok(())
    })
}

#[test]
#[ignore = "needs ipv6, coturn"]
fn stun_detects_both_families_and_they_fail_independently() -> anyhow::Result<()> {
    require(&["turnserver"])?;
    let port = free_port();
    let coturn = |address| {
        let line = format!(
            "-n --stun-only --no-tls --no-dtls --no-cli --no-rfc5780 -m 1 -l stdout --pidfile pid -b db -L {address} -p {port}"
        );
        ProcessBuilder::program("turnserver")?
            .args(line.split(' '))
            .start()
    };
    let _v4 = coturn("127.0.0.1")?;
    let v6 = coturn("::1")?;
    let servers = format!("127.0.0.1:{port} [::1]:{port}");
    let site = TestServer::start(&corefile(&format!(
        "{HOME}; pool nas.example.org {{; target wan6+::99; }}; wan-address {{; stun {servers}; stun_tcp {servers}; interval 1s; suffix ::53; allow_private; }}"
    )))?;

    await_addresses(&site, "home", "127.0.0.1 ::53")?;
    await_addresses(&site, "nas", "::99")?;
    drop(v6);

    ensure!(site.await_output("wan", &["wan4 is 127.0.0.1", "wan6 stays ::53"])? == Some(4));
    ensure!(addresses(&site, "home")? == "127.0.0.1 ::53");
    ensure_described(&site, "/wan")
}

#[test]
fn responses_without_a_public_address_are_rejected() -> anyhow::Result<()> {
    let large = format!("1.2.3.4{}", " ".repeat(10 << 20));
    let cases = [
        ("200 OK", "100.64.0.1", "100.64.0.1 is refused"),
        ("200 OK", "192.168.1.2", "192.168.1.2 is refused"),
        ("200 OK", "0.0.0.0", "0.0.0.0 is refused"),
        ("200 OK", "::ffff:1.2.3.4", "::ffff:1.2.3.4 is refused"),
        ("200 OK", "<html>1.2.3.4</html>", "the body is not"),
        ("403 Forbidden", "1.2.3.4", "status 403"),
        ("302 Found\r\nLocation: /other", "1.2.3.4", "status 302"),
        ("200 OK\r\nSet-Cookie: id=1.0.1.1", "", "the body is not"),
        ("200 OK", &large, "the body is not"),
    ];
    let (services, urls) = servers(&cases.map(|(head, body, _)| (head, body)))?;
    let (site, _engine) = start(&format!("http {urls}; quorum 1"))?;

    for (service, (.., error)) in services.iter().zip(cases) {
        site.await_output(
            "wan",
            &["wan4 is not known", &format!("{}: {error}", service.url()?)],
        )?;
    }
    site.await_output("wan", &["allow_private"])?;
    for name in ["home", "label", "host"] {
        ensure!(addresses(&site, name)?.is_empty());
        site.await_output(
            &format!("explain {name}.example.org"),
            &["public address, which is unknown"],
        )?;
    }
    site.await_output("status", &["The public IPv4 address cannot be found."])?;
    ensure!(json(&site, "/raw")?["wan_ip_state"] == json!({ "usable": false, "IP": {} }));
    ensure!(site.count("no quorum for the public address") == 1);
    Ok(())
}

#[test]
fn timing_address_change_is_served_and_counted_and_an_outlier_is_ignored() -> anyhow::Result<()> {
    let (services, urls) = servers(&[
        ("200 OK", "192.0.2.1\n"),
        ("200 OK", r#"{"ip":"192.0.2.1"}"#),
        ("200 OK", "192.0.2.66"),
    ])?;
    let endpoint = free_port();
    let started = clock();
    let (site, _engine) = start(&format!(
        "http {urls}; allow_private; endpoint 127.0.0.1:{endpoint}"
    ))?;
    let expect = |wanted| {
        ["home", "label", "host"]
            .iter()
            .try_for_each(|name| await_addresses(&site, name, wanted))
    };
    expect("192.0.2.1")?;

    let changed = clock();
    services[0].respond("200 OK", "192.0.2.2");
    services[1].respond("200 OK", "h=192.0.2.9\nip=192.0.2.2\nts=1.5\n");
    expect("192.0.2.2")?;
    eprintln!("served after {:.2?}", changed.elapsed());
    ensure!(started.elapsed() >= Duration::from_secs(9));
    ensure!(changed.elapsed() < time_limit(Duration::from_secs(12)));

    ensure!(site.count("public address changed") == 2);
    for (series, value) in [
        (
            "dns_updates_total{domain=\"label.example.org\",record_type=\"A\"}",
            1.0,
        ),
        ("dns_update_failures_total", 0.0),
        ("dns_update_duration_seconds_count", 3.0),
        ("state_in_sync", 3.0),
        ("current_wan_ip_info", 1.0),
        ("current_wan_ip_info{ip_address=\"192.0.2.2\"}", 1.0),
        ("wan_ip_changes_total", 1.0),
        ("service_health{component=\"wan4\"}", 1.0),
    ] {
        await_metric(&site, series, value)?;
    }
    ensure!(site.metric("esddns_last_dns_update_timestamp")? > 3e9);
    let raw = json(&site, "/raw")?;
    ensure!(
        raw["wan_ip_state"] == json!({ "usable": true, "IP": "192.0.2.2" }),
        "{raw}"
    );
    ensure!(
        raw["record_state"]["in_sync"] == true
            && raw["record_state"]["record_data"]["rrset_name"] == "home",
        "{raw}"
    );
    ensure!(get(endpoint, "/raw")?.0 == 200 && get(endpoint, "/members")?.0 == 404);
    Ok(())
}

#[test]
fn the_console_keeps_its_page_at_an_address_that_is_the_endpoint_too() -> anyhow::Result<()> {
    let (_services, url) = servers(&[("200 OK", "192.0.2.1")])?;
    let (site, _engine) = start(&format!("http {url}; endpoint 127.0.0.1:@health"))?;
    let (status, page) = get(site.ports.health, "/")?;
    ensure!(status == 200 && page.contains("<html"), "{page}");
    Ok(())
}

#[test]
fn the_name_of_the_host_exists_before_its_public_address_is_known() -> anyhow::Result<()> {
    let engine = FakeEngine::in_temp_dir()?;
    let site = TestServer::start(&corefile(&format!(
        "docker-cluster {{; {}; host_ip wan; }}; zone example.org",
        engine.property()
    )))?;
    await_addresses(&site, "ns", "")
}

#[test]
fn raw_prefers_a_pool_of_the_public_address_to_a_name_with_it_as_a_literal() -> anyhow::Result<()> {
    let (_services, url) = servers(&[("200 OK", "192.0.2.1")])?;
    let (site, engine) = start(&format!("http {url}; allow_private"))?;
    await_addresses(&site, "home", "192.0.2.1")?;
    let literal = FakeContainer::new("a", "joyride.host.name", "a.example.org");
    engine
        .control()
        .run(literal.with("portolan.target", "192.0.2.1"));

    await_metric(&site, "state_in_sync", 4.0)?;
    ensure!(json(&site, "/raw")?["record_state"]["record_data"]["rrset_name"] == "home");
    Ok(())
}

#[test]
fn raw_and_its_page_never_show_a_private_name() -> anyhow::Result<()> {
    let (_services, url) = servers(&[("200 OK", "192.0.2.1")])?;
    let endpoint = free_port();
    let with_pools = |names: &[&str]| {
        let pools: Vec<String> = names
            .iter()
            .map(|name| format!("pool {name} {{; target wan; }}"))
            .collect();
        let directives = format!(
            "{}; forward . 127.0.0.1:9 {{; private_zones corp.example.org; }}; \
             wan-address {{; http {url}; allow_private; endpoint 127.0.0.1:{endpoint}; }}",
            pools.join("; ")
        );
        corefile(&directives).replacen("example.org:", ".:", 1)
    };
    let private = ["nas.home.arpa", "nas.lan", "nas.corp.example.org"];
    let site = TestServer::start(&with_pools(&private))?;
    await_metric(&site, "state_in_sync", 3.0)?;

    for path in ["/raw", "/"] {
        let (_, body) = get(endpoint, path)?;
        ensure!(
            body.contains("192.0.2.1") && !body.contains("nas"),
            "{body}"
        );
    }

    site.reload(&with_pools(&["nas.home.arpa", "www.home.example.org"]))?;
    eventually(|| {
        let (_, body) = get(endpoint, "/raw")?;
        ensure!(body.contains("www.home.example.org"), "{body}");
        Ok(())
    })
}

/// Waits until the series that start with `esddns_` and `series` sum to `value`.
pub(super) fn await_metric(site: &TestServer, series: &str, value: f64) -> anyhow::Result<()> {
    eventually(|| {
        let series = format!("esddns_{series}");
        // One scrape decides, because a reload removes the series for a moment.
        let metrics = site.metrics()?;
        let found = sum_series(&metrics, &series)?;
        ensure!(
            metrics.contains(&series) && found == value,
            "{series}: {found}\n{}",
            site.output()
        );
        Ok(())
    })
}

/// Starts one HTTP service for each response, and returns them with their space-separated URLs.
pub(super) fn servers(
    responses: &[(&str, &str)],
) -> anyhow::Result<(Vec<FakeHttpService>, String)> {
    let mut services = Vec::new();
    let mut urls = Vec::new();
    for (head, body) in responses {
        let service = FakeHttpService::start("127.0.0.1", 0)?;
        service.respond(head, body);
        urls.push(service.url()?);
        services.push(service);
    }
    Ok((services, urls.join(" ")))
}

/// Starts a server in which a pool, a label and `host_ip` all refer to the public address.
fn start(properties: &str) -> anyhow::Result<(TestServer, FakeEngine)> {
    let engine = FakeEngine::in_temp_dir()?;
    let container =
        |name| FakeContainer::new(name, "joyride.host.name", &format!("{name}.example.org"));
    engine.control().put(container("host"));
    engine
        .control()
        .put(container("label").with("portolan.target", "wan4"));
    let text = format!(
        "{HOME}; docker-cluster {{; {}; host_ip wan; }}; wan-address {{; interval 2s; {properties}; }}",
        engine.property()
    );
    Ok((TestServer::start(&corefile(&text))?, engine))
}
