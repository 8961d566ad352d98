//! Tests of prerequisites and changes (RFC 2136 §3.2 and §3.4), and of the answers that follow.

use anyhow::{Context as _, ensure};
use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::{RData, RecordType};
use portolan_runtime::clock::unix_time;
use portolan_testkit::client::Query;
use portolan_testkit::program::require;
use portolan_testkit::wait::eventually;

use super::client::{Update, sign};
use super::fixture::{ALLOW_ADMIN, SEED, UpdateServer, ZONE, absolute, corefile, run_updater};
use crate::dns::answer::rcode;
use crate::support::portolan;

#[test]
#[ignore = "needs dig, knot"]
fn nsupdate_and_knsupdate_add_and_delete_records() -> anyhow::Result<()> {
    require(&["nsupdate", "knsupdate"])?;
    let server = UpdateServer::start()?;
    for program in ["nsupdate", "knsupdate"] {
        let run = |commands: &str| {
            let script = format!("zone example.org.\n{commands}");
            run_updater(program, server.addr(), Some("admin"), &script)?.ensure_code(0)
        };
        run("update add printer.example.org. 300 A 192.0.2.9\n\
             update add printer.example.org. 300 A 192.0.2.10\n\
             update add printer.example.org. 300 MX 10 mail.example.org.")?;
        server.ensure_values("printer", "A", &["192.0.2.10", "192.0.2.9"])?;
        server.ensure_values("printer", "MX", &["10 mail.example.org."])?;
        run("update delete printer.example.org. A 192.0.2.10")?;
        server.ensure_values("printer", "A", &["192.0.2.9"])?;
        run("update delete printer.example.org.")?;
        let response = server.udp().query(&absolute("printer"), RecordType::MX)?;
        ensure!(rcode(&response) == ResponseCode::NXDomain, "{program}");
    }
    // Without a `zone` command, nsupdate finds the zone with a SOA query.
    let commands = "update add deep.below.example.org 300 A 192.0.2.11";
    run_updater("nsupdate", server.addr(), Some("admin"), commands)?.ensure_code(0)?;
    server.ensure_values("deep.below", "A", &["192.0.2.11"])
}

#[test]
#[ignore = "needs dig"]
fn each_failed_prerequisite_has_its_own_response_code() -> anyhow::Result<()> {
    require(&["nsupdate"])?;
    let server = UpdateServer::seeded(&format!("{SEED}*.wild A 192.0.2.7\na.b A 192.0.2.8\n"))?;
    for (prerequisite, code) in [
        ("yxdomain absent.example.org", "NXDOMAIN"),
        ("nxdomain ns.example.org", "YXDOMAIN"),
        ("yxrrset ns.example.org TXT", "NXRRSET"),
        ("yxrrset ns.example.org A 192.0.2.1", "NXRRSET"),
        ("nxrrset ns.example.org A", "YXRRSET"),
        ("yxdomain ns.example.net", "NOTZONE"),
        // Wildcards are not expanded, and an empty non-terminal is not in use (RFC 2136 §2.4.4).
        ("yxdomain any.wild.example.org", "NXDOMAIN"),
        ("yxdomain b.example.org", "NXDOMAIN"),
    ] {
        let script = format!(
            "zone example.org\nprereq {prerequisite}\nupdate add new.example.org 60 A 192.0.2.9"
        );
        let output = run_updater("nsupdate", server.addr(), Some("admin"), &script)?;
        let message = format!("update failed: {code}");
        ensure!(
            output.stderr.trim() == message,
            "{prerequisite}: {output:?}"
        );
    }
    server.ensure_values("new", "A", &[])
}

#[test]
fn a_prerequisite_compares_the_whole_rrset_but_not_its_ttl() -> anyhow::Result<()> {
    let server = UpdateServer::seeded(&format!("{SEED}a 77 A 192.0.2.1\na 77 A 192.0.2.2\n"))?;
    let update = Update::new(ZONE)
        .if_equal("a", "A", "192.0.2.2")
        .add("new", 60, "A", "192.0.2.9");
    update.expect(server.udp(), ResponseCode::NXRRSet)?;
    // The TTL of a prerequisite is always zero.
    update.if_equal("A", "A", "192.0.2.1").apply(server.udp())?;
    server.ensure_values("new", "A", &["192.0.2.9"])
}

