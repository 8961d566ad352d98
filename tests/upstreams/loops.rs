//! Tests of the changes that would send queries in a circle.

use portolan_testkit::servers;

use super::host::{Host, WWW, ensure_has, resolver};
use super::house::Machine::{Attic, Nas};
use super::house::{GOOGLE, House, QUAD9, ROUTER, await_cluster};

#[test]
#[ignore = "needs dnsmasq"]
fn servers_that_lead_back_to_this_host_are_refused_although_they_answer() -> anyhow::Result<()> {
    let original = resolver(1)?;
    let host = Host::forwarding_to(&original)?;
    let router = servers::dnsmasq()
        .config(&format!("server=127.0.0.1#{}", host.server.ports.dns))
        .start()?;
    for change in [
        format!("set {}", host.server.addr()),
        format!("set {}", router.addr),
        format!("set {} {}", original.addr(), router.addr),
        format!("set {} --zone office.example.org", router.addr),
        format!("set {} --zone 10.8.0.0/22", router.addr),
        format!("router {} --domain lan", router.addr),
    ] {
        ensure_loop(&host, &change)?;
    }

    // Another member may choose this host, so such a setting is stored but not applied.
    host.output(&format!("upstreams set {} --force", host.server.addr()))?;
    host.await_raised("upstreams_not_applied", "itself")?;
    host.ensure_answers(&[(WWW, "192.0.2.1")])
}

#[test]
#[ignore = "needs namespaces, dnsmasq, ip"]
fn a_router_that_forwards_to_another_member_is_refused() -> anyhow::Result<()> {
    let house = House::start()?;
    let nas = house.home(Nas)?;
    let attic = house.home(Attic)?;
    let _router = house.dnsmasq("server=10.99.0.2")?;
    await_cluster(&[&nas, &attic])?;
    for change in [
        format!("set {ROUTER}"),
        "set 10.99.0.2".to_owned(),
        format!("router {ROUTER} --domain lan"),
    ] {
        ensure_has(&ensure_loop(&nas, &change)?, &["attic"])?;
    }
    attic.ensure_answers(&[(WWW, QUAD9.answer)])
}

#[test]
#[ignore = "needs namespaces, ip"]
fn a_member_that_keeps_its_own_upstreams_can_be_chosen_for_the_others() -> anyhow::Result<()> {
    let house = House::start()?;
    let nas = house.home_with(Nas, &[("UPSTREAMS", "9.9.9.9")])?;
    let attic = house.home(Attic)?;
    await_cluster(&[&nas, &attic])?;
    attic.output("upstreams set 10.99.0.1")?;
    attic.ensure_answers(&[(WWW, QUAD9.plain_answer)])?;
    attic.await_cleared("member_upstreams_differ")
}

#[test]
#[ignore = "needs namespaces, dnsmasq, ip"]
fn a_router_that_forwards_only_one_zone_to_this_host_can_get_all_other_names() -> anyhow::Result<()>
{
    let house = House::start()?;
    let _router = house.dnsmasq("server=/example.org/10.99.0.1\nserver=8.8.8.8")?;
    let nas = house.home(Nas)?;
    nas.output("upstreams set quad9 --zone example.org")?;
    nas.output(&format!("upstreams set {ROUTER}"))?;
    ensure_loop(&nas, "reset --zone example.org")?;
    nas.ensure_answers(&[
        (WWW, GOOGLE.plain_answer),
        ("www.example.org", QUAD9.answer),
    ])
}

/// Checks that a change is refused as a loop, and returns the message.
fn ensure_loop(host: &Host, change: &str) -> anyhow::Result<String> {
    let refusal = host.refusal(&format!("upstreams {change}"))?;
    ensure_has(&refusal, &["loop", "--force"])?;
    Ok(refusal)
}
