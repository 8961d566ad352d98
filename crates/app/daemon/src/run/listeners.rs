//! The log lines that say where DNS and the console are listening.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use portolan_corefile::key::ServerBlockScheme;
use portolan_server::{ListenAddr, Server};
use portolan_telemetry::admin::{AdminServer, EndpointKind};

/// The listeners that have been logged, so that a reload logs only those that it opens.
#[derive(Debug, Default)]
pub(super) struct LoggedListeners {
    dns: BTreeSet<ListenAddr>,
    console: BTreeSet<SocketAddr>,
}

impl LoggedListeners {
    /// Logs each listener that has been opened since the last call.
    pub(super) fn update(&mut self, server: &Server, admin: &AdminServer) {
        let dns: BTreeSet<_> = server.listeners().into_iter().collect();
        for listener in dns.difference(&self.dns) {
            let protocol = match listener.scheme {
                ServerBlockScheme::Dns => "UDP and TCP",
                ServerBlockScheme::Https => "HTTPS",
                ServerBlockScheme::Tls => "TLS",
                ServerBlockScheme::Quic => "QUIC",
            };
            let port = listener.port;
            let inherited = server.inherited_addresses(port);
            let is_specific = |bound: &SocketAddr| !bound.ip().is_unspecified();
            match listener.ip.filter(|ip| !ip.is_unspecified()) {
                Some(_) => tracing::info!("DNS is listening on {listener} ({protocol})"),
                // A listener that has inherited sockets opens none for the other addresses.
                None if !inherited.is_empty() && inherited.iter().all(is_specific) => {
                    for bound in inherited {
                        tracing::info!("DNS is listening on {bound} ({protocol})");
                    }
                }
                None => {
                    tracing::info!("DNS is listening on port {port} of all addresses ({protocol})");
                }
            }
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