#[test]
fn a_cname_replaces_deleted_data_but_is_ignored_beside_existing_data() -> anyhow::Result<()> {
    let server = UpdateServer::start()?;
    let address = Update::new(ZONE).add("www", 60, "A", "192.0.2.9");
    address.apply(server.udp())?;
    let alias = |update: Update| update.add("www", 60, "CNAME", "web.example.org.");
    alias(Update::new(ZONE)).apply(server.udp())?;
    server.ensure_values("www", "CNAME", &[])?;
    server.ensure_values("www", "A", &["192.0.2.9"])?;

    alias(Update::new(ZONE).delete_rrset("www", "A")).apply(server.udp())?;
    server.ensure_values("www", "CNAME", &["web.example.org."])?;
    server.ensure_values("www", "A", &[])
}

#[test]
fn adding_an_existing_record_changes_only_the_ttl_of_its_rrset() -> anyhow::Result<()> {
    let server = UpdateServer::seeded(&format!("{SEED}a A 192.0.2.1\na A 192.0.2.2\n"))?;
    let serial = server.serial()?;
    let add = |ttl| Update::new(ZONE).add("a", ttl, "A", "192.0.2.1");
    add(300).apply(server.udp())?;
    // A transfer waits for the first version, which comes up to a second after the start.
    server.tcp().query(ZONE, RecordType::AXFR)?;
    ensure!(server.serial()? == serial, "nothing has changed");
    add(42).apply(server.udp())?;
    let response = server.udp().query(&absolute("a"), RecordType::A)?;
    let ttls: Vec<_> = response.answers.iter().map(|record| record.ttl).collect();
    ensure!(ttls == [42, 42], "{response:?}");
    ensure!(eventually(|| server.serial().is_ok_and(|it| it > serial)));
    Ok(())
}

#[test]
fn an_update_of_only_the_serial_is_served() -> anyhow::Result<()> {
    let server = UpdateServer::seeded(SEED)?;
    let response = server.udp().query(ZONE, RecordType::SOA)?;
    let serial = server.serial()?;
    let wanted = serial + 1_000_000;
    let soa = response.answers[0]
        .data
        .to_string()
        .replace(&serial.to_string(), &wanted.to_string());
    let update = Update::new(ZONE).add("@", response.answers[0].ttl, "SOA", &soa);
    update.apply(server.udp())?;
    ensure!(eventually(|| server.serial().is_ok_and(|it| it >= wanted)));
    Ok(())
}

#[test]
fn a_signed_query_right_after_the_reply_gets_the_record_signed() -> anyhow::Result<()> {
    let server = UpdateServer::launch(portolan(), &corefile(ALLOW_ADMIN, "cache"))?;
    for number in 1..=20 {
        let address = format!("192.0.2.{number}");
        Update::new(ZONE)
            .delete_rrset("host", "A")
            .add("host", 300, "A", &address)
            .apply(server.udp())?;
        let mut query = Query::new(&absolute("host"), RecordType::A).encode()?;
        let mut exchange = sign(&mut query, "admin")?;
        let mut response = server.udp().exchange(&query)?.context("no response")?;
        exchange.verify(&mut response, unix_time().as_secs())?;
        let answers = Message::from_vec(&response)?.answers;
        let found: Vec<_> = answers
            .iter()
            .map(|record| record.data.to_string())
            .collect();
        ensure!(found == [address.as_str()], "{found:?}");
        // An unsigned query takes the fast path.
        ensure!(server.ports.address(&absolute("host"))? == Some(address.parse()?));
    }
    Ok(())
}

#[test]
fn a_search_for_the_zone_finds_an_authoritative_soa_only_at_the_apex() -> anyhow::Result<()> {
    let server = UpdateServer::start()?;
    let challenge = Update::new(ZONE).add("_acme-challenge.app", 60, "TXT", "token");
    challenge.apply(server.udp())?;
    for name in ["_acme-challenge.app", "app", "absent", "@"] {
        let query = Query::new(&absolute(name), RecordType::SOA).recursion_desired(false);
        let response = server.tcp().send_query(&query)?;
        let has_soa = response
            .answers
            .iter()
            .any(|record| matches!(record.data, RData::SOA(_)));
        ensure!(response.metadata.authoritative, "{response:?}");
        ensure!(has_soa == (name == "@"), "{response:?}");
    }
    Ok(())
}

