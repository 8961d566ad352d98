//! Tests of the records that keys provide.

use anyhow::ensure;
use hickory_proto::rr::RecordType;
use portolan_testkit::etcd::EtcdCluster;
use portolan_testkit::wait::clock;

use super::fixture::{Site, host, key};

#[test]
#[ignore = "needs dig, etcd"]
fn a_name_has_the_records_of_its_key_and_of_the_keys_below_it() -> anyhow::Result<()> {
    let site = Site::start(&[
        ("web/x1", &host("192.0.2.1")),
        ("WEB/x2", r#"{"Host":"192.0.2.2","ttl":60}"#),
        ("parent", &host("192.0.2.3")),
        ("parent/child", &host("192.0.2.4")),
        ("note/a", r#"{"text":"one"}"#),
        ("note/b", r#"{"text":"\"two\""}"#),
        ("both", r#"{"host":"2001:db8::1","text":"owner"}"#),
        ("both/v4", r#"{"host":"192.0.2.5","text":"owner"}"#),
    ])?;
    site.expect(
        "web.example.org A",
        "NOERROR",
        &["A 192.0.2.1", "A 192.0.2.2"],
    )?;
    site.await_text("web.example.org A", "web.example.org. 60 IN A 192.0.2.1")?;
    site.await_text("x1.web.example.org A", "300 IN A 192.0.2.1")?;
    site.expect("we.example.org A", "NXDOMAIN", &[])?;
    site.expect("web.example.org TXT", "NOERROR", &[])?;
    site.await_text(
        "we.example.org A +nocookie",
        "example.org. 30 IN SOA ns.dns.example.org.",
    )?;
    site.expect(
        "parent.example.org A",
        "NOERROR",
        &["A 192.0.2.3", "A 192.0.2.4"],
    )?;
    site.expect(
        "note.example.org TXT",
        "NOERROR",
        &[r#"TXT "one""#, r#"TXT "\"two\"""#],
    )?;
    site.expect("both.example.org A", "NOERROR", &["A 192.0.2.5"])?;
    site.expect("both.example.org AAAA", "NOERROR", &["AAAA 2001:db8::1"])?;
    site.expect("both.example.org TXT", "NOERROR", &[r#"TXT "owner""#])?;
    site.expect("example.com A", "REFUSED", &[])
}

#[test]
#[ignore = "needs dig, etcd"]
fn patterns_match_any_label_and_wildcard_keys_answer_for_unknown_names() -> anyhow::Result<()> {
    let site = Site::start(&[
        ("prod/east/db", &host("192.0.2.1")),
        ("prod/west/db/x", &host("192.0.2.2")),
        ("prod/west/web", &host("192.0.2.3")),
        ("apps/*/1a2b", r#"{"host":"192.0.2.4","targetstrip":1}"#),
        ("apps/own", &host("192.0.2.5")),
    ])?;
    let databases = ["A 192.0.2.1", "A 192.0.2.2"];
    site.expect("db.*.prod.example.org A", "NOERROR", &databases)?;
    site.expect("db.any.prod.example.org A", "NOERROR", &databases)?;
    site.expect("mail.*.prod.example.org A", "NXDOMAIN", &[])?;
    site.expect("a.b.apps.example.org A", "NOERROR", &["A 192.0.2.4"])?;
    site.expect("own.apps.example.org A", "NOERROR", &["A 192.0.2.5"])?;
    site.expect("a.own.apps.example.org A", "NXDOMAIN", &[])
}

#[test]
#[ignore = "needs dig, etcd"]
fn a_name_in_host_makes_one_alias_that_is_followed() -> anyhow::Result<()> {
    let keys = [
        ("web", r#"{"host":"192.0.2.1"}"#),
        (
            "blog/1a2b",
            r#"{"host":"web.example.org","text":"owner","targetstrip":1}"#,
        ),
        ("two/b", r#"{"host":"blog.example.org"}"#),
        ("two/aa", r#"{"host":"web.example.org"}"#),
        ("broken", r#"{"host":"missing.example.org"}"#),
        ("outside", r#"{"host":"nas.example.net"}"#),
    ];
    let site = Site::start_with(
        &keys,
        "",
        "hosts example.net {\n192.0.2.9 nas.example.net\n}",
    )?;
    let alias = "CNAME web.example.org.";
    site.expect("blog.example.org A", "NOERROR", &[alias, "A 192.0.2.1"])?;
    site.expect("blog.example.org TXT", "NOERROR", &[alias])?;
    site.expect("blog.example.org CNAME", "NOERROR", &[alias])?;
    site.expect("two.example.org A", "NOERROR", &[alias, "A 192.0.2.1"])?;
    site.expect(
        "broken.example.org A",
        "NXDOMAIN",
        &["CNAME missing.example.org."],
    )?;
    let outside = ["CNAME nas.example.net.", "A 192.0.2.9"];
    site.expect("outside.example.org A", "NOERROR", &outside)?;
    site.server.await_count("ignored a second alias", 1)?;
    ensure!(site.server.count("ignored a second alias") == 1);
    Ok(())
}

#[test]
#[ignore = "needs dig, etcd"]
fn srv_weights_are_percentages_within_a_priority() -> anyhow::Result<()> {
    let site = Site::start(&[
        ("api/a", r#"{"host":"192.0.2.1","port":80,"weight":30}"#),
        ("api/b", r#"{"host":"192.0.2.2","port":80,"weight":10}"#),
        (
            "api/c",
            r#"{"host":"x.backup.example.net","port":81,"priority":20,"targetstrip":1}"#,
        ),
    ])?;
    let expected = [
        "SRV 10 75 80 a.api.example.org.",
        "SRV 10 25 80 b.api.example.org.",
        "SRV 20 100 81 backup.example.net.",
    ];
    site.expect("api.example.org SRV", "NOERROR", &expected)?;
    site.await_text(
        "api.example.org SRV",
        "b.api.example.org. 300 IN A 192.0.2.2",
    )
}

#[test]
#[ignore = "needs dig, etcd"]
fn an_alias_below_a_name_does_not_hide_its_services() -> anyhow::Result<()> {
    let site = Site::start(&[
        ("api/a", r#"{"host":"192.0.2.1","port":80}"#),
        ("api/b", &host("b.example.net")),
    ])?;
    site.await_text("api.example.org SRV", " 80 a.api.example.org.")
}

#[test]
#[ignore = "needs dig, etcd"]
fn hosts_come_first_and_only_names_without_keys_fall_through() -> anyhow::Result<()> {
    let keys = [("web", &*host("192.0.2.1")), ("nas", &*host("192.0.2.2"))];
    let others = "hosts {\n192.0.2.9 nas.example.org\nfallthrough\n}\nerratic {\ndelay 1000 1ms\n}";
    let site = Site::start_with(&keys, "fallthrough open.example.org", others)?;
    site.expect("nas.example.org A", "NOERROR", &["A 192.0.2.9"])?;
    site.expect("web.example.org A", "NOERROR", &["A 192.0.2.1"])?;
    site.expect("new.example.org A", "NXDOMAIN", &[])?;
    site.expect("new.open.example.org A", "NOERROR", &["A 192.0.2.53"])?;
    site.etcd
        .put(&key("open/new"), r#"{"text":"no address"}"#)?;
    site.await_answer("new.open.example.org A", "NOERROR", &[])
}

/// `ETCD_APEX_QUERIES=100000` runs the long form.
#[test]
#[ignore = "needs dig, etcd"]
fn queries_at_the_apex_have_limited_answers_and_send_no_request_to_etcd() -> anyhow::Result<()> {
    let queries = std::env::var("ETCD_APEX_QUERIES").map_or(Ok(200), |it| it.parse::<u32>())?;
    let etcd = EtcdCluster::start(1)?;
    etcd.put_many((0..2_500_u16).map(|number| {
        let address = format!("10.0.{}.{}", number / 256, number % 256);
        (key(&format!("n{number}")), host(&address))
    }))?;
    let site = Site::serve(etcd, "", "")?;
    site.await_ready()?;
    site.await_text("example.org A +tcp", "ANSWER: 1000,")?;
    let start = clock();
    let before = site.calls("Range")?;
    let client = site.server.udp();
    for _ in 0..queries {
        client.query("example.org.", RecordType::A)?;
    }
    // The connection is checked with one request every five seconds.
    let requests = site.calls("Range")? - before;
    ensure!(
        requests <= 1 + start.elapsed().as_secs() / 5,
        "{requests} requests"
    );
    Ok(())
}
