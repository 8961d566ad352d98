//! Tests of the problems reported for zone files, transfers and signing.

use std::fs::{
    Permissions, {self},
};
use std::net::UdpSocket;
use std::os::unix::fs::PermissionsExt as _;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_testkit::process::{ProcessBuilder, Signal, free_port};
use portolan_testkit::program::{require, require_root};
use portolan_testkit::wait::{clock, eventually};

use super::files::{await_healthy, corefile, serve, write};
use super::{await_cleared, await_raised};
use crate::cli::fixture::BINARY;
use crate::console::fixture::EngineFixture;
use crate::console::lists::api_get;
use crate::dns::dnssec::keys::DnssecKeyFiles;
use crate::dns::upstream::ScriptedUpstream;
use crate::server::{ServerPorts, TestServer};
use crate::support::portolan;

const FILE: &str = "file db example.org";

/// Returns a zone file that secondaries refresh after half of `expire` seconds.
fn zone(serial: u32, expire: u32) -> String {
    format!("$TTL 60\n@ SOA ns host {serial} 3600 1 {expire} 60\n@ NS ns\nns A 192.0.2.1\n")
}

fn transfer_to(to: &str) -> String {
    format!("{FILE}\ntransfer {{\nto {to}\n}}")
}

fn secondary_of(primaries: &str, properties: &str) -> String {
    format!("secondary example.org {{\ntransfer from {primaries}\n{properties}\n}}")
}

/// Returns the stored form of a three-record secondary zone that has not expired.
fn stored(zone: &str) -> String {
    let confirmed = u32::MAX;
    format!("; portolan zone copy, version 1\n; confirmed {confirmed:020}\n; records 3\n{zone}")
}

fn reload(site: &TestServer, directives: &str) -> anyhow::Result<()> {
    site.rewrite(&corefile(directives))?;
    site.process.signal(Signal::SIGUSR1)
}

#[test]
fn a_zone_without_its_file_is_one_problem_that_names_the_file() -> anyhow::Result<()> {
    let site = serve(FILE, &[])?;
    let problem = await_raised(&site, "zone_missing", "db does not exist")?;
    ensure!(
        problem["title"] == "The zone example.org is not loaded.",
        "{problem}"
    );
    let status = api_get(&site, "status")?;
    ensure!(!status.to_string().contains("file_missing"), "{status:#}");
    write(&site, "db", "@ SOA\n")?;
    await_raised(&site, "zone_missing", "Correct db:1:")?;
    write(&site, "db", &zone(1, 60))?;
    await_cleared(&site, "zone_missing")?;
    await_healthy(&site)?;
    fs::remove_file(site.process.directory().join("db"))?;
    await_raised(&site, "file_missing", "earlier is still in effect").map(drop)
}

#[test]
fn a_change_of_a_zone_file_that_is_not_loaded_is_a_problem() -> anyhow::Result<()> {
    let site = serve(FILE, &[("db", &zone(1, 60))])?;
    write(&site, "db", &format!("{}new A 192.0.2\n", zone(2, 60)))?;
    await_raised(&site, "bad_zone_file", "db:5:")?;
    let remedy = &api_get(&site, "explain?name=new.example.org")?["remedy"];
    ensure!(remedy.to_string().contains("db:5:"), "{remedy}");
    write(&site, "db", &format!("{}$INCLUDE more\n", zone(2, 60)))?;
    await_raised(&site, "bad_zone_file", "more")?;
    // The file that was included by mistake is still missing, but no longer matters.
    write(&site, "db", &zone(2, 60))?;
    await_cleared(&site, "bad_zone_file")?;
    await_healthy(&site)
}

#[test]
fn a_file_that_is_served_as_the_root_zone_by_mistake_is_reported() -> anyhow::Result<()> {
    let corefile = ".:@dns {\n file db\n health 127.0.0.1:@health\n}\n";
    let text = "$ORIGIN lab.example.org.\n@ 60 SOA ns admin 1 2 3 4 5\n@ 60 NS ns\n";
    let site = TestServer::start_with(corefile, |launch, _| launch.file("db", text))?;
    await_raised(&site, "bad_zone_records", "Name the zone in the Corefile")?;
    site.rewrite(&corefile.replace("file db", "file db lab.example.org"))?;
    site.process.signal(Signal::SIGUSR1)?;
    await_cleared(&site, "bad_zone_records")
}

