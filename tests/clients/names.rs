//! Tests of the sources of client names.

use std::fs;
use std::time::Duration;

use anyhow::ensure;
use portolan_testkit::process::Signal;
use portolan_testkit::wait::{clock, eventually, time_limit};

use super::lan::LanHost::{Laptop, Phone, Router, Server};
use super::lan::{HomeLan, LAPTOP, PHONE, PHONE_MAC, ROUTER, corefile};

const WITH_ROUTER: &str = "clients\n cache\n forward . 10.99.0.2";

const PHONE_RECORD: &str = "--host-record=Pixel.lan,10.99.0.3,3600";

#[test]
#[ignore = "needs namespaces, dnsmasq, ip"]
fn timing_a_temporary_ipv6_address_joins_its_client_within_a_second() -> anyhow::Result<()> {
    let lan = HomeLan::start(WITH_ROUTER)?;
    let _router = lan.start_router(&[PHONE_RECORD])?;
    lan.query(Phone, PHONE)?;
    lan.await_name(PHONE, "pixel", "upstream_ptr")?;
    let temporary = "fd99::8d1c:52f0:3b6e:71a4";
    lan.ip(Phone, &format!("addr add {temporary}/64 dev eth0 nodad"))?;
    lan.query(Phone, temporary)?;
    let start = clock();
    let client = lan.await_client(temporary, |it| it["name"] == "pixel")?;
    let elapsed = start.elapsed();
    ensure!(elapsed < time_limit(Duration::from_secs(1)), "{elapsed:?}");
    ensure!(
        client["mac"] == PHONE_MAC && client["addresses"][0] == PHONE,
        "{client}"
    );
    Ok(())
}

#[test]
#[ignore = "needs namespaces, dnsmasq, ip"]
fn the_name_is_dropped_when_the_address_passes_to_a_device_without_one() -> anyhow::Result<()> {
    let lan = HomeLan::start(WITH_ROUTER)?;
    let mut router = lan.start_router(&[PHONE_RECORD])?;
    lan.query(Phone, PHONE)?;
    lan.await_name(PHONE, "pixel", "upstream_ptr")?;
    router.signal(Signal::SIGTERM)?;
    router.wait()?;
    let _router = lan.start_router(&[])?;
    lan.ip(Phone, &format!("addr del {PHONE}/24 dev eth0"))?;
    lan.ip(
        Laptop,
        &format!("addr del {LAPTOP}/24 dev eth0\naddr add {PHONE}/24 dev eth0"),
    )?;
    lan.query(Laptop, PHONE)?;
    let client = lan.await_client(PHONE, |it| it["mac"] == "02:00:00:00:00:04")?;
    ensure!(client["name"].is_null(), "{client}");
    Ok(())
}

#[test]
#[ignore = "needs namespaces, dnsmasq, ip"]
fn names_appear_when_a_router_that_was_down_starts_to_answer() -> anyhow::Result<()> {
    let lan = HomeLan::start(WITH_ROUTER)?;
    lan.query(Phone, PHONE)?;
    eventually(|| {
        let upstreams = lan.api("upstreams")?;
        ensure!(
            upstreams["items"][0]["failures"].as_u64() > Some(0),
            "{upstreams}"
        );
        Ok(())
    })?;
    lan.await_client(PHONE, |it| it["name"].is_null())?;
    let _router = lan.start_router(&[PHONE_RECORD])?;
    lan.await_name(PHONE, "pixel", "upstream_ptr").map(drop)
}

#[test]
#[ignore = "needs namespaces, ip"]
fn configured_names_beat_local_records_and_clients_survive_a_reload() -> anyhow::Result<()> {
    let lan = HomeLan::start("clients")?;
    let directory = lan.server.process.directory();
    let hosts = format!("192.0.2.10 nas.example.org\n{PHONE} phone.lan\n");
    fs::write(directory.join("hosts"), hosts)?;
    let zone = "@ 60 SOA ns.lan. root.lan. 1 60 60 60 60\n@ 60 NS ns.lan.\n4 60 PTR laptop.lan.\n";
    fs::write(directory.join("reverse"), zone)?;
    lan.query(Phone, PHONE)?;
    lan.query(Laptop, LAPTOP)?;
    lan.await_name(PHONE, "phone", "local_ptr")?;
    let directives =
        format!("clients {{\n name kids {PHONE_MAC}\n }}\n file reverse 0.99.10.in-addr.arpa");
    lan.server.reload(&corefile(&directives))?;
    let phone = lan.await_name(PHONE, "kids", "configuration")?;
    ensure!(phone["last_query"].is_string(), "{phone}");
    lan.await_name(LAPTOP, "laptop", "local_ptr")?;
    lan.server.reload(&corefile(""))?;
    lan.query(Phone, PHONE)?;
    ensure!(lan.api("clients")?["total"] == 0);
    ensure!(lan.get("/clients")?.contains("does not record its clients"));
    Ok(())
}

#[test]
#[ignore = "needs namespaces, dnsmasq, ip"]
fn reverse_names_of_clients_do_not_go_to_a_public_upstream() -> anyhow::Result<()> {
    // The router gets a second address that is not private, and so stands for a public resolver.
    let lan = HomeLan::start("clients\n forward . 203.0.113.53")?;
    let global = "3fff::3";
    lan.ip(Router, "addr add 203.0.113.53/32 dev eth0")?;
    lan.ip(
        Server,
        &format!("route add 203.0.113.53 via {ROUTER}\nroute add 3fff::/64 dev eth0"),
    )?;
    lan.ip(Phone, &format!("addr add {global}/64 dev eth0 nodad"))?;
    let router = lan.start_router(&["--host-record=laptop.lan,10.99.0.4"])?;
    for source in [PHONE, global] {
        lan.query(Phone, source)?;
        lan.await_client(source, |it| it["mac"] == PHONE_MAC)?;
    }
    // A query that the configuration asks for shows that the upstream's log would have the others.
    let explicit = corefile("clients\n forward 10.99.0.4/32 203.0.113.53\n forward . 203.0.113.53");
    lan.server.reload(&explicit)?;
    lan.query(Laptop, LAPTOP)?;
    lan.await_name(LAPTOP, "laptop", "upstream_ptr")?;
    router.wait_for_line("query[PTR] 4.0.99.10.in-addr.arpa")?;
    let mut lines = router.lines();
    lines.retain(|line| line.contains("query[PTR]") && !line.contains(" 4.0.99.10."));
    ensure!(lines.is_empty(), "{lines:?}");
    Ok(())
}
