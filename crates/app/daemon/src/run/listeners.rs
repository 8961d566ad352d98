//! The log lines that say where DNS and the console are listening.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use portolan_admin::{AdminServer, EndpointKind};
use portolan_corefile::key::ServerBlockScheme;
use portolan_server::{ListenAddr, Server};

/// The listeners that have been logged, so that a reload logs only those that it opens.
#[derive(Debug, Default)]
pub(super) struct LoggedListeners {
    dns: BTreeSet<(String, &'static str)>,
    console: BTreeSet<SocketAddr>,
}

impl LoggedListeners {
    /// Logs each listener that has been opened since the last call.
    pub(super) fn update(&mut self, server: &Server, admin: &AdminServer) {
        let listeners = server.listeners();
        let mut dns = BTreeSet::new();
        for listener in &listeners {
            let inherited = server.inherited_addresses(listener.port);
            for place in describe_places(*listener, &listeners, &inherited) {
                dns.insert((place, protocol_name(listener.scheme)));
            }
        }
        for (place, protocol) in dns.difference(&self.dns) {
            tracing::info!("DNS is listening on {place} ({protocol})");
        }
        let console: BTreeSet<_> = admin.addresses(EndpointKind::Console).into_iter().collect();
        for address in console.difference(&self.console) {
            let port = address.port();
            if address.ip().is_unspecified() {
                tracing::info!(
                    "console is listening on port {port} of all addresses (http://localhost:{port}/)"
                );
            } else {
                tracing::info!("console is listening on {address} (http://{address}/)");
            }
        }
        *self = Self { dns, console };
    }
}

/// Describes where one of `listeners` receives queries. `inherited` are the inherited sockets on its
/// port.
fn describe_places(
    listener: ListenAddr,
    listeners: &[ListenAddr],
    inherited: &BTreeSet<SocketAddr>,
) -> Vec<String> {
    let port = listener.port;
    let port_of_all = |kind| format!("port {port} of all {kind}");
    let has_listener_on = |ip: IpAddr| {
        let ip = Some(ip);
        listeners.contains(&ListenAddr { ip, ..listener })
    };
    match listener.ip {
        Some(ip) if !ip.is_unspecified() => vec![listener.to_string()],
        // A wildcard address covers one family. With the other family's, it covers all addresses.
        Some(_) if !has_listener_on(Ipv6Addr::UNSPECIFIED.into()) => {
            vec![port_of_all("IPv4 addresses")]
        }
        Some(_) if !has_listener_on(Ipv4Addr::UNSPECIFIED.into()) => {
            vec![port_of_all("IPv6 addresses")]
        }
        // A listener that has inherited sockets opens none for the other addresses.
        None if !inherited.is_empty()
            && !inherited.contains(&(Ipv6Addr::UNSPECIFIED, port).into()) =>
        {
            let describe = |bound: &SocketAddr| {
                if bound.ip().is_unspecified() {
                    port_of_all("IPv4 addresses")
                } else {
                    bound.to_string()
                }
            };
            inherited.iter().map(describe).collect()
        }
        _ => vec![port_of_all("addresses")],
    }
}

fn protocol_name(scheme: ServerBlockScheme) -> &'static str {
    match scheme {
        ServerBlockScheme::Dns => "UDP and TCP",
        ServerBlockScheme::Https => "HTTPS",
        ServerBlockScheme::Tls => "TLS",
        ServerBlockScheme::Quic => "QUIC",
    }
}
