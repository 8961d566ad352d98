//! Checks that the other members answer DNS on the network, which a firewall can prevent without their
//! knowledge.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;

use portolan_problems::{Problem, ProblemKind};
use portolan_runtime::clock::tick;
use tokio::net::UdpSocket;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::report::{DNS_PORT, MemberFacts, MemberReport};
use crate::reporter::MemberReporter;
use crate::store::ReportingMember;

pub(crate) const DNS_UNREACHABLE: ProblemKind = ProblemKind::warning("member_dns_unreachable");

/// The number of members that are probed in every round: those that follow this one in the order of IDs.
const WATCHED_MEMBERS: usize = 4;

/// The time between two rounds of probes.
const INTERVAL: Duration = Duration::from_secs(5);

const TIMEOUT: Duration = Duration::from_secs(1);

/// The number of failed probes in a row at which a member is reported. For one that is not watched, one
/// is enough to confirm the report of another member.
const MIN_FAILURES: u32 = 3;

/// A header with the opcode STATUS (RFC 1035 §4.1.1). It has no question, so the server rejects it
/// without logging it as a query.
const PROBE: [u8; 12] = [0, 0, 0x10, 0, 0, 0, 0, 0, 0, 0, 0, 0];

/// Probes the members that should answer at their cluster address. Never returns.
pub(crate) async fn run(reporter: Arc<MemberReporter>) {
    let reports = &reporter.reports;
    let mut failures: BTreeMap<IpAddr, u32> = BTreeMap::new();
    for turn in (0..usize::MAX).cycle() {
        tick(INTERVAL).await;
        let own = reporter
            .requests
            .local_member()
            .map(|member| member.id)
            .unwrap_or_default();
        let mut earlier = reports.members.lock().clone();
        let members: Vec<_> = earlier
            .split_off(&own)
            .into_values()
            .chain(earlier.into_values())
            .collect();
        let reporting = members.iter().filter(|member| member.is_reporting());
        let servers: Vec<_> = reporting
            .clone()
            .filter_map(|member| Some((dns_address(&member.report()?.facts)?, &member.name)))
            .collect();
        failures.retain(|address, _| servers.iter().any(|(known, _)| known == address));
        let mut probes = JoinSet::new();
        for (index, &(address, name)) in servers.iter().enumerate() {
            let is_reported = reporting
                .clone()
                .filter_map(ReportingMember::report)
                .any(|report| report.cannot_query(name));
            let is_watched = index < WATCHED_MEMBERS;
            let is_suspect = is_reported || failures.contains_key(&address);
            if is_suspect || is_watched || index == turn % servers.len() {
                let weight = if is_reported && !is_watched {
                    MIN_FAILURES
                } else {
                    1
                };
                probes.spawn(async move { (address, weight, responds(address).await) });
            }
        }
        for (address, weight, has_responded) in probes.join_all().await {
            let count = failures
                .remove(&address)
                .unwrap_or(0)
                .saturating_add(weight);
            failures.extend((!has_responded).then_some((address, count)));
        }
        let silent = servers.iter().filter(|(address, _)| {
            failures
                .get(address)
                .is_some_and(|count| *count >= MIN_FAILURES)
        });
        reports.differences.replace(
            DNS_UNREACHABLE,
            silent.map(|(address, name)| problem(name, *address, &reporter.view.host())),
        );
    }
}

impl MemberReport {
    /// Returns whether the sender gets no DNS responses from the member `name`.
    pub(crate) fn cannot_query(&self, name: &str) -> bool {
        self.problems
            .iter()
            .map(|problem| &problem.item)
            .any(|problem| problem.code == DNS_UNREACHABLE.code && problem.subject == name)
    }
}

/// Returns the member's address in the cluster, if it is a server for clients at that address.
fn dns_address(facts: &MemberFacts) -> Option<IpAddr> {
    if !facts.is_resolver || !facts.is_address_local {
        return None;
    }
    let address = facts.address?;
    let covers =
        |ip: IpAddr| ip == address || ip.is_unspecified() && ip.is_ipv4() == address.is_ipv4();
    facts
        .listeners
        .iter()
        .any(|ip| ip.is_none_or(covers))
        .then_some(address)
}

async fn responds(address: IpAddr) -> bool {
    let local: IpAddr = if address.is_ipv4() {
        Ipv4Addr::UNSPECIFIED.into()
    } else {
        Ipv6Addr::UNSPECIFIED.into()
    };
    let exchange = async {
        let socket = UdpSocket::bind((local, 0)).await?;
        socket.connect((address, DNS_PORT)).await?;
        socket.send(&PROBE).await?;
        socket.recv(&mut [0; PROBE.len()]).await
    };
    matches!(timeout(TIMEOUT, exchange).await, Ok(Ok(_)))
}

fn problem(name: &str, address: IpAddr, host: &str) -> Problem {
    Problem::new(
        DNS_UNREACHABLE,
        name,
        format!("{name} does not answer DNS on the network."),
    )
    .with_detail(format!(
        "It runs, but {host} gets no response from port {DNS_PORT} of {address}."
    ))
    .with_remedy(format!(
        "Open port {DNS_PORT} for UDP and TCP in the firewall of {name}, also for {host}."
    ))
}
