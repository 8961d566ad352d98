//! Checks that the other members answer DNS on the network, which a firewall can prevent without their
//! knowledge.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;

use portolan_problems::{Problem, ProblemKind};
use portolan_runtime::clock::tick;
use tokio::net::UdpSocket;
use tokio::time::timeout;

use crate::report::{DNS_PORT, MemberFacts};
use crate::reporter::MemberReporter;

pub(crate) const DNS_UNREACHABLE: ProblemKind = ProblemKind::warning("member_dns_unreachable");

/// The time between two probes. They go to the members in turn.
const INTERVAL: Duration = Duration::from_secs(5);

const TIMEOUT: Duration = Duration::from_secs(1);

/// The number of failed probes in a row at which a member is reported.
const MIN_FAILURES: u32 = 3;

/// A header with the opcode STATUS (RFC 1035 §4.1.1). It has no question, so the server rejects it
/// without logging it as a query.
const PROBE: [u8; 12] = [0, 0, 0x10, 0, 0, 0, 0, 0, 0, 0, 0, 0];

/// Probes the members that should answer at their cluster address. Never returns.
pub(crate) async fn run(reporter: Arc<MemberReporter>) {
    let (reports, mut failures) = (&reporter.reports, BTreeMap::<IpAddr, u32>::new());
    for turn in (0..usize::MAX).cycle() {
        tick(INTERVAL).await;
        let members = reports.members();
        let reporting = members.iter().filter(|member| member.is_reporting());
        let servers = Vec::from_iter(
            reporting
                .filter_map(|member| Some((dns_address(&member.report()?.facts)?, &member.name))),
        );
        failures.retain(|address, _| servers.iter().any(|(known, _)| known == address));
        if let Some(&(address, _)) = turn
            .checked_rem(servers.len())
            .and_then(|index| servers.get(index))
        {
            let count = failures.entry(address).or_default();
            *count = if responds(address).await {
                0
            } else {
                count.saturating_add(1)
            };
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

/// Returns the member's address in the cluster, if it is a server for clients at that address.
fn dns_address(facts: &MemberFacts) -> Option<IpAddr> {
    let address = facts
        .address
        .filter(|_| facts.is_resolver && facts.is_address_local)?;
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
