//! Tests of `upstreams set` and `upstreams reset` on one host.

use std::net::IpAddr;
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::{LoadGenerator, LoadPlan};
use portolan_testkit::tls::{CertificateValidity, PemIdentity, TestAuthority};
use portolan_testkit::wait::eventually;

use super::host::{
    Host, WWW, corefile, ensure_has, forward, forward_with, names_seen, one_line, resolver, respond,
};
use crate::cli::fixture::ensure_rcode;
use crate::dns::unbound::Unbound;
use crate::dns::upstream::{ScriptedUpstream, after};
use crate::querylog::fixture::BEARER;
use crate::support::portolan;

const OFFICE: &str = "wiki.office.example.org";

#[test]
#[ignore = "needs unbound"]
fn chosen_servers_outlive_a_reload_and_a_restart_until_they_are_reset() -> anyhow::Result<()> {
    let original = resolver(1)?;
    let behind = resolver(2)?;
    let identity = PemIdentity::self_signed(&["dns.example.com"])?;
    let unbound = Unbound::start(&identity, behind.addr())?;
    let mut host = Host::forwarding_to(&original)?;
    host.ensure_answers(&[(WWW, "192.0.2.1")])?;
    ensure!(!host.state.path().join("settings.redb").exists());

    let chosen = unbound.addr().to_string();
    ensure_has(
        &host.output(&format!("upstreams set {chosen}"))?,
        &[&chosen],
    )?;
    host.ensure_answers(&[(WWW, "192.0.2.2")])?;
    host.server.await_count("the upstreams have changed", 1)?;
    let record = host
        .server
        .process
        .wait_for_line("upstream settings changed")?;
    ensure_has(&record, &["author", &chosen])?;
    let table = host.output("upstreams")?;
    ensure_has(&table, &[&chosen])?;
    ensure!(!table.contains(&original.addr().to_string()), "{table}");

    host.server.reload(&corefile(&forward(&original)))?;
    host.ensure_answers(&[(WWW, "192.0.2.2")])?;
    host.restart()?;
    host.ensure_answers(&[(WWW, "192.0.2.2")])?;

    host.output("upstreams reset")?;
    host.ensure_answers(&[(WWW, "192.0.2.1")])?;
    host.restart()?;
    host.ensure_answers(&[(WWW, "192.0.2.1")])?;
    let status = host.output("status")?;
    ensure!(!status.contains("last known"), "{status}");
    Ok(())
}

#[test]
fn spaces_commas_and_semicolons_separate_servers_in_the_command_and_the_variable()
-> anyhow::Result<()> {
    let original = resolver(1)?;
    let servers = [resolver(2)?, resolver(2)?, resolver(2)?, resolver(2)?];
    let [a, b, c, d] = servers.each_ref().map(|server| server.addr().to_string());
    let list = format!("{a},{b};{c}, {d}");

    let by_command = Host::forwarding_to(&original)?;
    by_command.output(&format!("upstreams set {list}"))?;
    let by_variable = Host::start(portolan().env("UPSTREAMS", &list), &forward(&original))?;
    for host in [by_command, by_variable] {
        host.ensure_answers(&[(WWW, "192.0.2.2")])?;
        let in_use = host.get("/api/v1/upstreams", &[BEARER])?;
        for server in [&a, &b, &c, &d] {
            ensure_has(&in_use, &[&format!("\"{server}\"")])?;
        }
    }
    Ok(())
}

#[test]
fn each_zone_goes_to_its_own_servers_and_is_reset_by_itself() -> anyhow::Result<()> {
    let original = resolver(1)?;
    let office = resolver(2)?;
    let lab = resolver(3)?;
    let mut host = Host::forwarding_to(&original)?;
    for (zone, server) in [
        ("office.example.org", &office),
        ("Lab.Office.example.org.", &lab),
        ("10.8.0.0/22", &office),
        ("single-label", &lab),
        (".", &lab),
    ] {
        host.output(&format!("upstreams set {} --zone {zone}", server.addr()))?;
    }
    host.output("upstreams reset")?;
    let answers = [
        (WWW, "192.0.2.1"),
        (OFFICE, "192.0.2.2"),
        ("scope.lab.office.example.org", "192.0.2.3"),
        ("10.8.3.7", "n2"),
        ("10.8.4.7", "n1"),
        ("printer", "192.0.2.3"),
    ];
    host.ensure_answers(&answers)?;
    host.restart()?;
    host.ensure_answers(&answers)?;
    let zones = ["lab.office.example.org", "10.8.0.0/22", "single-label"];
    let table = host.output("upstreams")?;
    ensure_has(&table, &zones)?;
    ensure_has(&table, &[&format!("{} (only ", office.addr())])?;
    let explanation = one_line(&host.run("explain mail.office.example.org", "")?);
    ensure_has(&explanation, &["settings"])?;

    host.output("upstreams reset --zone lab.office.example.org")?;
    host.output("upstreams reset --zone 10.8.0.0/22")?;
    host.ensure_answers(&[
        ("scope.lab.office.example.org", "192.0.2.2"),
        ("10.8.3.7", "n1"),
        ("printer", "192.0.2.3"),
    ])
}

