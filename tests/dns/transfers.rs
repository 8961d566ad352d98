//! Tests of `transfer` and `tsig`, which serve zones to secondaries.

mod containers;
pub(crate) mod peer;
mod restarts;
mod secondary;
mod versions;

use std::fmt::Write as _;
use std::fs;
use std::net::UdpSocket;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use peer::{PeerKind, SECRET};
use portolan_testkit::client::Query;
use portolan_testkit::exposition::sum;
use portolan_testkit::http::get;
use portolan_testkit::process::{Signal, free_port};
use portolan_testkit::program::{self, require};
use portolan_testkit::servers::free_address;
use portolan_testkit::wait::{TEST_TIMEOUT, clock, eventually, time_limit};

use super::answer::rcode;
use crate::server::TestServer;
use crate::support::{dig, portolan};

/// The SOA, NS and glue records that start each zone file.
const ZONE_HEADER: &str =
    "$TTL 300\n@ SOA ns admin 1 3600 600 86400 60\n@ NS ns\nns A 192.0.2.53\n";

/// Records of many types.
const ZONE: &str = "@ MX 10 mail\nmail A 192.0.2.25\n*.dev CNAME mail\n_sip._tcp SRV 0 5 5060 mail\n\
                    text TXT \"one\" \"two words\"\nsub NS ns.sub\nns.sub A 192.0.2.54\n\
                    old DNAME new\nsvc HTTPS 1 . alpn=h2 port=8443\nodd TYPE65280 \\# 3 abcdef\n";

/// The longest time that a change may take to reach a secondary.
const PROPAGATION_DEADLINE: Duration = Duration::from_secs(7);

const TRANSFERS: &str = "portolan_transfers_total";
const NOTIFIES: &str = "portolan_notifies_total";
const IXFR: &str = "kind=\"ixfr\"";
const OK: &str = "result=\"ok\"";

/// Starts a server for `example.org` with `records` in its zone and `lines` in its block. Returns
/// the server and its metrics port.
fn serve(records: &str, lines: &str) -> anyhow::Result<(TestServer, u16)> {
    let metrics = free_port();
    let corefile = format!(
        "example.org:@dns {{\n file db\n errors\n prometheus 127.0.0.1:{metrics}\n {lines}\n}}\n"
    );
    let db = format!("{ZONE_HEADER}{records}");
    let server = TestServer::launch(portolan().file("db", &db), &corefile)?;
    Ok((server, metrics))
}

/// Atomically replaces the records in the server's zone file.
fn replace(server: &TestServer, records: &str) -> anyhow::Result<()> {
    let directory = server.process.directory();
    fs::write(directory.join(".aside"), format!("{ZONE_HEADER}{records}"))?;
    Ok(fs::rename(directory.join(".aside"), directory.join("db"))?)
}

/// Returns the sum of the series of a metric family that have all of `labels`.
fn metric_sum(port: u16, family: &str, labels: &[&str]) -> anyhow::Result<f64> {
    let (_, text) = get(port, "/metrics")?;
    sum(&text, family, labels)
}

/// Waits until [`metric_sum`] reaches `least`. A message is counted only after it has been sent.
fn await_sum(port: u16, family: &str, labels: &[&str], least: f64) -> anyhow::Result<()> {
    eventually(|| {
        let sum = metric_sum(port, family, labels)?;
        ensure!(sum >= least, "{family} {labels:?} is {sum}, not {least}");
        Ok(())
    })
}

#[test]
#[ignore = "needs bind, dig, knot, nsd"]
fn timing_secondaries_follow_each_change() -> anyhow::Result<()> {
    PeerKind::test_each(|kind| ensure_changes_are_followed(kind, false))
}

#[test]
#[ignore = "needs bind, dig, knot, nsd"]
fn timing_secondaries_with_a_key_follow_each_change() -> anyhow::Result<()> {
    PeerKind::test_each(|kind| ensure_changes_are_followed(kind, true))
}

/// Checks that each change of the zone file reaches a secondary by NOTIFY and IXFR.
fn ensure_changes_are_followed(kind: PeerKind, signed: bool) -> anyhow::Result<()> {
    let at = free_address();
    let key = if signed { " key xfr" } else { "" };
    let lines = format!("transfer {{\n to {at}{key}\n }}\n tsig {{\n secret xfr {SECRET}\n }}");
    let (server, metrics) = serve(ZONE, &lines)?;
    let secondary = kind.secondary(at, server.addr(), signed)?;
    secondary.await_copy(server.addr())?;
    for round in 1..=3 {
        let notifies = metric_sum(metrics, NOTIFIES, &[OK])?;
        let begin = clock();
        replace(&server, &format!("{ZONE}new{round} A 192.0.2.{round}\n"))?;
        let name = format!("new{round}.example.org");
        let found = || dig(secondary.addr(), &[&name, "+short"]).ok();
        let wanted = format!("192.0.2.{round}\n");
        eventually(|| found().filter(|found| *found == wanted))
            .with_context(|| format!("no {name}: {}", secondary.output()))?;
        let time = begin.elapsed();
        ensure!(time < time_limit(PROPAGATION_DEADLINE), "{time:?}");
        secondary.await_copy(server.addr())?;
        await_sum(metrics, TRANSFERS, &[IXFR, OK], f64::from(round))
            .with_context(|| secondary.output())?;
        await_sum(metrics, NOTIFIES, &[OK], notifies + 1.0).with_context(|| server.output())?;
    }
    Ok(())
}