#[test]
fn deleting_one_of_two_challenges_keeps_the_other() -> anyhow::Result<()> {
    let server = UpdateServer::start()?;
    for token in ["apex", "wildcard"] {
        let update = Update::new(ZONE).add("_acme-challenge", 120, "TXT", token);
        update.apply(server.tcp())?;
    }
    server.ensure_values("_acme-challenge", "TXT", &["apex", "wildcard"])?;
    let deletion = Update::new(ZONE).delete("_acme-challenge", "TXT", "apex");
    deletion.apply(server.tcp())?;
    server.ensure_values("_acme-challenge", "TXT", &["wildcard"])
}

#[test]
fn a_record_below_a_name_stops_the_wildcard_from_matching_it() -> anyhow::Result<()> {
    let server = UpdateServer::seeded(&format!("{SEED}* A 192.0.2.7\n"))?;
    server.ensure_values("app", "A", &["192.0.2.7"])?;
    let challenge = Update::new(ZONE).add("_acme-challenge.app", 60, "TXT", "token");
    challenge.apply(server.udp())?;
    // The name is now an empty non-terminal (RFC 4592 §2.2.2).
    let response = server.udp().query(&absolute("app"), RecordType::A)?;
    ensure!(rcode(&response) == ResponseCode::NoError && response.answers.is_empty());
    server.ensure_values("other", "A", &["192.0.2.7"])?;

    let cleanup = Update::new(ZONE).delete_rrset("_acme-challenge.app", "TXT");
    cleanup.apply(server.udp())?;
    server.ensure_values("app", "A", &["192.0.2.7"])
}

#[test]
fn large_updates_are_accepted_over_udp_and_tcp() -> anyhow::Result<()> {
    let server = UpdateServer::start()?;
    let text = "x".repeat(200);
    for (client, size) in [(server.udp(), 3_000), (server.tcp(), 60_000)] {
        // Each record takes a little more than 230 bytes.
        let names: Vec<_> = (0..=size / 230)
            .map(|number| format!("r{number}.s{size}"))
            .collect();
        let update = names.iter().fold(Update::new(ZONE), |update, name| {
            update.add(name, 60, "TXT", &text)
        });
        ensure!(update.encode()?.len() >= size);
        update.apply(client)?;
        for name in &names {
            server.ensure_values(name, "TXT", &[&text])?;
        }
    }
    Ok(())
}

#[test]
fn an_update_of_more_than_four_kibibytes_is_accepted_over_udp() -> anyhow::Result<()> {
    let server = UpdateServer::start()?;
    let update = (0..200).fold(Update::new(ZONE), |update, n| {
        update.add("pool", 60, "A", &format!("192.0.2.{n}"))
    });
    ensure!(update.encode()?.len() > 4_096);
    update.apply(server.udp())?;
    ensure!(super::fixture::values(server.addr(), "pool", "A")?.len() == 200);
    Ok(())
}

#[test]
#[ignore = "needs dig"]
fn a_new_delegation_hides_the_names_of_other_sources_until_it_is_deleted() -> anyhow::Result<()> {
    let hosts = "hosts {\n192.0.2.7 nas.lab.example.org\nfallthrough\n}";
    let corefile = corefile(ALLOW_ADMIN, hosts);
    let server = UpdateServer::launch(portolan(), &corefile)?;
    let has_name = || {
        let records = crate::dns::transfers::peer::transfer(server.addr(), &[])?;
        anyhow::Ok(records.iter().any(|it| it.starts_with("nas.lab.")))
    };
    let delegation = Update::new(ZONE).add("lab", 60, "NS", "ns.example.net.");
    delegation.apply(server.udp())?;
    ensure!(!has_name()?);
    Update::new(ZONE)
        .delete_rrset("lab", "NS")
        .apply(server.udp())?;
    ensure!(has_name()?);
    server.ensure_values("nas.lab", "A", &["192.0.2.7"])
}
