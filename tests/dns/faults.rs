//! Tests of client latency and loss when real upstreams fail under a load of 50 queries/s.
//!
//! Each test prints its measurements: `cargo nextest run timing_fault --no-capture`.

use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::{LoadGenerator, LoadPlan, LoadReport, LoadResponse};
use portolan_testkit::netns::NetworkNamespace;
use portolan_testkit::process::Signal;
use portolan_testkit::program::{require, require_root};
use portolan_testkit::tls::CertificateValidity;
use portolan_testkit::wait::{clock, pause, time_limit};

use super::encrypted::{NAME, TestCa};
use super::knot::Knot;
use super::unbound::{Unbound, corefile};
use super::upstream::ScriptedUpstream;
use crate::server::TestServer;
use crate::support::needs;

/// The query rate, in queries per second.
const RATE: u32 = 50;

/// The probability that a UDP or TCP packet between the server and an upstream is dropped. 15% each
/// way is 28% per round trip.
const LOSS: &str = "0.15";

/// A query load for local names, plus an equal load on an in-process baseline server. Delays that
/// also affect the baseline come from the machine and are tolerated.
struct LocalNameLoad {
    /// The load on the server under test.
    names: LoadGenerator,
    /// The load on the baseline server.
    baseline: LoadGenerator,
    _baseline_server: ScriptedUpstream,
}

#[test]
fn timing_fault_one_upstream_is_frozen() -> anyhow::Result<()> {
    let Some((server, knots)) = set_up()? else {
        return Ok(());
    };
    let local = start_local_load(&server, 10)?;
    let (report, at) = under_load(&server, 10, || knots[0].signal(Signal::SIGSTOP))?;
    knots[0].signal(Signal::SIGCONT)?;
    print_report("one of two frozen", &report);
    report.ensure_all_correct(500)?;
    assert!(slower_than(&report, time_limit(Duration::from_millis(200)), at) <= 5);
    ensure_prompt(&report, Duration::from_millis(400))?;
    let settled = at + Duration::from_millis(500);
    let baseline = ensure_unaffected(local)?;
    let normal = time_limit(Duration::from_millis(50)) + baseline.max;
    assert_eq!(slower_than(&report, normal, settled), 0, "normal again");
    Ok(())
}

#[test]
fn timing_fault_one_upstream_is_killed() -> anyhow::Result<()> {
    let Some((server, knots)) = set_up()? else {
        return Ok(());
    };
    let local = start_local_load(&server, 6)?;
    let (report, _) = under_load(&server, 6, || knots[0].signal(Signal::SIGKILL))?;
    print_report("one of two killed", &report);
    report.ensure_all_correct(300)?;
    let baseline = ensure_unaffected(local)?;
    ensure_prompt(&report, Duration::from_millis(50) + baseline.max)
}

#[test]
fn timing_fault_upstreams_fail_in_turn() -> anyhow::Result<()> {
    let Some((server, [first, second])) = set_up()? else {
        return Ok(());
    };
    let load = LoadGenerator::start(server.addr(), &plan(12), |_, answer| {
        expect_one_address(answer)
    })?;
    let wait = || pause(Duration::from_secs(2));
    wait();
    first.signal(Signal::SIGSTOP)?;
    wait();
    // The healthy upstream freezes just as the other one recovers.
    first.signal(Signal::SIGCONT)?;
    second.signal(Signal::SIGSTOP)?;
    wait();
    second.signal(Signal::SIGCONT)?;
    wait();
    first.signal(Signal::SIGKILL)?;
    let report = load.wait();
    print_report("frozen, the other frozen, killed", &report);
    report.ensure_all_correct(600)?;
    ensure_prompt(&report, Duration::from_millis(400))?;
    Ok(())
}