#[test]
fn an_ignored_record_is_a_notice() -> anyhow::Result<()> {
    let text = format!("{}nas.example.com. A 192.0.2.2\n", zone(1, 60));
    let site = serve(FILE, &[("db", &text)])?;
    await_raised(
        &site,
        "bad_zone_records",
        "nas.example.com. is outside the zone",
    )?;
    write(&site, "db", &zone(1, 60))?;
    await_cleared(&site, "bad_zone_records")
}

#[test]
fn auto_reports_its_zone_files_and_no_others() -> anyhow::Result<()> {
    let zone = zone(1, 60);
    let files = [("zones/old/example.org.zone", &*zone)];
    let site = serve("auto {\ndirectory zones\n}", &files)?;
    let path = |name| site.process.directory().join("zones").join(name);
    await_raised(
        &site,
        "file_missing",
        "example.org.zone does not match a zone",
    )?;
    fs::File::create(path("backup.tar"))?.set_len(1 << 30)?;
    write(&site, "zones/db.example.org", &zone)?;
    await_healthy(&site)?;
    write(&site, "zones/old/db.example.org", &zone)?;
    write(&site, "zones/db.example.net", "@ SOA\n")?;
    await_raised(&site, "duplicate_zone_file", "zones/old/db.example.org")?;
    await_raised(&site, "zone_missing", "example.net")?;
    fs::remove_file(path("old/db.example.org"))?;
    fs::remove_file(path("db.example.net"))?;
    await_cleared(&site, "duplicate_zone_file")?;
    await_cleared(&site, "zone_missing")
}

#[test]
fn a_label_that_a_zone_hides_is_a_notice_unless_both_agree() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    engine.run("web", "app.example.org");
    let with = |address| format!("{}app A {address}\n", zone(1, 60));
    let site = engine.serve(FILE, &[("db", &with("192.0.2.2"))])?;
    await_raised(&site, "name_hidden", "app.example.org")?;
    write(&site, "db", &with("192.0.2.10"))?;
    await_cleared(&site, "name_hidden")
}

#[test]
fn secondary_zone_that_never_loaded_has_the_remedy_for_its_cause() -> anyhow::Result<()> {
    let primary = serve(FILE, &[("db", &zone(1, 60))])?;
    let site = serve(&secondary_of(&primary.ports.server().to_string(), ""), &[])?;
    await_raised(&site, "zone_missing", "Allow this host to transfer")?;
    reload(&primary, &transfer_to("*"))?;
    await_cleared(&site, "zone_missing")?;
    await_healthy(&site)
}

#[test]
fn a_first_transfer_that_takes_long_is_a_problem() -> anyhow::Result<()> {
    let primary = ScriptedUpstream::silent()?;
    let site = serve(&secondary_of(&primary.addr().to_string(), ""), &[])?;
    await_raised(&site, "zone_missing", "has not finished")?;
    await_raised(&site, "zone_missing", "reachable over UDP and TCP").map(drop)
}

#[test]
fn secondary_zone_whose_primary_fails_is_stale_and_then_expires() -> anyhow::Result<()> {
    let primary = serve(&transfer_to("*"), &[("db", &zone(1, 12))])?;
    let site = serve(&secondary_of(&primary.ports.server().to_string(), ""), &[])?;
    site.ports.await_address("ns.example.org", [192, 0, 2, 1])?;
    reload(&primary, "file db example.net")?;
    await_raised(&site, "zone_stale", "has loaded the zone")?;
    await_raised(&site, "zone_missing", "The zone example.org has expired.")?;
    await_cleared(&site, "zone_stale")?;
    reload(&primary, &transfer_to("*"))?;
    await_cleared(&site, "zone_missing")?;
    await_healthy(&site)
}

#[test]
fn secondary_zone_is_stale_while_its_primary_has_a_lower_serial() -> anyhow::Result<()> {
    let primary = serve(&transfer_to("*"), &[("db", &zone(1, 8))])?;
    let stored = stored(&zone(7, 3600));
    let directive = secondary_of(&primary.ports.server().to_string(), "store copies");
    let site = serve(&directive, &[("copies/example.org.zone", &stored)])?;
    await_raised(
        &site,
        "zone_stale",
        "Raise the serial on the primary above 7",
    )?;
    write(&primary, "db", &zone(8, 3600))?;
    reload(&primary, &transfer_to(&site.ports.server().to_string()))?;
    await_cleared(&site, "zone_stale")
}

