//! Tests of `upstreams router`, with dnsmasq as the router.

use anyhow::ensure;
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::Query;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::wait::eventually;

use super::host::{Host, WWW, ensure_has, one_line};
use super::house::Machine::{Attic, Nas, Router};
use super::house::{House, LAPTOP, QUAD9, ROUTER, await_cluster};
use crate::cli::fixture::ensure_rcode;
use crate::clients::lan::exchange;
use crate::docker::fake::FakeEngine;

const KNOWN: [(&str, &str); 3] = [
    ("laptop.lan", LAPTOP),
    ("laptop", LAPTOP),
    (LAPTOP, "laptop.lan"),
];

const UNKNOWN: [(&str, &str); 3] = [("laptop.lan", ""), ("laptop", ""), (LAPTOP, "")];

#[test]
#[ignore = "needs namespaces, dnsmasq, ip"]
fn a_router_that_forwards_to_this_host_gives_its_names_to_all_members() -> anyhow::Result<()> {
    let house = House::start()?;
    let router = house.openwrt("lan")?;
    let nas = house.home(Nas)?;
    let attic = house.home(Attic)?;
    await_cluster(&[&nas, &attic])?;
    attic.ensure_answers(&UNKNOWN)?;

    let confirmation = nas.output(&format!("upstreams router {ROUTER}"))?;
    ensure_has(&confirmation, &["lan", "10.99.0.0/24"])?;
    ensure!(router_zones(&nas)? == ["10.99.0.0/24", "lan", "single-label"]);
    nas.ensure_answers(&KNOWN)?;
    attic.await_answers(&KNOWN)?;
    for host in [&nas, &attic] {
        host.ensure_answers(&[
            (WWW, QUAD9.answer),
            ("8.8.4.4", "n9"),
            ("absent.lan", ""),
            ("absent", ""),
            ("10.99.0.77", ""),
        ])?;
    }
    // The router would send these back.
    for (name, qtype) in [
        ("laptop", RecordType::HTTPS),
        ("lb._dns-sd._udp.0.0.99.10.in-addr.arpa", RecordType::PTR),
        ("77.0.99.10.in-addr.arpa", RecordType::SOA),
    ] {
        let response = nas.enter(|| nas.server.udp().query(name, qtype))?;
        ensure_rcode(&response, ResponseCode::NoError)?;
    }
    ensure!(nas.server.count("forwarding loop") == 0);
    router.process.wait_for_line("77.0.99.10.in-addr.arpa")?;
    let log = router.output();
    ensure!(!log.contains(WWW) && !log.contains("4.4.8.8"), "{log}");

    attic.output(&format!("upstreams set {ROUTER} --zone corp --force"))?;
    attic.output("upstreams reset --router")?;
    attic.ensure_answers(&UNKNOWN)?;
    nas.await_answers(&UNKNOWN)?;
    let left = attic.stored()?;
    ensure!(
        matches!(&left[..], [(zone, _)] if zone == "corp"),
        "{left:?}"
    );
    Ok(())
}

#[test]
#[ignore = "needs namespaces, dnsmasq, ip"]
fn the_router_is_offered_but_not_asked_until_it_is_named() -> anyhow::Result<()> {
    let house = House::start()?;
    let router = house.openwrt("lan")?;
    let nas = house.home(Nas)?;
    let bearer = format!("Authorization: Bearer {}", token(&nas)?);
    let offer = format!("portolan upstreams router {ROUTER}");
    // The menu has a link to the page as well.
    let count_links = |page: &str| page.matches("href=\"upstreams").count();
    let in_menu = count_links(&nas.get("/records", &[&bearer])?);

    let query = Query::new(WWW, RecordType::A);
    house.on(Router, || exchange(LAPTOP, "10.99.0.1:53".parse()?, &query))?;
    nas.ensure_answers(&UNKNOWN)?;
    for (question, _) in UNKNOWN {
        ensure_has(&explain(&nas, question)?, &[&offer])?;
    }
    eventually(|| {
        let page = nas.get("/clients", &[&bearer])?;
        ensure!(count_links(&page) > in_menu, "{page}");
        Ok(())
    })?;
    ensure!(!router.output().contains("query["), "{}", router.output());

    nas.output(&format!("upstreams router {ROUTER}"))?;
    for question in ["absent", "absent.lan", "absent.corp", "10.99.0.77"] {
        let explanation = explain(&nas, question)?;
        ensure!(!explanation.contains(&offer), "{explanation}");
    }
    eventually(|| {
        let page = nas.get("/clients", &[&bearer])?;
        ensure!(count_links(&page) == in_menu, "{page}");
        ensure_has(&page, &["laptop"])
    })
}

