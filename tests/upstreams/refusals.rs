//! Tests of the changes that would leave the house without answers.

use anyhow::ensure;
use portolan_proto::Rcode;
use portolan_testkit::netns::NetworkNamespace;
use portolan_testkit::servers::{self, free_address};
use portolan_testkit::tls::{CertificateValidity, TestAuthority};
use portolan_testkit::upstream::ReplyBuilder;
use portolan_testkit::wait::eventually;

use super::host::{Host, WWW, ensure_has, forward_with, one_line, resolver, respond};
use super::house::Machine::Nas;
use super::house::{House, UNLISTED};
use crate::dns::unbound::Unbound;
use crate::dns::upstream::{ScriptedUpstream, after};
use crate::querylog::fixture::BEARER;
use crate::support::portolan;

#[test]
#[ignore = "needs dnsmasq, unbound"]
fn servers_that_give_no_answers_are_refused_with_the_cause() -> anyhow::Result<()> {
    let original = resolver(1)?;
    let behind = resolver(2)?;
    // A client's query would not wait for it.
    let slow = ScriptedUpstream::start(|query| after(2_400, respond(query, [192, 0, 2, 3])))?;
    let refusing = servers::unbound()
        .options("access-control: 127.0.0.0/8 refuse")
        .start()?;
    let denying = servers::dnsmasq().config("local=/#/").start()?;
    let authority = TestAuthority::new()?;
    let identity = authority.issue(&["dns.example.com"], CertificateValidity::Current)?;
    let unbound = Unbound::start(&identity, behind.addr())?;
    let command = portolan().file("authority.pem", authority.pem());
    let host = Host::start(command, &forward_with(&original, "tls authority.pem"))?;

    let dead = free_address();
    for (arguments, cause) in [
        (dead.to_string(), "refuses"),
        (slow.addr().to_string(), "times out"),
        (refusing.addr.to_string(), "REFUSED"),
        (denying.addr.to_string(), "has no address"),
        (unbound.ports().tls_upstream("other.example"), "certificate"),
        (format!("{dead} backup={}", behind.addr()), "refuses"),
        (
            format!("{} {}", behind.addr(), denying.addr),
            "has no address",
        ),
        (format!("{} --zone example.org", refusing.addr), "REFUSED"),
    ] {
        let refusal = host.refusal(&format!("upstreams set {arguments}"))?;
        ensure_has(&refusal, &[cause, "--force"])?;
    }
    host.refusal(&format!("upstreams router {dead}"))?;
    host.ensure_answers(&[(WWW, "192.0.2.1"), ("www.example.org", "192.0.2.1")])?;

    // A server for one zone need not know any other.
    host.output(&format!("upstreams set {} --zone lan", denying.addr))?;
    let working = unbound.ports().tls_upstream("dns.example.com");
    let confirmation = host.output(&format!("upstreams set {working} {dead}"))?;
    ensure_has(&confirmation, &[&format!("{dead} refuses")])?;
    host.ensure_answers(&[(WWW, "192.0.2.2")])
}

#[test]
fn a_forced_change_is_made_and_the_advice_names_the_way_back() -> anyhow::Result<()> {
    let original = resolver(1)?;
    let refusing =
        ScriptedUpstream::start(|query| ReplyBuilder::to(query).rcode(Rcode::REFUSED).send())?;
    let host = Host::forwarding_to(&original)?;
    let confirmation = host.output(&format!("upstreams set {} --force", refusing.addr()))?;
    ensure_has(&confirmation, &["REFUSED"])?;
    host.ensure_answers(&[(WWW, "")])?;
    host.server
        .await_output("status", &["portolan upstreams set"])?;
    eventually(|| {
        let explanation = one_line(&host.run("explain other.example.com", "")?);
        ensure_has(&explanation, &["REFUSED", "portolan upstreams set"])?;
        ensure_has(
            &host.get("/upstreams", &[BEARER])?,
            &["No upstream answers"],
        )
    })?;

    // Going back is tested too.
    drop(original);
    ensure_has(&host.refusal("upstreams reset")?, &["--force"])?;
    host.output("upstreams reset --force")?;
    ensure!(host.stored()?.is_empty());
    Ok(())
}

#[test]
#[ignore = "needs namespaces, mounts, ip"]
fn a_host_name_is_refused_if_a_host_that_resolves_through_this_server_would_not_find_it_again()
-> anyhow::Result<()> {
    let house = House::start()?;
    let mut nas = house.home_that_resolves_through_itself(Nas)?;
    nas.output("upstreams set quad9")?;
    let command = "upstreams set tls://dns.example.com";
    // This cuts off the unencrypted fallback, but not the provider's other address.
    house.ip(Nas, "route add unreachable 9.9.9.9\n")?;
    ensure_has(&nas.refusal(command)?, &["ADDRESS%NAME", "--force"])?;

    house.ip(Nas, "route delete unreachable 9.9.9.9\n")?;
    nas.output(command)?;
    nas.restart()?;
    nas.await_answers(&[(WWW, UNLISTED.answer)])
}

#[test]
#[ignore = "needs namespaces, ip"]
fn mistyped_input_is_refused_and_named() -> anyhow::Result<()> {
    // A mistyped provider is a host name, which the machine's resolver must not get.
    let namespace = NetworkNamespace::new()?;
    namespace.run(&["ip", "link", "set", "lo", "up"], "")?;
    namespace.enter(|| {
        let original = ScriptedUpstream::start(|query| {
            let reply = ReplyBuilder::to(query);
            reply.rcode(Rcode::NXDOMAIN).soa(60, 60).send()
        })?;
        let host = Host::forwarding_to(&original)?;
        let working = resolver(2)?;
        let many: Vec<_> = (1..=16).map(|last| format!("127.0.1.{last}")).collect();
        for (arguments, named) in [
            ("qaud9", "qaud9"),
            (&format!("{} family", working.addr()), "family"),
            ("127.0.0.300 --force", "127.0.0.300"),
            ("tsl://127.0.0.1 --force", "tsl"),
            ("/etc/resolv.conf --force", "file"),
            ("127.0.0.1 --zone 10.0.0.0/33 --force", "10.0.0.0/33"),
            (&format!("{} --force", many.join(",")), "15"),
        ] {
            let refusal = host.refusal(&format!("upstreams set {arguments}"))?;
            ensure_has(&refusal, &[named])?;
        }
        Ok(())
    })
}