#[test]
fn timing_fault_all_upstreams_are_frozen_and_thaw() -> anyhow::Result<()> {
    let Some((server, knots)) = set_up()? else {
        return Ok(());
    };
    let local = start_local_load(&server, 10)?;
    let plan = LoadPlan {
        timeout: Duration::from_secs(4),
        ..plan(10)
    };
    let foreign = LoadGenerator::start(server.addr(), &plan, |_, _| Ok(()))?;
    pause(Duration::from_secs(2));
    for knot in &knots {
        knot.signal(Signal::SIGSTOP)?;
    }
    pause(Duration::from_secs(4));
    for knot in &knots {
        knot.signal(Signal::SIGCONT)?;
    }
    let thawed = clock();
    let foreign = foreign.wait();
    print_report("all frozen for 4 s", &foreign);
    assert_eq!(foreign.lost, 0, "an error is an answer too");
    assert!(
        foreign.max <= time_limit(Duration::from_secs(3)),
        "{:?}",
        foreign.max
    );
    let after = foreign.samples.iter().filter(|sample| {
        sample.sent_at > thawed + time_limit(Duration::from_secs(1)).min(Duration::from_secs(3))
    });
    for sample in after {
        let answer = sample.answer.as_ref().expect("none is lost");
        assert_eq!(answer.rcode, ResponseCode::NoError, "a second after");
    }
    ensure_unaffected(local)?;
    Ok(())
}

#[test]
fn timing_fault_heavy_packet_loss() -> anyhow::Result<()> {
    require_root()?;
    require(&["knotd", "iptables-restore"])?;
    let namespace = NetworkNamespace::new()?;
    namespace.run(&["ip", "link", "set", "lo", "up"], "")?;
    let report = namespace.enter(|| {
        let Some((server, knots)) = set_up()? else {
            anyhow::bail!("knotd was there a moment ago");
        };
        let mut rules = String::new();
        for knot in &knots {
            let port = knot.addr().port();
            for (protocol, side) in [
                ("udp", "dport"),
                ("udp", "sport"),
                ("tcp", "dport"),
                ("tcp", "sport"),
            ] {
                rules += &format!(
                    "-A INPUT -p {protocol} --{side} {port} -m statistic --mode random \
                     --probability {LOSS} -j DROP\n"
                );
            }
        }
        namespace.run(&["iptables-restore"], &format!("*filter\n{rules}COMMIT\n"))?;
        let local = start_local_load(&server, 13)?;
        let report = LoadGenerator::start(server.addr(), &plan(13), |_, answer| {
            expect_one_address(answer)
        })?
        .wait();
        print_report("28 % lost", &report);
        ensure_unaffected(local)?;
        Ok(report)
    })?;
    report.ensure_all_correct(650)?;
    assert!(
        report.p99 <= time_limit(Duration::from_millis(350)),
        "{:?}",
        report.p99
    );
    Ok(())
}

#[test]
fn timing_fault_one_upstream_over_tls_is_frozen() -> anyhow::Result<()> {
    require(&["knotd", "unbound"])?;
    let (trust, knot) = (TestCa::new()?, Knot::start()?);
    let identity = trust.identity(NAME, CertificateValidity::Current)?;
    let unbounds = [
        Unbound::start(&identity, knot.addr())?,
        Unbound::start(&identity, knot.addr())?,
    ];
    for upstreams in [
        unbounds
            .each_ref()
            .map(|unbound| unbound.ports().tls_upstream(NAME)),
        unbounds
            .each_ref()
            .map(|unbound| unbound.ports().https_upstream(NAME)),
    ] {
        let server = TestServer::start(&corefile(&upstreams.join(" "), &trust.path()))?;
        let (report, _) = under_load(&server, 8, || unbounds[0].signal(Signal::SIGSTOP))?;
        unbounds[0].signal(Signal::SIGCONT)?;
        print_report(&format!("one of two frozen, {}", upstreams[0]), &report);
        assert_eq!((report.lost, report.wrong.len()), (0, 0));
        assert!(
            report.max <= time_limit(Duration::from_millis(1500)),
            "{:?}",
            report.max
        );
    }
    Ok(())
}

/// Starts a server with one local name and two Knot upstreams. Returns `None` if Knot is not
/// installed.
fn set_up() -> anyhow::Result<Option<(TestServer, [Knot; 2])>> {
    if !needs(&["knotd"]) {
        return Ok(None);
    }
    let knots = [Knot::start()?, Knot::start()?];
    let corefile = format!(
        ".:@dns {{\n hosts {{\n  192.0.2.7 local.test\n  fallthrough\n }}\n forward . {} {}\n}}\n",
        knots[0].addr(),
        knots[1].addr()
    );
    Ok(Some((TestServer::start(&corefile)?, knots)))
}

