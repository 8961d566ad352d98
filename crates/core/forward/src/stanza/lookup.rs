//! Resolution of upstreams that are configured by host name.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use portolan_client::{HostAddresses, look_up, look_up_at};
use portolan_proto::{Class, Message, Name, Record, Rtype, Section};
use tokio::time::Instant;

use crate::Question;
use crate::upstream::Upstream;

/// The timeout for looking up an upstream's host name at one server.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The servers that can be queried for a host name, besides the system's resolver.
#[derive(Default)]
pub(crate) struct BootstrapServers {
    /// The servers of the `resolver` property, which are queried in order.
    pub(crate) resolver: Vec<SocketAddr>,
    /// The upstreams of each `forward` directive that matches the host name. Those of one directive
    /// are queried together.
    pub(crate) upstreams: Vec<Vec<Arc<Upstream>>>,
}

/// Returns the addresses of a host, with `port`. If `resolver` is set, only its servers are
/// queried. Otherwise the system's resolver comes first, because only it knows `/etc/hosts` and the
/// names of containers, and then the upstreams. The error has the reason of each source.
pub(crate) async fn addresses(
    host: &str,
    port: u16,
    servers: impl FnOnce(&Name) -> BootstrapServers,
) -> Result<HostAddresses, String> {
    let name: Name = host.parse().map_err(|error| format!("{error}"))?;
    let BootstrapServers {
        resolver,
        upstreams,
    } = servers(&name);
    let mut reasons = Vec::new();
    for &server in &resolver {
        match look_up_at(server, host, port, TIMEOUT).await {
            Ok(found) => return Ok(found),
            Err(error) => reasons.push(error.to_string()),
        }
    }
    if !resolver.is_empty() {
        return Err(reasons.join("; "));
    }
    match tokio::time::timeout(2 * TIMEOUT, look_up(host, port)).await {
        Ok(Ok(found)) => return Ok(found),
        Ok(Err(error)) => reasons.push(format!("the system's resolver: {error}")),
        Err(_) => reasons.push("the system's resolver: i/o timeout".to_owned()),
    }
    match through_upstreams(&name, port, &upstreams).await {
        Ok(found) => Ok(found),
        Err(more) => Err([reasons, more].concat().join("; ")),
    }
}

/// Looks up a host only at `upstreams`, which are those of [`BootstrapServers`]. The error has the reason of each.
pub(super) async fn through_upstreams(
    name: &Name,
    port: u16,
    upstreams: &[Vec<Arc<Upstream>>],
) -> Result<HostAddresses, Vec<String>> {
    let mut reasons = Vec::new();
    for stanza in upstreams {
        let mut results: FuturesUnordered<_> = stanza
            .iter()
            .map(|it| query_upstream(it, name, port))
            .collect();
        while let Some(result) = results.next().await {
            match result {
                Ok(found) => return Ok(found),
                Err(reason) => reasons.push(reason),
            }
        }
    }
    Err(reasons)
}

/// Queries an upstream over its own transport for the IPv4 and IPv6 addresses of `name`. Succeeds
/// if either query yields an address.
async fn query_upstream(
    upstream: &Upstream,
    name: &Name,
    port: u16,
) -> Result<HostAddresses, String> {
    let deadline = Instant::now() + TIMEOUT;
    let [v4, v6] = [Rtype::A, Rtype::AAAA].map(|qtype| Question::new(name, qtype, Class::IN));
    let (v4, v6) = tokio::join!(upstream.query(&v4, deadline), upstream.query(&v6, deadline));
    let answers = || {
        v4.iter()
            .chain(&v6)
            .flat_map(Message::records)
            .filter(|record| record.section == Section::Answer)
    };
    let addresses = answers()
        .filter_map(|record| address(&record))
        // Filters block a name with this address, and a connection to it would reach this host.
        .filter(|address| !address.to_canonical().is_unspecified())
        .map(|address| (address, port).into());
    let found = HostAddresses {
        addresses: addresses.collect(),
        ttl: answers().map(|it| Duration::from_secs(it.ttl.into())).min(),
    };
    let server = upstream.target().addr;
    if !found.addresses.is_empty() {
        return Ok(found);
    }
    if answers().any(|record| address(&record).is_some()) {
        return Err(format!("{server}: the name is blocked"));
    }
    match v4 {
        Ok(message) => Err(format!("{server}: no address ({})", message.rcode())),
        Err(error) => Err(format!("{server}: {}", error.cause)),
    }
}

/// Returns the address in an A or AAAA record.
pub(crate) fn address(record: &Record<'_>) -> Option<IpAddr> {
    match record.rtype {
        Rtype::A => Some(<[u8; 4]>::try_from(record.rdata()).ok()?.into()),
        Rtype::AAAA => Some(<[u8; 16]>::try_from(record.rdata()).ok()?.into()),
        _ => None,
    }
}