#[test]
fn secondary_added_by_a_reload_is_notified() -> anyhow::Result<()> {
    let first = UdpSocket::bind("127.0.0.1:0")?;
    let second = UdpSocket::bind("127.0.0.1:0")?;
    let to = |socket: &UdpSocket| socket.local_addr().map(|at| format!("to {at}\n"));
    let is_notified = |socket: &UdpSocket| {
        socket.set_read_timeout(Some(TEST_TIMEOUT))?;
        socket.recv(&mut [0; 512])
    };
    let (server, _) = serve(ZONE, &format!("transfer {{\n{}}}", to(&first)?))?;
    is_notified(&first).context("no NOTIFY at the start")?;
    let file = server.process.directory().join("Corefile");
    let corefile = fs::read_to_string(&file)?;
    fs::write(&file, corefile.replace(&to(&first)?, &to(&second)?))?;
    server.process.signal(Signal::SIGUSR1)?;
    is_notified(&second).with_context(|| server.output())?;
    Ok(())
}

#[test]
#[ignore = "needs dig, faketime, knot"]
fn tsig_requests_are_verified_and_responses_signed() -> anyhow::Result<()> {
    require(&["dig", "kdig", "faketime"])?;
    let hosts: String = (0..2000).fold(String::new(), |mut text, n| {
        writeln!(text, "host{n} TXT {}", "t".repeat(40)).expect("a string takes all");
        text
    });
    let lines = format!(
        "tsig {{\n secret xfr {SECRET}\n require AXFR\n }}\n transfer {{\n to 127.0.0.1 key xfr\n }}"
    );
    let (server, _) = serve(&hosts, &lines)?;
    let port = server.addr().port().to_string();
    let ask = |command: &[&str], key: &str| -> anyhow::Result<String> {
        let (first, others) = command.split_first().context("a program")?;
        let output = program::command(first)
            .args(others)
            .args(["-p", &port, "@127.0.0.1", "example.org", "axfr"])
            .args(if key.is_empty() {
                vec![]
            } else {
                vec!["-y", key]
            })
            .output()?;
        let errors = String::from_utf8_lossy(&output.stderr).into_owned();
        Ok(String::from_utf8_lossy(&output.stdout).into_owned() + &errors)
    };
    let right = format!("hmac-sha256:xfr:{SECRET}");
    // The first transfer waits until the server has queried the secondary's serial.
    eventually(|| {
        ask(&["dig"], &right)
            .ok()
            .filter(|text| text.contains("XFR size"))
    })
    .context("no transfer")?;
    let other_secret = format!("hmac-sha256:xfr:{}", SECRET.replace('6', "7"));
    let other_name = format!("hmac-sha256:xfs:{SECRET}");
    for (program, key, expected) in [
        (&["dig"][..], &*right, "XFR size: 2004 records (messages"),
        (&["kdig"], &right, "Received"),
        (&["kdig"], &format!("hmac-sha512:xfr:{SECRET}"), "Received"),
        (&["kdig"], &other_secret, "BADSIG"),
        (&["kdig"], &other_name, "BADKEY"),
        (&["faketime", "+10 minutes", "kdig"], &right, "BADTIME"),
        (&["kdig"], "", "REFUSED"),
    ] {
        let text = ask(program, key)?;
        ensure!(
            text.contains(expected),
            "{program:?} {key}: {expected}\n{text}"
        );
        // `dig` verifies each message, `kdig` the first one.
        ensure!(!text.contains("could not be validated"), "{text}");
        let is_refused = expected.starts_with("BAD") || expected == "REFUSED";
        let is_whole = text.contains("host1999.example.org.");
        assert_eq!(is_whole, !is_refused, "{program:?} {key}\n{text}");
    }
    ensure!(!server.output().contains(SECRET), "the log has the secret");
    Ok(())
}

