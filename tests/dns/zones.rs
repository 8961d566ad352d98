//! Tests of the `file`, `auto` and `root` directives, including CNAMEs and delegations that leave a
//! zone.

mod aliases;
mod containers;
mod nsec3;

use std::fs;
use std::os::unix::fs::symlink;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::{RData, RecordType};
use nix::sys::signal::Signal;
use portolan_testkit::client::Query;
use portolan_testkit::exposition::sum;
use portolan_testkit::http::get;
use portolan_testkit::process::free_port;
use portolan_testkit::upstream::ReplyBuilder;
use portolan_testkit::wait::{clock, eventually, pause, time_limit};

use super::answer::{addresses, ips, rcode};
use super::upstream::ScriptedUpstream;
use crate::server::TestServer;
use crate::support::portolan;

/// The SOA, NS and glue records that start each zone file.
const ZONE_HEADER: &str =
    "$TTL 300\n@ SOA ns admin 1 3600 600 86400 60\n@ NS ns\nns A 192.0.2.53\n";

/// Addresses, a wildcard, aliases and a delegation.
const ZONE: &str = "www A 192.0.2.1\n*.dev A 192.0.2.2\nto CNAME www\nout CNAME abc.example.\n\
                    sub NS ns.sub\nns.sub A 192.0.2.54\n";

/// Starts an upstream that answers every name with 198.51.100.N, where N is the length of the first
/// label.
fn upstream() -> anyhow::Result<ScriptedUpstream> {
    ScriptedUpstream::start(|query| {
        let length = query.question.first().copied().unwrap_or_default();
        ReplyBuilder::to(query)
            .a([198, 51, 100, length], 300)
            .send()
    })
}

/// Starts a server with a zone file named `db`.
fn serve(db: &str, corefile: &str) -> anyhow::Result<TestServer> {
    let db = format!("{ZONE_HEADER}{db}");
    TestServer::launch(portolan().file("db", &db), corefile)
}

/// Replaces a zone file of the server by renaming, as an editor does.
fn replace(server: &TestServer, name: &str, text: &str) -> anyhow::Result<()> {
    let directory = server.process.directory();
    let aside = directory.join(".aside");
    fs::write(&aside, format!("{ZONE_HEADER}{text}"))?;
    Ok(fs::rename(aside, directory.join(name))?)
}

/// Waits until `name` resolves to `expected`.
fn await_addresses(server: &TestServer, name: &str, expected: &[&str]) -> anyhow::Result<()> {
    eventually(|| {
        server
            .udp()
            .query(name, RecordType::A)
            .ok()
            .filter(|response| addresses(response) == ips(expected))
    })
    .with_context(|| format!("{name}: {}", server.output()))?;
    Ok(())
}

/// Formats a response as its rcode, its AA flag and the record types of each section.
fn summarize(response: &Message) -> String {
    let mut output = format!("{:?}", rcode(response));
    if response.metadata.authoritative {
        output.push_str(" aa");
    }
    let sections = [
        &response.answers,
        &response.authorities,
        &response.additionals,
    ];
    for section in sections {
        let types = section
            .iter()
            .map(|record| record.record_type().to_string());
        output.push_str(&format!(", {}", types.collect::<Vec<_>>().join(" ")));
    }
    output
}

#[test]
fn zone_without_secondaries_starts_with_the_serial_of_its_file() -> anyhow::Result<()> {
    let metrics = free_port();
    let hosts = "hosts {\n 192.0.2.9 nas.example.org\n }";
    let _server = serve(
        "",
        &format!("example.org:@dns {{\n file db\n {hosts}\n prometheus 127.0.0.1:{metrics}\n}}"),
    )?;
    let serial = || {
        sum(
            &get(metrics, "/metrics").ok()?.1,
            "portolan_zone_serial",
            &[],
        )
        .ok()
    };
    assert_eq!(
        eventually(|| serial().filter(|serial| *serial > 0.0)),
        Some(1.0)
    );
    Ok(())
}

#[test]
fn each_view_has_the_serial_of_its_own_file() -> anyhow::Result<()> {
    let corefile = "lan.test:@dns {\n view udp {\n expr proto() == 'udp'\n }\n file db\n}\n\
                    lan.test:@dns {\n file other\n}\n";
    let db = format!("{ZONE_HEADER}{ZONE}");
    let other = format!("{ZONE_HEADER}www A 192.0.2.9\n");
    let server = TestServer::launch(portolan().file("db", &db).file("other", &other), corefile)?;
    for client in server.both() {
        let soa = client.query("lan.test", RecordType::SOA)?;
        ensure!(soa.to_string().contains(" 1 3600 600 "), "{soa}");
    }
    Ok(())
}