#[test]
fn a_change_drops_only_the_cached_answers_that_it_outdates() -> anyhow::Result<()> {
    let original = resolver(1)?;
    let office = resolver(2)?;
    let provider = resolver(3)?;
    let host = Host::forwarding_to(&original)?;
    let count = |upstream, name| names_seen(upstream).iter().filter(|it| *it == name).count();
    host.ensure_answers(&[(WWW, "192.0.2.1"), (OFFICE, "192.0.2.1")])?;

    let zone = "--zone office.example.org";
    host.output(&format!("upstreams set {} {zone}", office.addr()))?;
    let asked_for_public = count(&original, WWW);
    host.ensure_answers(&[(WWW, "192.0.2.1"), (OFFICE, "192.0.2.2")])?;
    ensure!(count(&original, WWW) == asked_for_public);

    host.output(&format!("upstreams set {}", provider.addr()))?;
    let asked_for_office = count(&office, OFFICE);
    host.ensure_answers(&[(WWW, "192.0.2.3"), (OFFICE, "192.0.2.2")])?;
    ensure!(count(&office, OFFICE) == asked_for_office);
    Ok(())
}

#[test]
fn a_late_answer_of_the_replaced_server_is_not_cached() -> anyhow::Result<()> {
    let original = slow_resolver(1, 1_500)?;
    let chosen = resolver(2)?;
    let host = Host::forwarding_to(&original)?;
    thread::scope(|scope| {
        let waiting = scope.spawn(|| host.answer("slow.example.net"));
        ensure!(eventually(|| original.count() > 0));
        host.output(&format!("upstreams set {}", chosen.addr()))?;
        waiting.join().ok().context("a panic")?
    })?;
    host.ensure_answers(&[("slow.example.net", "192.0.2.2")])
}

#[test]
fn no_query_fails_during_changes_even_if_it_waits_for_a_slow_upstream() -> anyhow::Result<()> {
    let original = slow_resolver(1, 400)?;
    let chosen = slow_resolver(2, 400)?;
    // Without a cache, some query for a slow name is waiting at all times.
    let host = Host::start(portolan(), &forward(&original))?;
    let names = (0..10)
        .flat_map(|number| {
            [
                format!("n{number}.example.net"),
                format!("slow{number}.example.net"),
                format!("slow{number}.office.example.org"),
            ]
        })
        .collect();
    let plan = LoadPlan {
        names,
        ..LoadPlan::new("", 150, Duration::from_mins(4))
    };
    let load = LoadGenerator::start(host.server.addr(), &plan, |_, response| {
        match response.addresses[..] {
            [IpAddr::V4(_)] => Ok(()),
            _ => Err(format!("{response:?}")),
        }
    })?;
    let await_queries = || {
        let wanted = load.sent() + 30;
        ensure!(eventually(|| load.sent() >= wanted), "the load has ended");
        Ok(())
    };
    for change in [
        format!("set {} --zone office.example.org", chosen.addr()),
        format!("set {}", chosen.addr()),
        "reset --zone office.example.org".to_owned(),
        "reset".to_owned(),
    ] {
        await_queries()?;
        host.output(&format!("upstreams {change}"))?;
    }
    await_queries()?;
    load.stop().ensure_all_correct(150)
}

#[test]
fn the_access_rule_of_the_corefile_covers_the_zones() -> anyhow::Result<()> {
    let original = resolver(1)?;
    let chosen = resolver(2)?;
    let host = Host::start(portolan(), &forward_with(&original, "allow_from 127.0.0.1"))?;
    for zone in [".", "office.example.org"] {
        host.output(&format!("upstreams set {} --zone {zone}", chosen.addr()))?;
    }
    let stranger = host.server.udp().source([127, 0, 0, 7].into());
    for name in [WWW, OFFICE] {
        host.ensure_answers(&[(name, "192.0.2.2")])?;
        ensure_rcode(&stranger.query(name, RecordType::A)?, ResponseCode::Refused)?;
    }
    Ok(())
}

#[test]
#[ignore = "needs unbound"]
fn the_path_of_an_https_server_is_used_and_shown_only_in_backups() -> anyhow::Result<()> {
    const PATH: &str = "/account-4711";
    let original = resolver(1)?;
    let behind = resolver(2)?;
    let authority = TestAuthority::new()?;
    let identity = authority.issue(&["dns.example.com"], CertificateValidity::Current)?;
    let unbound = Unbound::with_path(&identity, behind.addr(), PATH)?;
    let command = portolan().file("authority.pem", authority.pem());
    let host = Host::start(command, &forward_with(&original, "tls authority.pem"))?;
    let server = unbound.ports().https_upstream("dns.example.com");

    let mut shown = vec![
        host.refusal(&format!("upstreams set {server}{PATH}-mistyped"))?,
        host.output(&format!("upstreams set {server}{PATH}"))?,
        host.output(&format!("upstreams set {server}{PATH} --zone example.org"))?,
    ];
    host.ensure_answers(&[(WWW, "192.0.2.2"), (OFFICE, "192.0.2.2")])?;
    ensure_has(&host.output("upstreams")?, &["/..."])?;
    for line in ["upstreams", "upstreams --json", "status --json"] {
        shown.push(one_line(&host.run(line, "")?));
    }
    shown.push(host.output(&format!("explain {WWW}"))?);
    for path in ["/", "/upstreams", "/api/v1/upstreams/settings"] {
        shown.push(host.get(path, &[BEARER])?);
    }
    ensure_has(&host.output("backup -")?, &[PATH])?;
    shown.push(host.output("upstreams reset")?);
    shown.push(host.server.output());
    for text in shown {
        ensure!(!text.contains("account-4711"), "{text}");
    }
    Ok(())
}

/// Starts a [`resolver`] that delays its answers for the names that begin with `slow`.
fn slow_resolver(number: u8, milliseconds: u64) -> anyhow::Result<ScriptedUpstream> {
    ScriptedUpstream::start(move |query| {
        let response = respond(query, [192, 0, 2, number]);
        if query.qname.to_string().starts_with("slow") {
            after(milliseconds, response)
        } else {
            response
        }
    })
}
