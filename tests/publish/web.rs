//! Tests of publishing to Cloudflare, Gandi and webhooks.

use std::path::Path;
use std::time::Duration;

use anyhow::ensure;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::http::get;
use portolan_testkit::program;
use portolan_testkit::wait::{eventually, pause};

use super::fixture::{PublisherFixture, app, container};
use super::mock::{MockProviders, PROVIDERS, TOKEN};

/// The text of the publisher's ownership records.
const OWNERSHIP: &str = "heritage=external-dns,external-dns/owner=home";

#[test]
#[ignore = "needs python"]
fn names_come_and_change_and_go_and_the_rest_stays() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    for (account, lines) in [
        ("cloudflare", ""),
        ("cloudflare-txt", "ownership txt\nzone example.org"),
        ("gandi", "sharing_id firm"),
        ("webhook", "txt_prefix p-%{record_type}.\ntxt_wildcard any"),
        ("webhook-none", "ownership none"),
    ] {
        for words in [
            "set page 3",
            "set sharing_id firm",
            "add hand.example.org A 203.0.113.1",
            "add odd.example.org A nonsense",
            "add new.example.org FUTURE x",
            "add example.org TXT \"spf\"",
        ] {
            mock.control(account, words)?;
        }
        let before = mock.control(account, "zone")?;
        let names = "hand.example.org,odd.example.org,*.example.org,example.org,far.example.net";
        let publisher = PublisherFixture::with(
            &mock.directive(account, lines),
            [container("b", names, "198.51.100.9")],
        )?;
        let engine = publisher.engine.control();
        mock.await_values(account, "*", "A 198.51.100.9")?;
        let mut last = None;
        for (target, wanted) in [
            ("198.51.100.1", "A 198.51.100.1"),
            ("198.51.100.2,198.51.100.1", "A 198.51.100.1 A 198.51.100.2"),
            (
                "198.51.100.2,2001:db8::1",
                "A 198.51.100.2 AAAA 2001:db8::1",
            ),
            ("hand.example.org", "CNAME hand.example.org"),
            ("far.example.net", "CNAME far.example.net"),
            ("198.51.100.3", "A 198.51.100.3"),
        ] {
            let id = target.replace(['.', ',', ':'], "-");
            engine.run(container(&id, "app.example.org", target));
            last.replace(id).inspect(|id| engine.destroy(id));
            mock.await_values(account, "app", wanted)?;
        }
        for texts in [
            ["hand.example.org", "manual"],
            ["odd.example.org", "manual"],
            ["app.example.org", "published name changed"],
            ["far.example.net", "outside"],
        ] {
            publisher.await_line(&texts)?;
        }
        ensure!(mock.values(account, "p-a.any")?.contains(OWNERSHIP) == (account == "webhook"));
        last.inspect(|id| engine.destroy(id));
        engine.destroy("b");
        mock.await_zone(account, &before)?;
    }
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn records_of_external_dns_are_taken_over() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    for account in PROVIDERS {
        mock.control(account, "add a-app.example.org TXT \"other\"")?;
        let before = mock.control(account, "zone")?;
        mock.control(account, "add app.example.org A 198.51.100.1")?;
        mock.control(
            account,
            &format!("add a-app.example.org TXT \"{OWNERSHIP}-old\""),
        )?;
        let publisher = PublisherFixture::with(
            &mock.directive(account, "adopt external-dns home-old"),
            [app("app", "198.51.100.1")],
        )?;
        mock.await_values(account, "a-app", "TXT \"other\"")?;
        ensure!(mock.values(account, "app")? == "A 198.51.100.1");
        publisher.engine.control().destroy("app");
        mock.await_zone(account, &before)?;
    }
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn record_created_between_listing_and_write_is_not_adopted() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    for account in PROVIDERS {
        mock.control(account, "set rival app.example.org A 203.0.113.1")?;
        let publisher =
            PublisherFixture::with(&mock.directive(account, ""), [app("app", "198.51.100.1")])?;
        publisher.await_line(&["preflight check passed"])?;
        publisher.engine.control().run(app("next", "198.51.100.2"));
        mock.await_values(account, "next", "A 198.51.100.2")?;
        ensure!(
            mock.values(account, "app")?.contains("203.0.113.1"),
            "{account}"
        );
        ensure!(
            mock.values(account, "_portolan-a.app")?.is_empty(),
            "{account}"
        );
        publisher.await_line(&["app.example.org", "manual"])?;
    }
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn a_change_that_is_refused_stops_no_other_and_loses_no_name() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    for account in PROVIDERS {
        let refusal = match account {
            "webhook" => "500 Internal Server Error",
            _ => "this name is not allowed",
        };
        let containers = ["app", "refused", "z"].map(|name| app(name, "198.51.100.1"));
        let publisher =
            PublisherFixture::with(&mock.directive(account, "backoff 1h 1h"), containers)?;
        publisher.await_line(&["refused.example.org", refusal])?;
        ensure!(mock.values(account, "z")? == "A 198.51.100.1");
        let before = mock.control(account, "zone")?;
        ensure!(!before.contains("refused"), "{before}");
        ensure!(publisher.site.count("reconciliation failed") == 0);
        let engine = publisher.engine.control();
        engine.run(container("next", "app.example.org", "refused.example.net"));
        engine.destroy("app");
        publisher.await_line(&["app.example.org", refusal])?;
        mock.await_zone(account, &before)?;
    }
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn identical_record_of_another_writer_is_neither_rolled_back_nor_claimed() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    for (when, count) in [("early", 1), ("early", 2), ("late", 1)] {
        let account = &format!("webhook-{when}-{count}");
        mock.control(account, &format!("set duplicates {when}"))?;
        mock.control(account, "set rival n0.example.org A 198.51.100.1")?;
        let containers = (0..count).map(|n| app(&format!("n{n}"), "198.51.100.1"));
        let publisher = PublisherFixture::with(&mock.directive(account, ""), containers)?;
        publisher.await_line(&["preflight check passed"])?;
        ensure!(mock.values(account, "n0")? == "A 198.51.100.1", "{account}");
        ensure!(
            mock.values(account, "_portolan-a.n0")?.is_empty(),
            "{account}"
        );
    }
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn no_private_address_reaches_a_public_provider() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let targets = [
        "10.0.0.1",
        "172.16.0.1",
        "192.168.0.1",
        "100.64.0.1",
        "fd00::1",
        "::ffff:10.0.0.1",
        "192.168.0.1,198.51.100.1",
    ];
    for account in ["cloudflare", "gandi"] {
        let containers = (0..)
            .zip(targets)
            .map(|(n, target)| app(&format!("n{n}"), target).with("portolan.publish", account));
        let publisher = PublisherFixture::with(&mock.directive(account, ""), containers)?;
        publisher.await_line(&["n0.example.org", "private"])?;
        let zone = mock.control(account, "zone")?;
        ensure!(zone.lines().all(|line| line.contains("n6.")), "{zone}");
        ensure!(mock.values(account, "n6")? == "A 198.51.100.1");
    }
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn cloudflare_proxies_requested_names_but_no_private_address() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let direct =
        |name| app(name, "198.51.100.1").with("external-dns.io/cloudflare-proxied", "false");
    let containers = [app("a", "198.51.100.1"), direct("b"), app("c", "10.0.0.1")];
    let lines = "proxied\nnetworks any\nttl 30\ncomment ours\n\
                 zone_id example.org 0123456789abcdef0123456789abcdef";
    let publisher = PublisherFixture::with(&mock.directive("cloudflare", lines), containers)?;
    let zone = |first| {
        format!(
            "a.example.org A 198.51.100.1 {first} {OWNERSHIP} ours\n\
             b.example.org A 198.51.100.1 60 {OWNERSHIP} ours\n\
             c.example.org A 10.0.0.1 60 {OWNERSHIP} ours"
        )
    };
    mock.await_zone("cloudflare", &zone("1 proxied"))?;
    publisher.engine.control().run(FakeContainer {
        id: "next".to_owned(),
        ..direct("a")
    });
    publisher.engine.control().destroy("a");
    mock.await_zone("cloudflare", &zone("60"))?;
    ensure!(
        !mock
            .control("cloudflare", "requests")?
            .contains("GET /zones\n")
    );
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn five_hundred_names_take_few_requests_also_if_the_zone_is_full() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    mock.control("cloudflare-full", "set quota 200")?;
    for (account, lines, records, requests) in [
        ("cloudflare", "", 500, 5),
        ("cloudflare-txt", "ownership txt", 1000, 8),
        ("cloudflare-full", "", 200, 11),
    ] {
        let containers = (0..500).map(|n| app(&format!("n{n}"), "198.51.100.1"));
        let publisher = PublisherFixture::with(&mock.directive(account, lines), containers)?;
        publisher.await_line(&["preflight check passed"])?;
        let count = |what| anyhow::Ok(mock.control(account, what)?.lines().count());
        let found = (count("zone")?, count("requests")?);
        ensure!(found == (records, requests), "{account}: {found:?}");
    }
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn an_idle_cycle_is_one_listing() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    mock.control("webhook", "set simple")?;
    for account in PROVIDERS {
        let containers = [
            app("a", "2001:DB8:0::1"),
            app("b", "a.example.org").with("external-dns.io/cloudflare-proxied", "true"),
        ];
        let publisher = PublisherFixture::with(&mock.directive(account, "ttl 30"), containers)?;
        publisher.await_line(&["preflight check passed"])?;
        let count = || anyhow::Ok(mock.control(account, "requests")?.lines().count());
        let before = count()?;
        publisher
            .engine
            .control()
            .run(container("far", "far.example.net", "198.51.100.1"));
        publisher.await_line(&["far.example.net", "outside"])?;
        ensure!(
            count()? == before + 1,
            "{}",
            mock.control(account, "requests")?
        );
    }
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn webhook_receives_only_what_it_reports_as_supported() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    mock.control("webhook", "set simple")?;
    mock.control("webhook", "add equal.example.org A 10.0.0.3")?;
    let containers = [
        container("a", "a.example.org,*.example.org", "10.0.0.1,10.0.0.2"),
        app("equal", "10.0.0.3"),
    ];
    let publisher =
        PublisherFixture::with(&mock.directive("webhook", "ownership none"), containers)?;
    publisher.await_line(&["*.example.org", "refused"])?;
    publisher.engine.control().destroy("equal");
    mock.await_zone("webhook", "a.example.org A 10.0.0.1 0")
}

