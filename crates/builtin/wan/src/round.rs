//! One round of public address lookups across all configured servers.

use std::io;
use std::net::{IpAddr, SocketAddr};

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use portolan_client::{GetRequest, HostPort, TlsVerification, look_up};
use portolan_proto::is_global;
use portolan_targets::{
    InterfaceAddress, WanDiscoveryProtocol, WanDiscoveryServer, WanDiscoverySettings,
};
use serde_json::Value;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};

use crate::accept::accept;
use crate::family::{WanLookupError, WanLookupResult};
use crate::stun;

/// Maximum size of an HTTP response body in bytes.
const MAX_BODY: usize = 1_024;

/// Queries all servers concurrently over one address family. Servers without an address of that
/// family are omitted.
pub(crate) async fn query_all(
    settings: &WanDiscoverySettings,
    host: &[InterfaceAddress],
    is_v6: bool,
) -> Vec<WanLookupResult> {
    let began = Instant::now();
    let answer = |server: String, seen: io::Result<IpAddr>| {
        let address = match seen {
            Ok(address) if address.is_ipv6() == is_v6 => accept(address, settings, host)
                .map_err(|reason| WanLookupError::Refused { address, reason }),
            Ok(address) => Err(WanLookupError::Refused {
                address,
                reason: "wrong address family",
            }),
            Err(error) => Err(WanLookupError::Failed(error.to_string())),
        };
        WanLookupResult {
            server,
            address,
            took: began.elapsed(),
        }
    };
    let mut pending = FuturesUnordered::new();
    for (index, server) in settings.servers.iter().enumerate() {
        pending.push(async move {
            (
                index,
                server,
                timeout(settings.timeout, query_server(server, is_v6)).await,
            )
        });
    }
    let mut answers = vec![None; settings.servers.len()];
    if let Some(name) = &settings.interface {
        let seen = interface_address(name, host, is_v6).transpose();
        answers.push(seen.map(|seen| answer(format!("interface {name}"), seen)));
    }
    while let Some((index, server, seen)) = pending.next().await {
        let seen = seen.unwrap_or_else(|_| Err(io::Error::other("timed out")));
        answers[index] = seen
            .transpose()
            .map(|seen| answer(display_name(server), seen));
    }
    answers.into_iter().flatten().collect()
}

/// Queries one server for our address. Returns `None` if the server has no address of the family.
async fn query_server(server: &WanDiscoveryServer, is_v6: bool) -> io::Result<Option<IpAddr>> {
    let mut found = look_up(&server.host, server.port)
        .await
        .map_err(io::Error::other)?
        .addresses;
    found.retain(|it| it.is_ipv6() == is_v6);
    // Choose at random, so that one dead address does not make the server fail every round.
    let Some(&address) = found.get(usize::from(rand::random::<u16>()) % found.len().max(1)) else {
        return Ok(None);
    };
    Ok(Some(match server.protocol {
        WanDiscoveryProtocol::Stun => stun::over_udp(address).await?,
        WanDiscoveryProtocol::StunTcp => stun::over_tcp(address).await?,
        WanDiscoveryProtocol::Http | WanDiscoveryProtocol::Https => {
            over_http(server, address).await?
        }
    }))
}

async fn over_http(server: &WanDiscoveryServer, address: SocketAddr) -> io::Result<IpAddr> {
    let get = GetRequest {
        host: &server.host,
        path: &server.path,
        tls: (server.protocol == WanDiscoveryProtocol::Https).then_some(TlsVerification::System),
        max_body: MAX_BODY + 1,
    };
    match get
        .send(TcpStream::connect(address).await?)
        .await
        .map_err(io::Error::other)?
    {
        (200, body) => {
            address_in(&body).ok_or_else(|| io::Error::other("the body is not an address"))
        }
        (status, _) => Err(io::Error::other(format!("status {status}"))),
    }
}

/// Parses a body that is a bare address, JSON with a field `ip`, or text with exactly one line
/// `ip=ADDRESS`. The body is never searched for digits, because an error page may contain any.
fn address_in(body: &[u8]) -> Option<IpAddr> {
    if body.len() > MAX_BODY {
        return None;
    }
    let text = str::from_utf8(body).ok()?;
    if let Ok(json) = serde_json::from_slice::<Value>(body) {
        return json.get("ip")?.as_str()?.parse().ok();
    }
    let mut values = text.lines().filter_map(|line| line.strip_prefix("ip="));
    match (values.next(), values.next()) {
        (value, None) => value.unwrap_or(text).trim().parse().ok(),
        (_, Some(_)) => None,
    }
}

/// Returns a stable address of the interface `name`, preferring a global one, or `None` if it has
/// none of the requested address family.
fn interface_address(
    name: &str,
    host: &[InterfaceAddress],
    is_v6: bool,
) -> io::Result<Option<IpAddr>> {
    let own = host.iter().filter(|it| it.interface == name);
    if own.clone().next().is_none() {
        return Err(io::Error::other(
            "the interface does not exist or has no address",
        ));
    }
    let usable =
        own.filter(|it| it.is_stable)
            .map(|it| it.address)
            .filter(|address| match address {
                IpAddr::V4(_) => !is_v6,
                IpAddr::V6(v6) => is_v6 && !v6.is_unicast_link_local(),
            });
    Ok(usable.min_by_key(|address| (!is_global(*address), *address)))
}

/// Formats a server for display, without the URL's query string, which may contain a token.
fn display_name(server: &WanDiscoveryServer) -> String {
    let scheme = match server.protocol {
        WanDiscoveryProtocol::Stun => "stun ",
        WanDiscoveryProtocol::StunTcp => "stun_tcp ",
        WanDiscoveryProtocol::Http => "http://",
        WanDiscoveryProtocol::Https => "https://",
    };
    let host = HostPort {
        host: server.host.clone(),
        port: server.port,
    };
    format!(
        "{scheme}{host}{}",
        server.path.split('?').next().unwrap_or_default()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_address_is_read_from_the_only_ip_line() {
        for (body, address) in [
            (
                "fl=1f2\nh=198.51.100.1\nip=192.0.2.7\nts=1.5\nuag=\n",
                Some("192.0.2.7"),
            ),
            ("h=a\r\nip=2001:db8::7\r\n", Some("2001:db8::7")),
            ("ip=192.0.2.7", Some("192.0.2.7")),
            ("ip=192.0.2.7\nip=192.0.2.8\n", None),
            ("sip=192.0.2.7\n", None),
            ("<p>ip=192.0.2.7</p>", None),
            ("ip=192.0.2.7 is blocked\n", None),
        ] {
            let address = address.map(|it| it.parse().unwrap());
            assert_eq!(address_in(body.as_bytes()), address, "{body}");
        }
    }
}
