//! Tests with delayed, reordered and corrupted packets between the server and its upstreams. Every
//! name has its own address, so an answer to the wrong query is detected.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::Duration;

use hickory_proto::op::ResponseCode;
use portolan_proto::Rtype;
use portolan_testkit::client::{LoadGenerator, LoadPlan, LoadReport, LoadResponse};
use portolan_testkit::netns::{CapturedPacket, NetworkNamespace, PacketAction, PacketImpairment};
use portolan_testkit::random::SeededRng;
use portolan_testkit::upstream::{ReceivedQuery, ReplyBuilder, UpstreamAction};

use super::faults::{PROMPT, ensure_unaffected, plan, print_report};
use super::upstream::ScriptedUpstream;
use crate::server::TestServer;

/// The length of a load in seconds.
const SECONDS: u32 = 6;

/// The most packets of one query that [`PacketLottery`] hits. The server has more attempts.
const MAX_HITS: usize = 3;

/// The number of packets of a connection that [`PacketLottery`] spares after a hit.
const SPARED_PACKETS: usize = 3;

/// A seeded choice of the packets to drop or damage.
///
/// The order of the packets varies between runs, so a seed alone cannot rule out that all attempts
/// of a query are hit. Such streaks are therefore cut short.
pub(super) struct PacketLottery {
    rng: SeededRng,
    /// The number of datagrams that were hit, by query name.
    hits: HashMap<Vec<u8>, usize>,
    /// The number of packets that are still to be spared, by the ports of their connection.
    spared: HashMap<(u16, u16), usize>,
}