/// Starts querying a local name in the background for `seconds`.
fn start_local_load(server: &TestServer, seconds: u64) -> anyhow::Result<LocalNameLoad> {
    let plan = LoadPlan::new("local.test", RATE, Duration::from_secs(seconds));
    let baseline_server = ScriptedUpstream::answering(60)?;
    Ok(LocalNameLoad {
        names: LoadGenerator::start(server.addr(), &plan, |_, answer| expect_one_address(answer))?,
        baseline: LoadGenerator::start(baseline_server.addr(), &plan, |_, answer| {
            expect_one_address(answer)
        })?,
        _baseline_server: baseline_server,
    })
}

/// Checks that every local query was answered, with a p99 latency at most 10 ms above the
/// baseline's. Returns the baseline's report.
fn ensure_unaffected(local: LocalNameLoad) -> anyhow::Result<LoadReport> {
    let (report, baseline) = (local.names.wait(), local.baseline.wait());
    print_report("local names meanwhile", &report);
    print_report("the witness", &baseline);
    report.ensure_all_correct(report.sent)?;
    ensure!(
        report.p99 < time_limit(Duration::from_millis(10)) + baseline.p99,
        "local names took {:?}",
        report.p99
    );
    ensure_few_are_slow(&report)?;
    Ok(baseline)
}

/// Checks that no query waited for an upstream's timeout, and that none took more than `promised`.
fn ensure_prompt(report: &LoadReport, promised: Duration) -> anyhow::Result<()> {
    ensure!(report.max <= time_limit(promised), "{:?}", report.max);
    ensure_few_are_slow(report)
}

/// Checks that nine of ten queries were answered within a second. Waiting for a faulty upstream
/// would delay more of them, and a short stall of the machine delays fewer.
fn ensure_few_are_slow(report: &LoadReport) -> anyhow::Result<()> {
    let first = report.samples.first().context("no query was sent")?.sent_at;
    let slow = slower_than(report, Duration::from_secs(1), first);
    ensure!(
        slow * 10 <= report.sent,
        "{slow} of {} queries were slow",
        report.sent
    );
    Ok(())
}

/// Returns a load plan that queries distinct names for `seconds`.
pub(super) fn plan(seconds: u64) -> LoadPlan {
    let count = u64::from(RATE) * seconds;
    LoadPlan {
        names: (0..count).map(|n| format!("n{n}.wild.ilude.com")).collect(),
        qtype: RecordType::A,
        rate: RATE,
        duration: Duration::from_secs(seconds),
        timeout: Duration::from_secs(4),
    }
}

/// Runs a load for `seconds` and injects `fault` after two seconds. Returns the report and the time
/// of the fault.
pub(super) fn under_load(
    server: &TestServer,
    seconds: u64,
    fault: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<(LoadReport, Instant)> {
    let load = LoadGenerator::start(server.addr(), &plan(seconds), |_, answer| {
        expect_one_address(answer)
    })?;
    pause(Duration::from_secs(2));
    let at = clock();
    fault()?;
    Ok((load.wait(), at))
}

/// Checks that the answer is NOERROR with exactly one address.
pub(super) fn expect_one_address(answer: &LoadResponse) -> Result<(), String> {
    if answer.rcode == ResponseCode::NoError && answer.addresses.len() == 1 {
        Ok(())
    } else {
        Err(format!("{answer:?}"))
    }
}

/// Counts the queries sent at or after `from` that were lost or took longer than `bound`.
fn slower_than(report: &LoadReport, bound: Duration, from: Instant) -> usize {
    let is_slow = |answer: &LoadResponse| answer.latency > bound;
    report
        .samples
        .iter()
        .filter(|sample| sample.sent_at >= from)
        .filter(|sample| sample.answer.as_ref().is_none_or(is_slow))
        .count()
}

/// Prints the loss and latency statistics of a load.
#[expect(clippy::print_stderr, reason = "the figures are what the test is for")]
pub(super) fn print_report(what: &str, report: &LoadReport) {
    let over = |milliseconds: u128| {
        let slow = |answer: &LoadResponse| answer.latency.as_millis() > milliseconds;
        let answers = report.samples.iter().filter_map(|s| s.answer.as_ref());
        answers.filter(|answer| slow(answer)).count()
    };
    eprintln!(
        "{what}: sent {} lost {} wrong {} p50 {:?} p99 {:?} max {:?}, over 50/200/400 ms: {}/{}/{}",
        report.sent,
        report.lost,
        report.wrong.len(),
        report.p50,
        report.p99,
        report.max,
        over(50),
        over(200),
        over(400)
    );
}
