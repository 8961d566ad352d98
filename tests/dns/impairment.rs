//! Tests with delayed, reordered and corrupted packets between the server and its upstreams. Every
//! name has its own address, so an answer to the wrong query is detected.

use std::net::IpAddr;
use std::time::Duration;

use hickory_proto::op::ResponseCode;
use portolan_proto::Rtype;
use portolan_testkit::client::{LoadGenerator, LoadPlan, LoadReport, LoadResponse};
use portolan_testkit::netns::{CapturedPacket, NetworkNamespace, PacketAction, PacketImpairment};
use portolan_testkit::upstream::{ReceivedQuery, ReplyBuilder, UpstreamAction};
use portolan_testkit::wait::time_limit;

use super::faults::print_report;
use super::upstream::ScriptedUpstream;
use crate::server::TestServer;
use crate::support::{needs, needs_root, skip};

const QUERY_COUNT: usize = 400;

/// The query rate per second.
const RATE: u32 = 50;

const RUN_DURATION: Duration = Duration::from_secs(8);

/// Returns the address that encodes the number in a name.
fn address(name: &str) -> Option<[u8; 4]> {
    let number: u16 = name.strip_prefix('n')?.split('.').next()?.parse().ok()?;
    let [high, low] = number.to_be_bytes();
    Some([10, 0, high, low])
}

/// Answers a query with the name's own address.
fn respond(query: &ReceivedQuery) -> UpstreamAction {
    match address(&query.qname.to_string()) {
        Some(address) if query.qtype == Rtype::A => ReplyBuilder::to(query).a(address, 60).send(),
        _ => ReplyBuilder::to(query).soa(60, 60).send(),
    }
}

/// Checks that an answer contains the name's own address.
fn check_own_address(name: &str, answer: &LoadResponse) -> Result<(), String> {
    let expected = address(name).map(IpAddr::from);
    if answer.rcode == ResponseCode::NoError && answer.addresses.first().copied() == expected {
        Ok(())
    } else {
        Err(format!("{answer:?}"))
    }
}

/// Runs a query load while `decide` impairs the packets between the server and its two upstreams.
/// Returns `None` if the test must be skipped.
fn run_impaired(
    what: &str,
    settings: &str,
    decide: impl FnMut(&CapturedPacket) -> PacketAction + Send + 'static,
) -> anyhow::Result<Option<LoadReport>> {
    if !needs_root() || !needs(&["ip", "iptables-restore"]) {
        return Ok(None);
    }
    let namespace = NetworkNamespace::new()?;
    namespace.run(&["ip", "link", "set", "lo", "up"], "")?;
    let report = namespace.enter(|| {
        let upstreams = [
            ScriptedUpstream::start(respond)?,
            ScriptedUpstream::start(respond)?,
        ];
        let [first, second] = upstreams.each_ref().map(|upstream| upstream.addr());
        let server = TestServer::start(&format!(
            ".:@dns {{\n forward . {first} {second} {{\n{settings} }}\n}}\n"
        ))?;
        let ports = [first.port(), second.port()];
        let impairment = match PacketImpairment::start(&namespace, &ports, decide) {
            Ok(impairment) => impairment,
            Err(error) => {
                skip(&format!("needs NFQUEUE: {error:#}"));
                return Ok(None);
            }
        };
        let plan = LoadPlan {
            names: (0..QUERY_COUNT).map(|n| format!("n{n}.outside")).collect(),
            timeout: Duration::from_secs(4),
            ..LoadPlan::new("", RATE, RUN_DURATION)
        };
        let report = LoadGenerator::start(server.addr(), &plan, check_own_address)?.wait();
        assert!(impairment.seen() > report.sent, "packets went past");
        assert!(!server.output().contains("panic"), "{}", server.output());
        Ok(Some(report))
    })?;
    if let Some(report) = &report {
        print_report(what, report);
    }
    Ok(report)
}

#[test]
fn timing_fault_all_packets_are_delayed() -> anyhow::Result<()> {
    let mut rng = LcgRng(1);
    let decide =
        move |_: &CapturedPacket| PacketAction::Delay(Duration::from_millis(20 + rng.below(40)));
    let Some(report) = run_impaired("40 ms late, 20 more or less", "", decide)? else {
        return Ok(());
    };
    report.ensure_all_correct(QUERY_COUNT)?;
    assert!(
        report.p99 <= time_limit(Duration::from_millis(500)),
        "{:?}",
        report.p99
    );
    Ok(())
}