#[test]
fn zone_answers_and_follows_aliases_into_other_blocks() -> anyhow::Result<()> {
    let upstream = upstream()?;
    let corefile = format!(
        "lan.test:@dns {{\n file db\n}}\nlab.test:@dns {{\n file db\n forward . {addr}\n}}\n\
         .:@dns {{\n forward . {addr}\n cache\n}}\n",
        addr = upstream.addr()
    );
    let server = serve(ZONE, &corefile)?;
    for (name, qtype, expected) in [
        ("www.lan.test", RecordType::A, "NoError aa, A, NS, "),
        ("x.dev.lan.test", RecordType::A, "NoError aa, A, NS, "),
        ("dev.lan.test", RecordType::A, "NoError aa, , SOA, "),
        ("www.lan.test", RecordType::MX, "NoError aa, , SOA, "),
        ("none.lan.test", RecordType::A, "NXDomain aa, , SOA, "),
        ("lan.test", RecordType::NS, "NoError aa, NS, , A"),
        ("to.lan.test", RecordType::A, "NoError aa, CNAME A, NS, "),
        ("out.lan.test", RecordType::A, "NoError aa, CNAME A, , "),
        // Below a delegation: with an upstream in the block and without.
        ("x.sub.lan.test", RecordType::A, "NoError, , NS, A"),
        ("x.sub.lab.test", RecordType::A, "NoError, A, , "),
    ] {
        for client in server.both() {
            let response = client.query(name, qtype)?;
            assert_eq!(summarize(&response), expected, "{name} {qtype}");
        }
    }
    let response = server.udp().query("out.lan.test", RecordType::A)?;
    assert_eq!(addresses(&response), ips(&["198.51.100.3"]));
    Ok(())
}

#[test]
fn timing_a_changed_record_is_answered_with_a_higher_serial_within_a_second() -> anyhow::Result<()>
{
    let server = serve("www A 192.0.2.1\n", "lan.test:@dns {\n file db\n}\n")?;
    let serial = || {
        let response = server.udp().query("lan.test", RecordType::SOA).ok()?;
        match &response.answers.first()?.data {
            RData::SOA(soa) => Some(soa.serial),
            _ => None,
        }
    };
    let before = eventually(serial).context("no SOA")?;
    // A zone gets at most one version per second, and the first was just created.
    pause(Duration::from_secs(1));
    let changed = clock();
    // The serial in the file does not change.
    replace(&server, "db", "www A 192.0.2.2\n")?;
    await_addresses(&server, "www.lan.test", &["192.0.2.2"])?;
    eventually(|| serial().filter(|now| *now > before)).context("the serial stays")?;
    let took = changed.elapsed();
    ensure!(took < time_limit(Duration::from_secs(1)), "{took:?}");
    Ok(())
}

#[test]
fn a_zone_file_answers_as_in_coredns_but_for_signatures_and_other_names() -> anyhow::Result<()> {
    let services = "svc HTTPS 0 www\nwww HTTPS 1 . alpn=h2\n";
    let db = format!("{ZONE}{services}");
    let corefile = ".:@dns {\n file db lan.test\n rewrite name exact a.test www.lan.test\n}\n";
    let server = serve(&db, corefile)?;
    for (name, qtype, dnssec_ok, expected) in [
        (
            "svc.lan.test",
            RecordType::HTTPS,
            false,
            "NoError aa, HTTPS, NS, A",
        ),
        (
            "svc.lan.test",
            RecordType::HTTPS,
            true,
            "NoError aa, HTTPS, , HTTPS A",
        ),
        ("a.test", RecordType::A, false, "NoError aa, A, , "),
    ] {
        let response = server
            .udp()
            .send_query(&Query::new(name, qtype).dnssec_ok(dnssec_ok))?;
        assert_eq!(summarize(&response), expected, "{name} {dnssec_ok}");
    }
    Ok(())
}

#[test]
fn only_bufsize_allows_udp_responses_above_1232_bytes() -> anyhow::Result<()> {
    let texts = (0..10).map(|n| format!("long TXT {n}{}\n", "t".repeat(199)));
    let corefile = "lan.test:@dns {\n file db\n}\nbig.test:@dns {\n file db\n bufsize 4096\n}\n";
    let server = serve(&texts.collect::<String>(), corefile)?;
    for (name, payload, is_whole) in [
        ("long.lan.test", 4096, false),
        ("long.big.test", 4096, true),
        ("long.big.test", 1232, false),
    ] {
        let query = Query::new(name, RecordType::TXT).edns(payload);
        let response = server.udp().send_query(&query)?;
        assert_eq!(response.answers.len() == 10, is_whole, "{name} {payload}");
        assert_eq!(response.metadata.truncation, !is_whole, "{name} {payload}");
    }
    Ok(())
}

