//! Resolution of upstreams that are configured by host name.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use portolan_proto::{Class, Message, Name, Rtype, Section};
use tokio::time::Instant;

use crate::Question;
use crate::sockets::SocketRegistry;
use crate::upstream::error::ExchangeError;
use crate::upstream::exchange::UpstreamEndpoints;
use crate::upstream::udp::UdpOptions;
use crate::upstream::udp::pool::UdpSocketPool;
use crate::upstream::{Upstream, udp};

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

/// Returns the addresses of a host. If `resolver` is set, only its servers are queried. Otherwise
/// the system's resolver comes first, because only it knows `/etc/hosts` and the names of
/// containers, and then the upstreams. The error has the reason of each source.
pub(crate) async fn addresses(
    host: &str,
    servers: impl FnOnce(&Name) -> BootstrapServers,
) -> Result<Vec<IpAddr>, String> {
    let name: Name = host.parse().map_err(|error| format!("{error}"))?;
    let BootstrapServers {
        resolver,
        upstreams,
    } = servers(&name);
    let mut reasons = Vec::new();
    for &server in &resolver {
        match query_server(server, &name).await {
            Ok(found) => return Ok(found),
            Err(reason) => reasons.push(reason),
        }
    }
    if !resolver.is_empty() {
        return Err(reasons.join("; "));
    }
    match tokio::time::timeout(2 * TIMEOUT, tokio::net::lookup_host((host, 0))).await {
        Ok(Ok(found)) => return Ok(found.map(|addr| addr.ip()).collect()),
        Ok(Err(error)) => reasons.push(format!("the system's resolver: {error}")),
        Err(_) => reasons.push("the system's resolver: i/o timeout".to_owned()),
    }
    for stanza in &upstreams {
        let mut results: FuturesUnordered<_> =
            stanza.iter().map(|it| query_upstream(it, &name)).collect();
        while let Some(result) = results.next().await {
            match result {
                Ok(found) => return Ok(found),
                Err(reason) => reasons.push(reason),
            }
        }
    }
    Err(reasons.join("; "))
}

async fn query_upstream(upstream: &Upstream, name: &Name) -> Result<Vec<IpAddr>, String> {
    let deadline = Instant::now() + TIMEOUT;
    let [v4, v6] = [Rtype::A, Rtype::AAAA].map(|qtype| Question::new(name, qtype, Class::IN));
    let (v4, v6) = tokio::join!(upstream.query(&v4, deadline), upstream.query(&v6, deadline));
    combine(upstream.target().addr, v4, v6)
}

/// Queries one server for the IPv4 and IPv6 addresses of `name`. Succeeds if either lookup yields
/// an address.
async fn query_server(server: SocketAddr, name: &Name) -> Result<Vec<IpAddr>, String> {
    let deadline = Instant::now() + TIMEOUT;
    let link = UpstreamEndpoints {
        peer: server,
        source: None,
    };
    let question = |qtype| Question::new(name, qtype, Class::IN);
    let (v4, v6) = (question(Rtype::A), question(Rtype::AAAA));
    let options = UdpOptions {
        // Few hosts have more addresses than fit without EDNS, and not every server supports it.
        edns: false,
        exact_case: false,
        new_socket: true,
    };
    let pool = UdpSocketPool::new(link, SocketRegistry::default());
    let (v4, v6) = tokio::join!(
        udp::exchange(&pool, &v4, options, None, deadline),
        udp::exchange(&pool, &v6, options, None, deadline),
    );
    combine(server, v4.map(|it| it.message), v6.map(|it| it.message))
}

/// Returns the addresses in the A and AAAA responses, or the reason why there are none.
fn combine(
    server: SocketAddr,
    v4: Result<Message, ExchangeError>,
    v6: Result<Message, ExchangeError>,
) -> Result<Vec<IpAddr>, String> {
    let found: Vec<IpAddr> = v4.iter().chain(&v6).flat_map(answer_addresses).collect();
    match v4 {
        _ if !found.is_empty() => Ok(found),
        Ok(message) => Err(format!("{server}: no address ({})", message.rcode())),
        Err(error) => Err(format!("{server}: {}", error.cause)),
    }
}

/// Extracts the addresses from a response's answer section.
fn answer_addresses(message: &Message) -> Vec<IpAddr> {
    message
        .records()
        .filter(|record| record.section == Section::Answer)
        .filter_map(|record| match record.rtype {
            Rtype::A => <[u8; 4]>::try_from(record.rdata())
                .ok()
                .map(|octets| Ipv4Addr::from(octets).into()),
            Rtype::AAAA => <[u8; 16]>::try_from(record.rdata())
                .ok()
                .map(|octets| Ipv6Addr::from(octets).into()),
            _ => None,
        })
        .collect()
}