#[test]
fn timing_fault_answers_overtake_each_other() -> anyhow::Result<()> {
    for (what, settings) in [("UDP", ""), ("TCP", "  force_tcp\n")] {
        let mut rng = LcgRng(2);
        // Delay every third packet until several others have passed.
        let decide = move |_: &CapturedPacket| match rng.below(3) {
            0 => PacketAction::Delay(Duration::from_millis(60)),
            _ => PacketAction::Pass,
        };
        let Some(report) = run_impaired(&format!("out of order, {what}"), settings, decide)? else {
            return Ok(());
        };
        report.ensure_all_correct(QUERY_COUNT)?;
        assert!(
            report.p99 <= time_limit(Duration::from_secs(1)),
            "{:?}",
            report.p99
        );
    }
    Ok(())
}

#[test]
fn timing_fault_one_packet_in_twenty_is_damaged() -> anyhow::Result<()> {
    for (what, settings) in [("UDP", ""), ("TCP", "  force_tcp\n")] {
        let mut rng = LcgRng(3);
        // The kernel detects the damage by the checksum.
        let decide = move |packet: &CapturedPacket| match rng.below(20) {
            0 => PacketAction::Replace(damaged(packet, &mut rng, usize::MAX)),
            _ => PacketAction::Pass,
        };
        let Some(report) = run_impaired(&format!("5 % damaged, {what}"), settings, decide)? else {
            return Ok(());
        };
        report.ensure_all_correct(QUERY_COUNT)?;
        assert!(
            report.p99 <= time_limit(Duration::from_secs(1)),
            "{:?}",
            report.p99
        );
    }
    Ok(())
}

#[test]
fn timing_fault_damage_that_the_checksum_misses_causes_no_wrong_answers() -> anyhow::Result<()> {
    let mut rng = LcgRng(4);
    // One packet in ten gets a different ID or question.
    let decide = move |packet: &CapturedPacket| match rng.below(10) {
        0 if !packet.is_tcp => {
            PacketAction::Replace(without_checksum(damaged(packet, &mut rng, 24)))
        }
        _ => PacketAction::Pass,
    };
    let Some(report) = run_impaired("10 % damaged in id or question", "", decide)? else {
        return Ok(());
    };
    assert_eq!(report.lost, 0);
    // All attempts of a query may be hit by chance, which results in SERVFAIL. No other wrong
    // answer is allowed.
    let failures = report
        .wrong
        .iter()
        .filter(|wrong| wrong.reason.contains("ServFail"));
    assert_eq!(failures.count(), report.wrong.len(), "{:?}", report.wrong);
    assert!(report.wrong.len() <= 2, "{:?}", report.wrong);
    Ok(())
}

#[test]
fn timing_fault_damage_anywhere_breaks_nothing() -> anyhow::Result<()> {
    let mut rng = LcgRng(5);
    let decide = move |packet: &CapturedPacket| match rng.below(5) {
        0 if !packet.is_tcp => {
            PacketAction::Replace(without_checksum(damaged(packet, &mut rng, usize::MAX)))
        }
        _ => PacketAction::Pass,
    };
    let Some(report) = run_impaired("20 % damaged anywhere", "", decide)? else {
        return Ok(());
    };
    // Damage to an address, code or type is undetectable, so some responses may be wrong or
    // unreadable. All others must arrive.
    let spoiled = report.lost.max(report.wrong.len());
    assert!(spoiled < report.sent / 5, "{spoiled}: {:?}", report.wrong);
    Ok(())
}

/// Flips one bit in the first `limit` bytes of a packet's payload. If there is a limit, the DNS
/// header is spared except for the ID.
fn damaged(packet: &CapturedPacket, rng: &mut LcgRng, limit: usize) -> Vec<u8> {
    let mut octets = packet.octets.clone();
    let header = usize::from(octets[0] & 0x0f) * 4;
    let data = header
        + if packet.is_tcp {
            usize::from(octets[header + 12] >> 4) * 4
        } else {
            8
        };
    let (length, limited) = (
        octets.len().saturating_sub(data).min(limit),
        limit != usize::MAX,
    );
    if length == 0 {
        return octets;
    }
    let mut at = usize::try_from(rng.below(length as u64)).unwrap_or_default();
    if limited && (2..12).contains(&at) {
        // Damage to flags and counts is undetectable, so hit the question instead.
        at = 12.min(length - 1);
    }
    octets[data + at] ^= 1 << rng.below(8);
    octets
}

/// Clears the UDP checksum, which IPv4 allows.
fn without_checksum(mut octets: Vec<u8>) -> Vec<u8> {
    let header = usize::from(octets[0] & 0x0f) * 4;
    octets[header + 6..header + 8].fill(0);
    octets
}

/// A deterministic linear congruential generator.
struct LcgRng(u64);

impl LcgRng {
    /// Returns a number below `bound`.
    fn below(&mut self, bound: u64) -> u64 {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % bound.max(1)
    }
}