#[test]
fn no_query_is_lost_while_the_zone_file_changes() -> anyhow::Result<()> {
    let server = serve("www A 192.0.2.1\n", "lan.test:@dns {\n file db\n}\n")?;
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let asking = scope.spawn(|| -> anyhow::Result<u32> {
            let client = server.udp();
            let mut count = 0;
            while !is_over.load(Ordering::Relaxed) {
                let response = client.query("www.lan.test", RecordType::A)?;
                ensure!(addresses(&response).len() == 1, "{response:?}");
                count += 1;
            }
            Ok(count)
        });
        let changes = || -> anyhow::Result<()> {
            for last in [2, 33, 4] {
                replace(&server, "db", &format!("www A 192.0.2.{last}\n"))?;
                await_addresses(&server, "www.lan.test", &[&format!("192.0.2.{last}")])?;
            }
            // A syntax error changes nothing and is logged once.
            let [before, after] = [35, 40].map(|lines| "www A 192.0.2.5\n".repeat(lines));
            replace(
                &server,
                "db",
                &format!("{before}www A 192.0.2.256\n{after}"),
            )?;
            let line = server.process.wait_for_line("keeping the last")?;
            ensure!(line.contains("db:40:7: expected an IPv4 address"), "{line}");
            pause(Duration::from_millis(500));
            await_addresses(&server, "www.lan.test", &["192.0.2.4"])
        };
        let changed = changes();
        is_over.store(true, Ordering::Relaxed);
        let count = asking.join().expect("the client does not panic")?;
        ensure!(count > 100, "{count} queries");
        changed
    })?;
    assert_eq!(server.output().matches("keeping the last").count(), 1);
    let soa = server.udp().query("lan.test", RecordType::SOA)?;
    let soa = soa.answers.first().context("a SOA")?.data.to_string();
    // The serial has risen although the file's serial stayed 1.
    ensure!(soa.contains(" 4 3600 "), "{soa}");
    Ok(())
}

#[test]
fn invalid_zone_file_is_fatal_at_startup_but_a_missing_one_is_not() -> anyhow::Result<()> {
    let corefile = "lan.test:0 {\n file db\n}\n";
    let mut process = portolan()
        .file("db", "@ SOA a b 1 2 3 4 x\n")
        .corefile(corefile)
        .start()?;
    ensure!(!process.wait()?.success());
    let output = process.lines().join("\n");
    ensure!(output.contains("db:1:19: expected"), "{output}");

    let upstream = upstream()?;
    let corefile = format!(
        ".:@dns {{\n file later lan.test\n forward . {}\n}}\n",
        upstream.addr()
    );
    let server = serve("", &corefile)?;
    let response = server.udp().query("www.lan.test", RecordType::A)?;
    assert_eq!(rcode(&response), ResponseCode::ServFail);
    await_addresses(&server, "abc.test", &["198.51.100.3"])?;
    replace(&server, "later", "www A 192.0.2.1\n")?;
    await_addresses(&server, "www.lan.test", &["192.0.2.1"])
}

#[test]
fn a_directory_gains_and_loses_zones() -> anyhow::Result<()> {
    let upstream = upstream()?;
    let corefile = format!(
        ".:@dns {{\n root .\n auto {{\n directory .\n }}\n forward . {}\n}}\n",
        upstream.addr()
    );
    let db = format!("{ZONE_HEADER}www A 192.0.2.1\n");
    let server = TestServer::launch(portolan().file("db.one.test", &db), &corefile)?;
    await_addresses(&server, "www.one.test", &["192.0.2.1"])?;
    await_addresses(&server, "www.two.test", &["198.51.100.3"])?;
    replace(&server, "db.two.test", "www A 192.0.2.2\n")?;
    await_addresses(&server, "www.two.test", &["192.0.2.2"])?;
    fs::remove_file(server.process.directory().join("db.one.test"))?;
    await_addresses(&server, "www.one.test", &["198.51.100.3"])
}

