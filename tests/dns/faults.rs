//! Tests that no query is lost when real upstreams fail under a load of 50 queries/s.
//!
//! Each test prints its measurements: `just test timing_fault --no-capture`. A stall of the
//! machine can delay any single query, so only medians are bounded here. The tests of
//! `portolan-forward` bound the slowest query, in simulated time.

use std::time::Duration;

use anyhow::ensure;
use hickory_proto::op::ResponseCode;
use portolan_testkit::client::{LoadGenerator, LoadPlan, LoadReport, LoadResponse};
use portolan_testkit::netns::{CapturedPacket, NetworkNamespace, PacketAction, PacketImpairment};
use portolan_testkit::process::Signal;
use portolan_testkit::tls::CertificateValidity;
use portolan_testkit::wait::{eventually, median_limit, pause};

use super::encrypted::{NAME, TestCa};
use super::impairment::PacketLottery;
use super::knot::Knot;
use super::unbound::{Unbound, corefile};
use crate::server::TestServer;

/// The query rate, in queries per second.
const RATE: u32 = 50;

/// The length of a load in seconds. A stall affects less than half of its queries.
const SECONDS: u32 = 6;

/// The median latency that a local name or a healthy upstream on this host stays below.
pub(super) const PROMPT: Duration = Duration::from_millis(10);

#[test]
#[ignore = "needs knot"]
fn timing_fault_one_upstream_is_frozen() -> anyhow::Result<()> {
    let (server, knots) = set_up()?;
    let local = start_local_load(&server)?;
    let report = under_load(&server, || knots[0].signal(Signal::SIGSTOP))?;
    ensure_unaffected("one of two frozen", &report, PROMPT)?;
    ensure_unaffected("local names meanwhile", &local.wait(), PROMPT)
}

#[test]
#[ignore = "needs knot"]
fn timing_fault_one_upstream_is_killed() -> anyhow::Result<()> {
    let (server, knots) = set_up()?;
    let local = start_local_load(&server)?;
    let report = under_load(&server, || knots[0].signal(Signal::SIGKILL))?;
    ensure_unaffected("one of two killed", &report, PROMPT)?;
    ensure_unaffected("local names meanwhile", &local.wait(), PROMPT)
}

#[test]
#[ignore = "needs knot"]
fn timing_fault_upstreams_fail_in_turn() -> anyhow::Result<()> {
    let (server, [first, second]) = set_up()?;
    let load = start_load(&server, &plan(8))?;
    await_sent(&load, RATE)?;
    first.signal(Signal::SIGSTOP)?;
    await_sent(&load, 3 * RATE)?;
    // The healthy upstream freezes just as the other one recovers.
    first.signal(Signal::SIGCONT)?;
    second.signal(Signal::SIGSTOP)?;
    await_sent(&load, 5 * RATE)?;
    second.signal(Signal::SIGCONT)?;
    await_sent(&load, 6 * RATE)?;
    first.signal(Signal::SIGKILL)?;
    ensure_unaffected("frozen, the other frozen, killed", &load.wait(), PROMPT)
}

#[test]
#[ignore = "needs knot"]
fn timing_fault_all_upstreams_are_frozen_and_thaw() -> anyhow::Result<()> {
    let (server, knots) = set_up()?;
    let local = start_local_load(&server)?;
    let foreign = LoadGenerator::start(server.addr(), &plan(7), |_, _| Ok(()))?;
    await_sent(&foreign, RATE)?;
    for knot in &knots {
        knot.signal(Signal::SIGSTOP)?;
    }
    pause(Duration::from_secs(4));
    for knot in &knots {
        knot.signal(Signal::SIGCONT)?;
    }
    pause(Duration::from_secs(1));
    let after = LoadPlan::new("after.wild.ilude.com", RATE, Duration::from_secs(1));
    start_load(&server, &after)?.wait().ensure_all_correct(1)?;
    let foreign = foreign.wait();
    print_report("all frozen for 4 s", &foreign);
    assert_eq!(foreign.lost, 0, "an error is an answer too");
    ensure_unaffected("local names meanwhile", &local.wait(), PROMPT)
}

