//! Works out which addresses are left to the sites that are not bound.
//!
//! A socket at one address gets all connections to that address and port. So Caddy and nginx serve only the sites
//! that are bound to it there, and not those that listen at all addresses.

use std::borrow::Cow;
use std::collections::HashSet;
use std::net::IpAddr;

use crate::facts::{Listener, ProxyHost, ProxyNetwork};

/// The addresses of this host, each with a port, to which some site of one proxy is bound.
#[derive(Debug, Default)]
pub struct BoundSockets(HashSet<(IpAddr, u16)>);

impl BoundSockets {
    /// Adds the sockets of one site, whatever it does.
    pub fn add(&mut self, listeners: &[Listener], network: &ProxyNetwork, host: &ProxyHost<'_>) {
        if !matches!(network, ProxyNetwork::Host | ProxyNetwork::Unknown) {
            return;
        }
        let sockets = listeners
            .iter()
            .filter(|listener| host.own.contains(&listener.address))
            .filter_map(|listener| Some((listener.address, listener.port?)));
        self.0.extend(sockets);
    }

    /// Returns the listeners of a site, in which each that has lost one of the usual addresses is replaced by those
    /// at the addresses that it still has.
    pub fn narrow<'l>(
        &self,
        listeners: &'l [Listener],
        host: &ProxyHost<'_>,
    ) -> Cow<'l, [Listener]> {
        if self.0.is_empty() {
            return Cow::Borrowed(listeners);
        }
        listeners
            .iter()
            .flat_map(|listener| {
                self.remaining_addresses(*listener, host)
                    .unwrap_or_else(|| vec![listener.address])
                    .into_iter()
                    .map(|address| Listener {
                        address,
                        ..*listener
                    })
            })
            .collect()
    }

    /// Returns the addresses that a listener still has, unless it has lost none, or all of its family.
    fn remaining_addresses(&self, listener: Listener, host: &ProxyHost<'_>) -> Option<Vec<IpAddr>> {
        let port = listener.port?;
        let is_free = |address: &IpAddr| !self.0.contains(&(*address, port));
        if !listener.address.is_unspecified() || host.usual.iter().all(is_free) {
            return None;
        }
        let has_family = |address: &IpAddr| address.is_ipv4() == listener.address.is_ipv4();
        let mut addresses = host.usual.to_vec();
        addresses.retain(|address| {
            is_free(address) && (listener.address.is_ipv4() || address.is_ipv6())
        });
        if !addresses.iter().any(has_family) {
            let others = host
                .own
                .iter()
                .filter(|address| has_family(address) && is_free(address));
            addresses.extend(others);
        }
        addresses.iter().any(has_family).then_some(addresses)
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use super::*;
    use crate::facts::AddressPolicy;

    const LAN: &str = "192.168.1.10";
    const BOTH: &str = "192.168.1.10 100.64.0.1";

    #[test]
    fn a_site_at_all_addresses_loses_those_to_which_another_is_bound() {
        for (usual, bound, expected) in [
            (BOTH, "100.64.0.1:443", LAN),
            (LAN, "192.168.1.10:443", "100.64.0.1"),
            (LAN, "100.64.0.1:443", "0.0.0.0"),
            (BOTH, "100.64.0.1:8443", "0.0.0.0"),
            (LAN, "192.168.1.10:443 100.64.0.1:443", "0.0.0.0"),
        ] {
            let remaining = narrow(usual, bound, &ProxyNetwork::Host);
            assert_eq!(remaining, expected, "{usual} with {bound}");
        }
    }

    #[test]
    fn a_site_in_a_bridge_network_loses_no_address_of_the_host() {
        let bridge = ProxyNetwork::Bridge(Vec::new());
        assert_eq!(narrow(BOTH, "100.64.0.1:443", &bridge), "0.0.0.0");
    }

    /// Returns the addresses of a site at port 443, beside a site that has the sockets `bound`.
    fn narrow(usual: &str, bound: &str, network: &ProxyNetwork) -> String {
        let addresses = |text: &str| -> Vec<IpAddr> {
            text.split(' ').map(|word| word.parse().unwrap()).collect()
        };
        let host = ProxyHost {
            usual: &addresses(usual),
            own: &addresses(BOTH),
            policy: &AddressPolicy::default(),
        };
        let mut sockets = BoundSockets::default();
        for word in bound.split(' ') {
            let socket: SocketAddr = word.parse().unwrap();
            let listener = Listener {
                address: socket.ip(),
                ..Listener::at_port(socket.port(), true)
            };
            sockets.add(&[listener], network, &host);
        }
        let remaining: Vec<_> = sockets
            .narrow(&[Listener::at_port(443, true)], &host)
            .iter()
            .map(|listener| listener.address.to_string())
            .collect();
        remaining.join(" ")
    }
}