#[test]
#[ignore = "needs python"]
fn timing_after_a_429_nothing_is_sent_and_other_publishers_go_on() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    mock.control("cloudflare", "set limit 300")?;
    let directives =
        mock.directive("cloudflare", "zone example.org example.net") + &mock.directive("gandi", "");
    let publisher = PublisherFixture::with(&directives, [])?;
    publisher.await_line(&["requests are paused for 300s"])?;
    publisher.engine.control().run(app("app", "198.51.100.1"));
    mock.await_values("gandi", "app", "A 198.51.100.1")?;
    pause(Duration::from_secs(2));
    ensure!(mock.control("cloudflare", "requests")? == "GET /zones");
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn wrong_permission_zone_or_url_is_named_without_showing_the_token() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    for (account, lines, path, wanted) in [
        (
            "cloudflare",
            "zone example.net",
            "/",
            "has no zone example.net",
        ),
        (
            "cloudflare",
            "zone_id example.org 1",
            "/",
            "has no zone example.org",
        ),
        ("gandi", "zone example.net", "/", "has no zone example.net"),
        ("gandi", "sharing_id other", "/", "lacks permission"),
        ("cloudflare", "", "/v3/", "the URL does not point to"),
        (
            "gandi",
            "zone example.org",
            "/v3/",
            "the URL does not point to",
        ),
        ("webhook", "", "/v3/", "the URL does not point to"),
    ] {
        let directive = mock
            .directive(account, lines)
            .replace(&format!("/{account}"), &format!("{path}{account}"));
        let publisher = PublisherFixture::with(&format!("debug\n{directive}"), [])?;
        publisher.await_line(&["reconciliation failed", wanted, "\"hint\":\"check"])?;
        ensure!(!publisher.site.output().contains(TOKEN));
    }
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn timing_a_refused_token_is_named_never_shown_and_read_again() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    for account in ["cloudflare", "gandi"] {
        let file = tempfile::NamedTempFile::new()?;
        std::fs::write(&file, "token-that-is-wrong")?;
        let directive = mock.directive(account, &format!("token_file {}", file.path().display()));
        let publisher =
            PublisherFixture::with(&format!("debug\n{directive}"), [app("app", "198.51.100.1")])?;
        // The mock echoes the token in its response.
        let report = eventually(|| {
            let (_, report) = get(publisher.site.ports.health, "/api/v1/publish")?;
            ensure!(report.contains("does not accept the token"), "{report}");
            Ok(report)
        })?;
        std::fs::write(&file, "token-that-may-read")?;
        publisher.await_line(&["the token lacks permission", "DNS:Edit"])?;
        std::fs::write(&file, TOKEN)?;
        mock.await_values(account, "app", "A 198.51.100.1")?;
        let all = report + &publisher.site.output() + &publisher.site.metrics()?;
        ensure!(!all.contains("token-that"), "{all}");
    }
    Ok(())
}