#[test]
#[ignore = "needs dig"]
fn unauthorized_clients_cannot_transfer_a_zone() -> anyhow::Result<()> {
    require(&["dig"])?;
    let (server, metrics) = serve(ZONE, "transfer {\n to 127.0.0.7\n }")?;
    let ask = |arguments: &[&str]| dig(server.addr(), arguments);
    // The first transfer waits until the server has queried the secondary's serial.
    eventually(|| {
        ask(&["-b", "127.0.0.7", "example.org", "axfr"])
            .ok()
            .filter(|text| text.contains("192.0.2.25"))
    })
    .context("no transfer")?;
    for arguments in [
        &["example.org", "axfr"][..],
        &["example.org", "ixfr=0"],
        &["-b", "127.0.0.7", "none.org", "axfr"],
    ] {
        let text = ask(arguments)?;
        ensure!(
            !text.contains("192.0.2") && !text.contains("SOA"),
            "{arguments:?}\n{text}"
        );
    }
    let soa = ask(&["-b", "127.0.0.7", "example.org", "ixfr=0", "+notcp"])?;
    ensure!(soa.contains("SOA") && !soa.contains("192.0.2"), "{soa}");
    let refused = metric_sum(metrics, TRANSFERS, &["result=\"refused\""])?;
    ensure!(refused >= 2.0, "{refused}");
    let response = server.tcp().query("example.org", RecordType::AXFR)?;
    assert_eq!(rcode(&response), ResponseCode::Refused);
    assert!(response.answers.is_empty() && response.authorities.is_empty());
    assert!(response.additionals.is_empty());
    // An unsigned request is also refused when a key is required.
    let lines =
        format!("transfer {{\n to 127.0.0.1 key xfr\n }}\n tsig {{\n secret xfr {SECRET}\n }}");
    let (server, _) = serve(ZONE, &lines)?;
    let key = format!("hmac-sha256:xfr:{SECRET}");
    let signed = dig(server.addr(), &["example.org", "axfr", "-y", &key])?;
    let unsigned = dig(server.addr(), &["example.org", "axfr"])?;
    ensure!(signed.contains("192.0.2.25"), "{signed}");
    ensure!(!unsigned.contains("192.0.2"), "{unsigned}");
    let (server, _) = serve(ZONE, "transfer {\n to *\n }")?;
    let response = server.udp().query("example.org", RecordType::AXFR)?;
    assert_eq!(rcode(&response), ResponseCode::Refused);
    assert!(response.answers.is_empty());
    Ok(())
}

/// Requests an AXFR and counts its records until at least `most` have arrived. Fails if the
/// transfer ends early.
fn count_records(server: &TestServer, most: usize) -> anyhow::Result<usize> {
    let mut connection = server.tcp().timeout(Duration::from_secs(60)).connect()?;
    connection.send(&Query::new("example.org", RecordType::AXFR).encode()?)?;
    let mut count = 0;
    while count < most {
        let message = connection.receive()?.context("the connection was closed")?;
        let answers = message.get(6..8).context("a header")?;
        ensure!(answers != [0, 0], "a message without records");
        count += usize::from(u16::from_be_bytes(answers.try_into()?));
    }
    ensure!(!connection.closes_within(Duration::ZERO)?, "it is closed");
    Ok(count)
}

#[test]
#[ignore = "needs dig"]
fn silent_secondary_does_not_block_transfers() -> anyhow::Result<()> {
    require(&["dig"])?;
    // This secondary never answers the query for its serial.
    let silent = UdpSocket::bind("127.0.0.1:0")?;
    let (server, _) = serve(
        ZONE,
        &format!("transfer {{\n to {}\n }}", silent.local_addr()?),
    )?;
    let output = dig(server.addr(), &["example.org", "AXFR"])?;
    ensure!(output.contains("192.0.2.25"), "{output}");
    Ok(())
}

#[test]
#[ignore = "needs cpu-time"]
fn timing_a_large_zone_is_whole_each_time_under_load() -> anyhow::Result<()> {
    let hosts = (0..40_000).fold(String::new(), |mut text, n| {
        writeln!(text, "host{n} A 192.0.2.1").expect("a string takes all");
        text
    });
    let (server, _) = serve(&hosts, "transfer {\n to *\n }")?;
    // The hosts, the three header records and the closing SOA.
    let all = 40_004;
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let load = scope.spawn(|| {
            let client = server.udp();
            let mut answered = 0;
            while !is_over.load(Ordering::Relaxed) {
                answered += u32::from(client.query("host7.example.org", RecordType::A).is_ok());
            }
            answered
        });
        let worker = || {
            (0..20)
                .map(|_| count_records(&server, all))
                .collect::<anyhow::Result<Vec<usize>>>()
        };
        let workers: Vec<_> = (0..5).map(|_| scope.spawn(worker)).collect();
        let counts = workers
            .into_iter()
            .map(|worker| worker.join().expect("it ends"))
            .collect::<anyhow::Result<Vec<_>>>();
        is_over.store(true, Ordering::Relaxed);
        let answered = load.join().expect("it ends");
        assert_eq!(counts?.concat(), [all; 100]);
        ensure!(answered > 100, "{answered} queries were answered");
        Ok(())
    })
}
