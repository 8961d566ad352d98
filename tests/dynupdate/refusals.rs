//! Tests of updates that are refused: each gets a clear error and changes nothing.

use anyhow::{Context as _, ensure};
use hickory_proto::op::ResponseCode;
use portolan_testkit::program::require;
use portolan_testkit::wait::eventually;

use super::client::{CLASS_ANY, CLASS_IN, Update, UpdateRecord, send_bytes};
use super::fixture::{SEED, UpdateServer, ZONE, await_line, corefile, run_updater};
use crate::dns::transfers::peer::transfer;
use crate::support::portolan;

#[test]
fn one_forbidden_record_among_fifty_refuses_all_of_them() -> anyhow::Result<()> {
    let server = UpdateServer::launch(portolan(), &corefile("allow dhcp * A", ""))?;
    let permitted = (1..50).fold(Update::new(ZONE).key("dhcp"), |update, number| {
        update.add(&format!("h{number}"), 60, "A", "192.0.2.9")
    });
    let reply = permitted
        .clone()
        .add("h50", 60, "TXT", "forbidden")
        .expect(server.tcp(), ResponseCode::Refused)?;
    ensure!(reply.ede.is_some(), "{reply:?}");
    await_line(&server.process, &["dhcp", "h50.example.org", "TXT"])?;
    for number in 1..50 {
        server.ensure_values(&format!("h{number}"), "A", &[])?;
    }
    permitted.apply(server.tcp())?;
    server.ensure_values("h49", "A", &["192.0.2.9"])
}

#[test]
fn the_log_shows_a_rule_that_permits_the_refused_update() -> anyhow::Result<()> {
    let apex_rule = "allow acme example.org TXT";
    let server = UpdateServer::launch(portolan(), &corefile(apex_rule, ""))?;
    let update = Update::new(ZONE)
        .key("acme")
        .add("_acme-challenge", 60, "TXT", "token");
    update.expect(server.udp(), ResponseCode::Refused)?;
    server.ensure_values("_acme-challenge", "TXT", &[])?;

    let line = server.process.wait_for_line("allow acme")?;
    let (_, rule) = line.split_once("allow acme").context("no rule")?;
    let (name, _) = rule.split_once("TXT").context("no type")?;
    server.reload(&corefile(&format!("allow acme{name}TXT"), ""))?;
    update.apply(server.udp())?;
    server.ensure_values("_acme-challenge", "TXT", &["token"])
}

#[test]
fn an_update_for_the_wrong_zone_is_notauth_and_the_log_names_the_right_one() -> anyhow::Result<()> {
    for zone in [".", "sub.example.org"] {
        let server = UpdateServer::start()?;
        let reply = Update::new(zone)
            .add("a.sub.example.org.", 60, "A", "192.0.2.9")
            .expect(server.udp(), ResponseCode::NotAuth);
        ensure!(reply.context(zone)?.ede.is_some(), "{zone}");
        await_line(&server.process, &["admin", " example.org"])?;
        server.ensure_values("a.sub", "A", &[])?;
    }
    Ok(())
}

#[test]
#[ignore = "needs dig"]
fn an_unsigned_repetition_of_an_accepted_update_is_refused() -> anyhow::Result<()> {
    require(&["nsupdate"])?;
    let server = UpdateServer::start()?;
    let update = Update::new(ZONE).add("a", 60, "A", "192.0.2.9");
    update.apply(server.udp())?;
    for client in server.both() {
        let reply = update
            .clone()
            .unsigned()
            .expect(client, ResponseCode::Refused)?;
        ensure!(reply.ede.is_some(), "{reply:?}");
    }
    let script = "zone example.org\nupdate delete a.example.org";
    let output = run_updater("nsupdate", server.addr(), None, script)?;
    ensure!(output.stderr.contains("REFUSED"), "{output:?}");
    server.ensure_values("a", "A", &["192.0.2.9"])
}

#[test]
#[ignore = "needs dig"]
fn a_malformed_update_is_formerr_and_changes_nothing() -> anyhow::Result<()> {
    require(&["dig"])?;
    let server = UpdateServer::seeded(SEED)?;
    let before = eventually(|| transfer(server.addr(), &[]))?;
    let valid = Update::new(ZONE).add("good", 60, "A", "192.0.2.9");
    let with = |class, ttl, rtype, data| {
        let record = UpdateRecord::new("bad", class, ttl, rtype, data);
        valid.clone().change(record).encode()
    };
    let prerequisite = UpdateRecord::new("ns", CLASS_ANY, 5, "A", "");
    for (flaw, message) in [
        ("a short address", with(CLASS_IN, 60, "A", "\\# 3 c00002")?),
        ("an empty address", with(CLASS_IN, 60, "A", "")?),
        ("a cut name", with(CLASS_IN, 60, "CNAME", "\\# 2 0561")?),
        ("a cut string", with(CLASS_IN, 60, "TXT", "\\# 2 0561")?),
        ("a query type", with(CLASS_IN, 60, "ANY", "")?),
        ("another class", with(3, 60, "A", "192.0.2.9")?),
        ("a deletion with a TTL", with(CLASS_ANY, 60, "A", "")?),
        (
            "a prerequisite with a TTL",
            valid.clone().prerequisite(prerequisite).encode()?,
        ),
    ] {
        let reply = send_bytes(server.udp(), message, Some("admin")).context(flaw)?;
        ensure!(reply.rcode == ResponseCode::FormErr, "{flaw}: {reply:?}");
        let (_, text) = reply.ede.context(flaw)?;
        ensure!(!text.is_empty(), "{flaw}");
    }
    let mut truncated = valid.encode()?;
    truncated.truncate(truncated.len() - 13);
    ensure!(send_bytes(server.udp(), truncated, None)?.rcode == ResponseCode::FormErr);
    server.ensure_values("good", "A", &[])?;
    ensure!(transfer(server.addr(), &[])? == before);
    Ok(())
}