#[test]
#[ignore = "needs ipv6, octodns_gandi"]
fn the_sdk_of_cloudflare_and_octodns_work_with_the_mocks() -> anyhow::Result<()> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let modules = program::python_modules("octodns_gandi")?;
    let mock = MockProviders::start()?;
    let accounts = ["cloudflare", "gandi"];
    let directives = accounts.map(|account| mock.directive(account, "")).concat();
    let publisher = PublisherFixture::with(&directives, [app("app", "198.51.100.1,198.51.100.2")])?;
    for account in accounts {
        publisher.await_line(&[account, "preflight check passed"])?;
        mock.control(account, "set page 2")?;
    }
    let output = program::command("python3")
        .arg(root.join("tests/publish/clients.py"))
        .args([&format!("http://127.0.0.1:{}", mock.port), TOKEN])
        .env("PYTHONPATH", modules)
        .env("no_proxy", "*")
        .output()?;
    ensure!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    publisher.engine.control().run(app("octo", "198.51.100.1"));
    for account in accounts {
        publisher.await_line(&[account, "octo.example.org", "conflict"])?;
    }
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn events_and_bad_labels_are_reported_as_in_external_dns_docker() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let publisher = PublisherFixture::with(&mock.directive("webhook", ""), [])?;
    publisher.await_line(&["preflight check passed"])?;
    publisher.engine.control().run(app("app", "1.2.3"));
    publisher.await_line(&["container has invalid", "name-app"])?;
    eventually(|| {
        ensure!(
            publisher
                .site
                .metric("external_dns_docker_docker_events_total")?
                > 0.0
        );
        Ok(())
    })
}