#[test]
fn a_failing_primary_is_named_beside_one_with_a_lower_serial() -> anyhow::Result<()> {
    let behind = serve(&transfer_to("*"), &[("db", &zone(1, 3600))])?;
    let failing = serve("file db example.net", &[("db", &zone(7, 3600))])?;
    let primaries = format!("{} {}", behind.ports.server(), failing.ports.server());
    let site = serve(
        &secondary_of(&primaries, "store copies"),
        &[("copies/example.org.zone", &stored(&zone(7, 3600)))],
    )?;
    await_raised(&site, "zone_stale", "is lower than the serial 7")?;
    await_raised(&site, "zone_stale", "has loaded the zone").map(drop)
}

#[test]
fn secondary_zone_that_expires_at_once_is_refreshed_once_a_second() -> anyhow::Result<()> {
    let directives = format!("log\n{}", transfer_to("*"));
    let primary = serve(&directives, &[("db", &zone(1, 0))])?;
    let started = clock();
    let _site = serve(&secondary_of(&primary.ports.server().to_string(), ""), &[])?;
    primary.await_count("SOA IN example.org.", 3)?;
    let elapsed = started.elapsed();
    ensure!(elapsed >= Duration::from_secs(2), "{elapsed:?}");
    Ok(())
}

#[test]
fn lower_serial_replaces_a_secondary_zone_once_it_has_expired() -> anyhow::Result<()> {
    let restored = format!("{}www A 192.0.2.2\n", zone(1, 3600));
    let primary = serve(&transfer_to("*"), &[("db", &restored)])?;
    let directive = secondary_of(&primary.ports.server().to_string(), "store copies");
    let site = serve(
        &directive,
        &[("copies/example.org.zone", &stored(&zone(7, 3)))],
    )?;
    site.ports
        .await_address("www.example.org", [192, 0, 2, 2])?;
    site.await_count("is lower than the serial 7", 1)?;
    let soa = || {
        site.ports
            .client()
            .query("example.org", RecordType::SOA)
            .ok()
    };
    eventually(|| soa().filter(|soa| soa.to_string().contains(" 1 3600 1 3600 ")))
        .with_context(|| format!("{:?}", soa()))?;
    await_healthy(&site)
}

#[test]
fn a_primary_continues_above_a_secondary_that_was_down_at_its_start() -> anyhow::Result<()> {
    let ports = ServerPorts::choose();
    let edited = format!("{}www A 192.0.2.2\n", zone(1, 3600));
    let primary = serve(
        &transfer_to(&ports.server().to_string()),
        &[("db", &edited)],
    )?;
    primary
        .ports
        .await_address("www.example.org", [192, 0, 2, 2])?;
    let directive = secondary_of(&primary.ports.server().to_string(), "store copies");
    let _secondary = portolan()
        .file("copies/example.org.zone", &stored(&zone(7, 3600)))
        .corefile(&ports.fill(&corefile(&directive)))
        .start()?;
    eventually(|| ports.await_address("www.example.org", [192, 0, 2, 2]))
}

#[test]
fn a_serial_that_a_restart_would_lower_is_a_problem() -> anyhow::Result<()> {
    let site = serve(&transfer_to("*"), &[("db", &zone(1, 60))])?;
    let edited = |serial| format!("{}www A 192.0.2.2\n", zone(serial, 60));
    write(&site, "db", &edited(1))?;
    await_raised(
        &site,
        "serial_ahead",
        "serial 2, but has 1 in the zone file",
    )?;
    write(&site, "db", &edited(2))?;
    await_cleared(&site, "serial_ahead")
}

#[test]
#[ignore = "needs mounts"]
fn a_full_disk_is_a_problem_and_keeps_no_partial_copy() -> anyhow::Result<()> {
    require_root()?;
    require(&["unshare"])?;
    let large = format!("{}$GENERATE 1-2000 host$ A 192.0.2.1\n", zone(1, 4));
    let primary = serve(&transfer_to("*"), &[("db", &large)])?;
    let directive = secondary_of(&primary.ports.server().to_string(), "store copies");
    let script = r#"mkdir copies && mount -t tmpfs -o size=16k tmpfs copies && exec "$0""#;
    let ports = ServerPorts::choose();
    let process = ProcessBuilder::program("unshare")?
        .args(["--mount", "sh", "-c", script, BINARY])
        .corefile(&ports.fill(&corefile(&directive)))
        .start()?;
    let site = TestServer { ports, process };
    await_raised(&site, "store_fails", "Free some space")?;
    let copies = format!("/proc/{}/cwd/copies", site.process.pid());
    eventually(|| (fs::read_dir(&copies).ok()?.count() == 0).then_some(()))
        .context("a file remains")?;
    write(&primary, "db", &zone(2, 60))?;
    await_cleared(&site, "store_fails")?;
    ensure!(
        fs::read_dir(&copies)?.count() == 1,
        "the copy is not stored"
    );
    Ok(())
}