#[test]
#[ignore = "needs namespaces, ip, iptables, knot"]
fn timing_fault_heavy_packet_loss() -> anyhow::Result<()> {
    let namespace = NetworkNamespace::new()?;
    namespace.run(&["ip", "link", "set", "lo", "up"], "")?;
    namespace.enter(|| {
        let (server, knots) = set_up()?;
        let mut lottery = PacketLottery::new(6);
        // 15% each way is 28% per round trip.
        let decide = move |packet: &CapturedPacket| {
            if lottery.hits(packet, 15) {
                PacketAction::Drop
            } else {
                PacketAction::Pass
            }
        };
        let ports = knots.each_ref().map(|knot| knot.addr().port());
        let impairment = PacketImpairment::start(&namespace, &ports, decide)?;
        let local = start_local_load(&server)?;
        let report = start_load(&server, &plan(SECONDS))?.wait();
        assert!(impairment.seen() > report.sent, "packets went past");
        ensure_unaffected("28 % lost", &report, PROMPT)?;
        ensure_unaffected("local names meanwhile", &local.wait(), PROMPT)
    })
}

#[test]
#[ignore = "needs knot, unbound"]
fn timing_fault_one_upstream_over_tls_is_frozen() -> anyhow::Result<()> {
    let trust = TestCa::new()?;
    let knot = Knot::start()?;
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
        let report = under_load(&server, || unbounds[0].signal(Signal::SIGSTOP))?;
        unbounds[0].signal(Signal::SIGCONT)?;
        let what = format!("one of two frozen, {}", upstreams[0]);
        ensure_unaffected(&what, &report, Duration::from_millis(50))?;
    }
    Ok(())
}

/// Starts a server with one local name and two Knot upstreams.
fn set_up() -> anyhow::Result<(TestServer, [Knot; 2])> {
    let knots = [Knot::start()?, Knot::start()?];
    let corefile = format!(
        ".:@dns {{\n hosts {{\n  192.0.2.7 local.test\n  fallthrough\n }}\n forward . {} {}\n}}\n",
        knots[0].addr(),
        knots[1].addr()
    );
    Ok((TestServer::start(&corefile)?, knots))
}

/// Starts querying a local name in the background.
fn start_local_load(server: &TestServer) -> anyhow::Result<LoadGenerator> {
    let plan = LoadPlan::new("local.test", RATE, Duration::from_secs(SECONDS.into()));
    start_load(server, &plan)
}

/// Starts a load that expects one address in each response.
pub(super) fn start_load(server: &TestServer, plan: &LoadPlan) -> anyhow::Result<LoadGenerator> {
    LoadGenerator::start(server.addr(), plan, |_, answer| expect_one_address(answer))
}

/// Returns a load plan that queries distinct names for `seconds`.
pub(super) fn plan(seconds: u32) -> LoadPlan {
    LoadPlan {
        names: (0..RATE * seconds)
            .map(|n| format!("n{n}.wild.ilude.com"))
            .collect(),
        ..LoadPlan::new("", RATE, Duration::from_secs(seconds.into()))
    }
}

/// Runs a load and injects `fault` after its first second.
fn under_load(
    server: &TestServer,
    fault: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<LoadReport> {
    let load = start_load(server, &plan(SECONDS))?;
    await_sent(&load, RATE)?;
    fault()?;
    Ok(load.wait())
}

/// Waits until a load has sent `count` queries.
fn await_sent(load: &LoadGenerator, count: u32) -> anyhow::Result<()> {
    let count = usize::try_from(count)?;
    ensure!(eventually(|| load.sent() >= count), "the load stands still");
    Ok(())
}

/// Prints a report, and checks that every query was answered correctly and that the median latency
/// is at most `median`. A busy machine may add 200 ms.
pub(super) fn ensure_unaffected(
    what: &str,
    report: &LoadReport,
    median: Duration,
) -> anyhow::Result<()> {
    print_report(what, report);
    report.ensure_all_correct(1)?;
    let limit = median_limit(median).min(median + Duration::from_millis(200));
    ensure!(
        report.p50 <= limit,
        "{what}: the median is {:?}",
        report.p50
    );
    Ok(())
}

/// Checks that the answer is NOERROR with exactly one address.
fn expect_one_address(answer: &LoadResponse) -> Result<(), String> {
    if answer.rcode == ResponseCode::NoError && answer.addresses.len() == 1 {
        Ok(())
    } else {
        Err(format!("{answer:?}"))
    }
}

/// Prints the loss and latency statistics of a load.
pub(super) fn print_report(what: &str, report: &LoadReport) {
    let over = |milliseconds: u128| {
        report
            .samples
            .iter()
            .filter_map(|sample| sample.answer.as_ref())
            .filter(|answer| answer.latency.as_millis() > milliseconds)
            .count()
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