#[test]
#[ignore = "needs namespaces, dnsmasq, ip"]
fn a_public_domain_is_taken_only_on_request_and_a_later_router_replaces_it() -> anyhow::Result<()> {
    const PUBLIC: &str = "laptop.example.org";
    let house = House::start()?;
    let router = house.openwrt("example.org")?;
    let nas = house.home(Nas)?;
    let command = format!("upstreams router {ROUTER}");
    ensure_has(&nas.output(&command)?, &["--domain", "example.org"])?;
    nas.ensure_answers(&[(PUBLIC, QUAD9.answer), ("laptop", LAPTOP), (LAPTOP, PUBLIC)])?;
    nas.output(&format!("{command} --domain example.org"))?;
    nas.ensure_answers(&[(PUBLIC, LAPTOP)])?;

    drop(router);
    let _router = house.openwrt("fritz.box")?;
    nas.output(&command)?;
    nas.ensure_answers(&[(PUBLIC, QUAD9.answer), ("laptop.fritz.box", LAPTOP)])?;
    ensure!(router_zones(&nas)? == ["10.99.0.0/24", "fritz.box", "single-label"]);

    ensure_has(&nas.refusal("upstreams router 8.8.8.8")?, &["--force"])?;
    let leaked = house.names_in_the_clear();
    ensure!(leaked.is_empty(), "{leaked:?}");
    Ok(())
}

#[test]
#[ignore = "needs namespaces, dnsmasq, ip"]
fn with_the_domain_of_the_router_own_names_are_answered_here_and_the_rest_there()
-> anyhow::Result<()> {
    let house = House::start()?;
    let _router = house.openwrt("lan")?;
    let engine = FakeEngine::in_temp_dir()?;
    engine.control().put(FakeContainer {
        name: "wiki".to_owned(),
        ..FakeContainer::new("wiki", "tier", "home")
    });
    let variables = [("HOME_DOMAIN", "lan"), ("DOCKER_SOCKET", &engine.host())];
    let attic = house.home_with(Attic, &variables)?;
    ensure_has(&attic.output("client set tv 10.99.0.60")?, &["tv.lan"])?;
    attic.output(&format!("upstreams router {ROUTER} --domain lan"))?;
    attic.await_answers(&[
        ("wiki.lan", "10.99.0.2"),
        ("attic.lan", "10.99.0.2"),
        ("tv.lan", "10.99.0.60"),
        ("10.99.0.60", "tv.lan"),
        ("wiki.home.arpa", ""),
    ])?;
    attic.ensure_answers(&KNOWN)
}

/// Returns the zones that are marked as the router's, in alphabetical order.
fn router_zones(host: &Host) -> anyhow::Result<Vec<String>> {
    let mut zones: Vec<_> = host
        .stored()?
        .into_iter()
        .filter(|(_, value)| value["router"] == true)
        .map(|(zone, _)| zone)
        .collect();
    zones.sort();
    Ok(zones)
}

fn token(host: &Host) -> anyhow::Result<String> {
    let ended = host.run("token add test", "")?;
    ended.ensure_code(0)?;
    Ok(ended.stdout.trim().to_owned())
}

fn explain(host: &Host, question: &str) -> anyhow::Result<String> {
    Ok(one_line(&host.run(&format!("explain {question}"), "")?))
}