#[test]
fn one_of_two_primaries_and_the_store_are_problems_while_they_fail() -> anyhow::Result<()> {
    let zone = zone(1, 4);
    let first = serve(&transfer_to("*"), &[("db", &zone)])?;
    let second = serve(&transfer_to("*"), &[])?;
    let failing = second.ports.server().to_string();
    let directive = secondary_of(
        &format!("{} {failing}", first.ports.server()),
        "store copies",
    );
    let site = serve(&directive, &[("copies", "not a directory")])?;
    await_raised(&site, "primary_fails", &failing)?;
    await_raised(&site, "store_fails", "cannot be written")?;
    write(&second, "db", &zone)?;
    fs::remove_file(site.process.directory().join("copies"))?;
    await_cleared(&site, "primary_fails")?;
    await_cleared(&site, "store_fails")
}

#[test]
fn a_damaged_stored_copy_is_a_problem_until_it_is_replaced() -> anyhow::Result<()> {
    let primary = serve(&transfer_to("*"), &[])?;
    let directive = secondary_of(&primary.ports.server().to_string(), "store copies");
    let site = serve(&directive, &[("copies/example.org.zone", "damaged")])?;
    await_raised(&site, "store_fails", "cannot be read")?;
    write(&primary, "db", &zone(1, 60))?;
    await_cleared(&site, "store_fails")
}

#[test]
fn secondary_that_refuses_notify_is_a_problem_until_it_accepts_one() -> anyhow::Result<()> {
    let secondary = UdpSocket::bind("127.0.0.1:0")?;
    secondary.set_read_timeout(Some(Duration::from_millis(50)))?;
    let answer = |rcode| {
        let mut message = [0; 512];
        let (length, from) = secondary.recv_from(&mut message)?;
        // Set QR and the response code.
        message[2] |= 0x80;
        message[3] = rcode;
        secondary.send_to(&message[..length], from)
    };
    let address = secondary.local_addr()?.to_string();
    let site = serve(&transfer_to(&address), &[("db", &zone(1, 60))])?;
    let title = format!("{address} does not accept NOTIFY for example.org.");
    // A NOTIFY may have been retransmitted, and only the response to the last one is used.
    let answer_until = |rcode, is_shown| {
        eventually(|| {
            while answer(rcode).is_ok() {}
            let has_title = api_get(&site, "status").ok()?["title"] == *title;
            (has_title == is_shown).then_some(())
        })
    };
    answer_until(5, true).context("REFUSED is not shown")?;
    await_raised(&site, "notify_fails", "answers REFUSED")?;
    write(&site, "db", &zone(2, 60))?;
    answer_until(0, false).context("the problem stays")?;
    await_cleared(&site, "notify_fails")
}

#[test]
fn a_secondary_that_acknowledges_notify_but_cannot_transfer_is_stale() -> anyhow::Result<()> {
    // The secondary has the wrong port for its primary.
    let secondary = serve(
        &secondary_of(&format!("127.0.0.1:{}", free_port()), ""),
        &[],
    )?;
    let address = secondary.ports.server().to_string();
    let site = serve(&transfer_to(&address), &[("db", &zone(1, 3600))])?;
    await_raised(&site, "secondary_stale", &address)?;
    reload(
        &secondary,
        &secondary_of(&site.ports.server().to_string(), ""),
    )?;
    await_cleared(&site, "secondary_stale")
}

#[test]
#[ignore = "needs bind"]
fn keys_that_are_inactive_broken_or_exposed_are_problems() -> anyhow::Result<()> {
    require(&["dnssec-keygen", "dnssec-settime"])?;
    let key = DnssecKeyFiles::new("-a 13 -G example.org")?;
    let directives = format!("{FILE}\ndnssec example.org {{\nkey file {}\n}}", key.stem);
    let site = serve(&directives, &[("db", &zone(1, 60))])?;
    await_raised(&site, "cannot_sign", "no key is active")?;
    key.set_times("-A now")?;
    await_cleared(&site, "cannot_sign")?;

    key.edit("private", "Activate: ", "Activate: soon")?;
    await_raised(&site, "bad_dnssec_key", "expected a time")?;
    key.edit("private", "Activate: soon", "Activate: ")?;
    await_cleared(&site, "bad_dnssec_key")?;

    let private = format!("{}.private", key.stem);
    fs::set_permissions(&private, Permissions::from_mode(0o644))?;
    await_raised(&site, "dnssec_key_exposed", &private)?;
    fs::set_permissions(&private, Permissions::from_mode(0o600))?;
    await_cleared(&site, "dnssec_key_exposed")
}