impl PacketLottery {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            rng: SeededRng::new(seed),
            hits: HashMap::new(),
            spared: HashMap::new(),
        }
    }

    /// Returns whether this packet is among the `percent` percent that are hit.
    pub(super) fn hits(&mut self, packet: &CapturedPacket, percent: usize) -> bool {
        let is_drawn = self.rng.chance(percent);
        if packet.is_tcp {
            let ports = (packet.from.min(packet.to), packet.from.max(packet.to));
            let spared = self.spared.entry(ports).or_default();
            let is_hit = is_drawn && *spared == 0;
            *spared = if is_hit {
                SPARED_PACKETS
            } else {
                spared.saturating_sub(1)
            };
            return is_hit;
        }

        let question_start = payload_start(packet) + 12;
        let name: Vec<u8> = packet
            .octets
            .iter()
            .skip(question_start)
            .copied()
            .take_while(|&octet| octet != 0)
            .collect();
        // Health checks all ask for the root, and no client waits for them.
        if name.is_empty() {
            return is_drawn;
        }
        let hits = self.hits.entry(name).or_default();
        *hits += usize::from(is_drawn);
        is_drawn && *hits <= MAX_HITS
    }
}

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
fn run_impaired(
    plan: &LoadPlan,
    settings: &str,
    decide: impl FnMut(&CapturedPacket) -> PacketAction + Send + 'static,
) -> anyhow::Result<LoadReport> {
    let namespace = NetworkNamespace::new()?;
    namespace.run(&["ip", "link", "set", "lo", "up"], "")?;
    namespace.enter(|| {
        let upstreams = [
            ScriptedUpstream::start(respond)?,
            ScriptedUpstream::start(respond)?,
        ];
        let [first, second] = upstreams.each_ref().map(|upstream| upstream.addr());
        let server = TestServer::start(&format!(
            ".:@dns {{\n forward . {first} {second} {{\n{settings} }}\n}}\n"
        ))?;
        let ports = [first.port(), second.port()];
        let impairment = PacketImpairment::start(&namespace, &ports, decide)?;
        let report = LoadGenerator::start(server.addr(), plan, check_own_address)?.wait();
        assert!(impairment.seen() > report.sent, "packets went past");
        assert!(!server.output().contains("panic"), "{}", server.output());
        Ok(report)
    })
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn timing_fault_all_packets_are_delayed() -> anyhow::Result<()> {
    let mut rng = SeededRng::new(1);
    let decide = move |_: &CapturedPacket| {
        PacketAction::Delay(Duration::from_millis(20 + rng.next_u64() % 40))
    };
    let report = run_impaired(&plan(SECONDS), "", decide)?;
    let median = Duration::from_millis(100);
    ensure_unaffected("40 ms late, 20 more or less", &report, median)
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn timing_fault_answers_overtake_each_other() -> anyhow::Result<()> {
    for (what, settings) in [("UDP", ""), ("TCP", "  force_tcp\n")] {
        let mut rng = SeededRng::new(2);
        // Delay every third packet until several others have passed.
        let decide = move |_: &CapturedPacket| match rng.below(3) {
            0 => PacketAction::Delay(Duration::from_millis(60)),
            _ => PacketAction::Pass,
        };
        let report = run_impaired(&plan(SECONDS), settings, decide)?;
        let median = Duration::from_millis(100);
        ensure_unaffected(&format!("out of order, {what}"), &report, median)?;
    }
    Ok(())
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn timing_fault_one_packet_in_twenty_is_damaged() -> anyhow::Result<()> {
    for (what, settings) in [("UDP", ""), ("TCP", "  force_tcp\n")] {
        let mut lottery = PacketLottery::new(3);
        // The kernel detects the damage by the checksum.
        let decide = move |packet: &CapturedPacket| {
            if lottery.hits(packet, 5) {
                PacketAction::Replace(damaged(packet, &mut lottery.rng, usize::MAX))
            } else {
                PacketAction::Pass
            }
        };
        let report = run_impaired(&plan(SECONDS), settings, decide)?;
        ensure_unaffected(&format!("5 % damaged, {what}"), &report, PROMPT)?;
    }
    Ok(())
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn timing_fault_damage_that_the_checksum_misses_causes_no_wrong_answers() -> anyhow::Result<()> {
    let mut lottery = PacketLottery::new(4);
    // One packet in ten gets a different ID or question.
    let decide = move |packet: &CapturedPacket| {
        if packet.is_tcp || !lottery.hits(packet, 10) {
            return PacketAction::Pass;
        }
        PacketAction::Replace(without_checksum(damaged(packet, &mut lottery.rng, 24)))
    };
    let report = run_impaired(&plan(SECONDS), "", decide)?;
    print_report("10 % damaged in id or question", &report);
    report.ensure_all_correct(1)
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn timing_fault_damage_anywhere_breaks_nothing() -> anyhow::Result<()> {
    let mut rng = SeededRng::new(5);
    let decide = move |packet: &CapturedPacket| match rng.below(5) {
        0 if !packet.is_tcp => {
            PacketAction::Replace(without_checksum(damaged(packet, &mut rng, usize::MAX)))
        }
        _ => PacketAction::Pass,
    };
    // The load waits out its timeout for a query whose response is unreadable.
    let plan = LoadPlan {
        timeout: Duration::from_secs(7),
        ..plan(SECONDS)
    };
    let report = run_impaired(&plan, "", decide)?;
    print_report("20 % damaged anywhere", &report);
    // Damage to an address, code or type is undetectable, so some responses may be wrong or
    // unreadable. All others must arrive.
    let spoiled = report.lost.max(report.wrong.len());
    assert!(spoiled < report.sent / 5, "{spoiled}: {:?}", report.wrong);
    Ok(())
}

/// Flips one bit in the first `limit` bytes of a packet's payload. If there is a limit, the DNS
/// header is spared except for the ID.
fn damaged(packet: &CapturedPacket, rng: &mut SeededRng, limit: usize) -> Vec<u8> {
    let mut octets = packet.octets.clone();
    let data = payload_start(packet);
    let length = octets.len().saturating_sub(data).min(limit);
    if length == 0 {
        return octets;
    }

    let limited = limit != usize::MAX;
    let mut at = rng.below(length);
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

/// Returns the offset of the data after the IP header and the UDP or TCP header.
fn payload_start(packet: &CapturedPacket) -> usize {
    let header = usize::from(packet.octets[0] & 0x0f) * 4;
    if packet.is_tcp {
        header + usize::from(packet.octets[header + 12] >> 4) * 4
    } else {
        header + 8
    }
}