#[test]
#[ignore = "needs python"]
fn alias_that_loses_to_addresses_is_logged() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let containers = [
        app("a", "10.0.0.1"),
        container("b", "a.example.org", "far.example.net"),
    ];
    let publisher = PublisherFixture::with(&mock.directive("webhook", ""), containers)?;
    publisher.await_line(&["a.example.org", "addresses come first"])?;
    mock.await_values("webhook", "a", "A 10.0.0.1")
}

#[test]
#[ignore = "needs python"]
fn gandi_gets_the_old_record_back_if_it_fails_at_the_new_one() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let publisher = PublisherFixture::with(
        &mock.directive("gandi", "backoff 1h 1h"),
        [app("app", "198.51.100.1")],
    )?;
    publisher.await_line(&["preflight check passed"])?;
    let engine = publisher.engine.control();
    engine.run(container("next", "app.example.org", "broken.example.net"));
    engine.destroy("app");
    publisher.await_line(&["out of order"])?;
    ensure!(mock.values("gandi", "app")? == "A 198.51.100.1");
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn a_pending_zone_takes_no_names_from_an_active_one() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    for (account, lines) in [("cloudflare", ""), ("cloudflare-2", "zone example.org")] {
        mock.control(account, "set pending example.org app.example.org")?;
        let publisher = PublisherFixture::with(
            &mock.directive(account, lines),
            [app("app", "198.51.100.1")],
        )?;
        publisher.await_line(&["preflight check passed"])?;
        ensure!(mock.values(account, "app")? == "A 198.51.100.1");
    }
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn after_a_pause_the_zone_is_listed_again_before_a_write() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    mock.control("cloudflare", "set scarce 3")?;
    let lines = "zone_id example.org 0123456789abcdef0123456789abcdef";
    let _publisher = PublisherFixture::with(
        &mock.directive("cloudflare", lines),
        [app("app", "198.51.100.1")],
    )?;
    mock.await_values("cloudflare", "app", "A 198.51.100.1")?;
    let requests = mock.control("cloudflare", "requests")?;
    ensure!(
        requests.lines().position(|it| it.starts_with("POST")) == Some(2),
        "{requests}"
    );
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn provider_that_refuses_all_names_is_not_retried_for_each() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let lines = format!("backoff 1h 1h\ncomment {}", "x".repeat(90));
    let containers = (0..100).map(|n| app(&format!("n{n}"), "198.51.100.1"));
    let publisher = PublisherFixture::with(&mock.directive("cloudflare", &lines), containers)?;
    publisher.await_line(&["the comment is too long"])?;
    let requests = mock.control("cloudflare", "requests")?.lines().count();
    ensure!(requests <= 40, "{requests}");
    publisher.await_line(&["several names in a row"])
}