#[test]
fn a_zone_that_differs_between_members_for_a_minute_is_a_problem() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    let ports = [free_port(), free_port()];
    let member = |name: &str, port: u16, seed: u16, zone: &str| {
        let properties = format!(
            "cluster_enabled true\nnode_name {name}\ncluster_bind_addr 127.0.0.1\n\
             cluster_advertise_addr 127.0.0.1\ncluster_port {port}\ncluster_seeds 127.0.0.1:{seed}"
        );
        engine.serve_with(&properties, FILE, &[("db", zone)])
    };
    let longer = format!("{}www A 192.0.2.2\n", zone(1, 60));
    let site = member("first", ports[0], ports[1], &zone(1, 60))?;
    let _second = member("second", ports[1], ports[0], &longer)?;
    await_raised(&site, "zone_differs", "here and on second")?;
    write(&site, "db", &longer)?;
    await_cleared(&site, "zone_differs")
}

#[test]
#[expect(
    clippy::disallowed_methods,
    reason = "signatures expire by the wall clock"
)]
fn signatures_that_expire_are_a_problem_for_a_file_and_its_copy() -> anyhow::Result<()> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
    let past = now - 3600;
    let soon = now + 3;
    let later = now + 3600;
    let signed = |serial, signatures: &[(&str, u64)]| {
        let lines: String = signatures
            .iter()
            .map(|(rtype, expiration)| {
                format!("@ RRSIG {rtype} 13 2 60 {expiration} 20200101000000 1 @ AAAA\n")
            })
            .collect();
        zone(serial, 4) + "@ DNSKEY 257 3 13 AAAA\n" + &lines
    };
    let text = signed(1, &[("SOA", soon), ("DNSKEY", later)]);
    let primary = serve(&transfer_to("*"), &[("db", &text)])?;
    let copy = serve(&secondary_of(&primary.ports.server().to_string(), ""), &[])?;
    await_raised(&primary, "signatures_expired", "set the clock")?;
    await_raised(&copy, "signatures_expired", "on its primary")?;
    write(
        &primary,
        "db",
        &signed(2, &[("SOA", later), ("DNSKEY", past)]),
    )?;
    await_raised(&primary, "signatures_expired", "DNSKEY RRset")?;
    // One valid signature is enough for a validator.
    let text = signed(3, &[("SOA", past), ("SOA", later), ("DNSKEY", later)]);
    write(&primary, "db", &text)?;
    await_cleared(&primary, "signatures_expired")?;
    await_cleared(&copy, "signatures_expired")
}

#[test]
#[ignore = "needs bind"]
fn the_remedy_for_a_key_that_does_not_sign_makes_it_sign() -> anyhow::Result<()> {
    require(&["dnssec-keygen", "dnssec-settime"])?;
    let key = DnssecKeyFiles::new("-a 13 -f KSK -P now-9d -A now-9d example.org")?;
    let name = key.stem.rsplit('/').next().context("no name")?;
    let directives = format!("{FILE}\ndnssec example.org {{\nkey file {}\n}}", key.stem);
    let site = serve(&directives, &[("db", &zone(1, 60))])?;
    for (times, cause, options) in [
        ("-I now-1d", "has retired", "-I none"),
        ("-I now-2d -D now-1d", "was deleted", "-I none -D none"),
        ("-A now+1d", "is not active until", "-A now"),
    ] {
        key.set_times(times)?;
        let command = format!("'dnssec-settime {options} {name}'");
        let problem = await_raised(&site, "cannot_sign", cause)?;
        ensure!(
            problem["remedy"].to_string().contains(&command),
            "{problem}"
        );
        let explained = api_get(&site, "explain?name=ns.example.org")?.to_string();
        ensure!(
            explained.contains(cause) && explained.contains(&command),
            "{explained}"
        );
        key.set_times(options)?;
        await_cleared(&site, "cannot_sign")?;
    }
    Ok(())
}