#[test]
fn a_reload_keeps_zones_whose_directive_stays() -> anyhow::Result<()> {
    let corefile = "lan.test:@dns {\n file db\n}\n";
    let server = serve("www A 192.0.2.1\n", corefile)?;
    // This error would be fatal at startup.
    replace(&server, "db", "www A\n")?;
    server.process.wait_for_line("keeping the last")?;
    let port = server.addr().port().to_string();
    let corefile = format!("{corefile}more.test:@dns {{\n file db.more\n}}\n");
    let corefile = corefile.replace("@dns", &port);
    let directory = server.process.directory();
    fs::write(
        directory.join("db.more"),
        format!("{ZONE_HEADER}www A 192.0.2.2\n"),
    )?;
    fs::write(directory.join("Corefile"), corefile)?;
    server.process.signal(Signal::SIGHUP)?;
    await_addresses(&server, "www.more.test", &["192.0.2.2"])?;
    await_addresses(&server, "www.lan.test", &["192.0.2.1"])
}

#[test]
fn zones_of_two_blocks_have_separate_metrics() -> anyhow::Result<()> {
    let other = free_port();
    let metrics = free_port();
    let corefile = format!(
        "lan.test:@dns {{\n file db\n prometheus 127.0.0.1:{metrics}\n}}\nlan.test:{other} {{\n file small\n}}\n"
    );
    let db = format!("{ZONE_HEADER}www A 192.0.2.1\n");
    let launch = portolan().file("db", &db).file("small", ZONE_HEADER);
    let server = TestServer::launch(launch, &corefile)?;
    for (port, records) in [(server.addr().port(), 4.0), (other, 3.0)] {
        let labels = [&*format!("server=\"dns://:{port}\""), "zone=\"lan.test.\""];
        let found = || {
            sum(
                &get(metrics, "/metrics").ok()?.1,
                "portolan_zone_records",
                &labels,
            )
            .ok()
        };
        eventually(|| found().filter(|found| *found == records))
            .with_context(|| format!("{port}: {:?}", found()))?;
    }
    Ok(())
}

#[test]
fn check_reports_errors_and_warnings_in_zone_files() -> anyhow::Result<()> {
    let corefile = "lan.test:0 {\n file db\n file later more.test\n}\n";
    let check = |text: &str| -> anyhow::Result<(bool, String)> {
        let mut process = portolan()
            .file("db", text)
            .file("zones", corefile)
            .args(["check", "zones"])
            .start()?;
        let is_valid = process.wait()?.success();
        Ok((is_valid, process.lines().join("\n")))
    };
    let (is_valid, output) = check(&format!(
        "{ZONE_HEADER}x A 192.0.2.1\ny.example. A 192.0.2.1\n"
    ))?;
    ensure!(is_valid, "{output}");
    for line in [
        "Warning: db:6: y.example. is outside the zone lan.test.",
        "zones:3:2 - Warning: Zone file does not exist: later (looked for in /",
    ] {
        ensure!(output.contains(line), "{line}: {output}");
    }
    let (is_valid, output) = check(&format!("{ZONE_HEADER}x AA 192.0.2.1\n"))?;
    ensure!(
        !is_valid && output.contains("db:5:3: expected a record type"),
        "{output}"
    );
    Ok(())
}

#[test]
fn config_map_swap_is_followed_and_backup_files_are_ignored() -> anyhow::Result<()> {
    // The unanchored pattern also matches the names of backup files.
    let corefile = ".:@dns {\n auto {\n directory map (.*)\\.zone {1}\n }\n}\n";
    let zone = |last: u8| format!("{ZONE_HEADER}www A 192.0.2.{last}\n");
    let launch = || {
        portolan()
            .file("map/..1/a.test.zone", &zone(1))
            .file("map/..2/a.test.zone", &zone(2))
    };
    let server = TestServer::launch(launch(), corefile)?;
    let map = server.process.directory().join("map");
    symlink("..1", map.join("..data"))?;
    symlink("..data/a.test.zone", map.join("a.test.zone"))?;
    await_addresses(&server, "www.a.test", &["192.0.2.1"])?;

    fs::write(map.join("x.test.zone.bak"), zone(3))?;
    symlink("..2", map.join("..data_tmp"))?;
    fs::rename(map.join("..data_tmp"), map.join("..data"))?;

    await_addresses(&server, "www.a.test", &["192.0.2.2"])?;
    // Once a later file is served, the backup must have been scanned.
    fs::write(map.join("y.test.zone"), zone(4))?;
    await_addresses(&server, "www.y.test", &["192.0.2.4"])?;
    let backup = server.udp().query("www.x.test", RecordType::A)?;
    ensure!(backup.answers.is_empty(), "{backup}");
    fs::rename(map.join("x.test.zone.bak"), map.join("x.test.zone"))?;
    await_addresses(&server, "www.x.test", &["192.0.2.3"])
}