#[test]
#[ignore = "needs python"]
fn a_name_that_a_webhook_does_not_adjust_stops_no_other() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    mock.control("webhook", "set simple")?;
    let containers = ["app", "refused"].map(|name| app(name, "10.0.0.1,10.0.0.2"));
    let publisher = PublisherFixture::with(&mock.directive("webhook", ""), containers)?;
    publisher.await_line(&["refused.example.org", "500"])?;
    ensure!(mock.values("webhook", "app")? == "A 10.0.0.1");
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn a_revoked_token_and_a_silent_server_are_named() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let silent = std::net::TcpListener::bind("127.0.0.1:0")?;
    let address = silent.local_addr()?;
    let mut directives = format!(
        "publish webhook http://{address} {{\nowner a\ntimeout 1s\n}}\n\
         publish rfc2136 {address} {{\nowner b\nzone example.org\ntimeout 1s\n}}\n"
    );
    for account in ["cloudflare", "gandi"] {
        mock.control(account, "set revoked")?;
        directives += &mock.directive(account, "");
    }
    let publisher = PublisherFixture::with(&directives, [])?;
    for name in ["webhook", "rfc2136"] {
        publisher.await_line(&[name, &format!("within 1s from {address}")])?;
    }
    publisher.await_line(&["cloudflare", "does not accept the token"])?;
    publisher.await_line(&["gandi", "personal access token"])
}

#[test]
#[ignore = "needs python"]
fn ownership_records_with_a_suffix_come_and_go_and_the_apex_gets_none() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    for (account, suffix, ownership_name) in [
        ("gandi", "-own-%{record_type}", "app-own-a"),
        ("webhook", ".%{record_type}.own", "_any.a.own"),
    ] {
        let app = container(
            "app",
            "app.example.org,*.example.org,example.org",
            "198.51.100.1",
        );
        let publisher = PublisherFixture::with(
            &mock.directive(account, &format!("txt_suffix {suffix}")),
            [app],
        )?;
        publisher.await_line(&["\"name\":\"example.org.", "too long or outside the zone"])?;
        ensure!(mock.values(account, ownership_name)?.contains(OWNERSHIP));
        ensure!(mock.control(account, "zone")?.lines().count() == 4);
        publisher.engine.control().destroy("app");
        mock.await_zone(account, "")?;
    }
    Ok(())
}
