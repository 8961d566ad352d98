//! The addresses and network namespace of a test node.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use crate::netns::NetworkNamespace;

/// The addresses of a test node and the network namespace that it runs in.
#[derive(Clone, Debug)]
pub struct NodeHost {
    /// The address at which other nodes reach this one.
    pub ip: Ipv4Addr,
    /// The address of the DNS listener.
    pub dns: SocketAddr,
    /// The address of the admin endpoints.
    pub admin: SocketAddr,
    /// The node's network namespace, or `None` for that of the test.
    pub namespace: Option<Arc<NetworkNamespace>>,
}

impl NodeHost {
    /// Assigns node `number` of a cluster its own loopback address, with fixed ports outside the
    /// ephemeral range.
    pub fn on_loopback(cluster: u32, number: usize) -> Self {
        let [_, _, high, low] = cluster.to_be_bytes();
        let last = u8::try_from(number + 1).unwrap_or(u8::MAX);
        let ip = Ipv4Addr::new(127, 64 + high % 128, low, last);
        Self {
            ip,
            dns: SocketAddr::from((ip, 5300)),
            admin: SocketAddr::from((ip, 8080)),
            namespace: None,
        }
    }

    /// Describes a node that has its own network namespace.
    pub fn on_host(namespace: Arc<NetworkNamespace>, ip: Ipv4Addr) -> Self {
        Self {
            ip,
            dns: SocketAddr::from((Ipv4Addr::LOCALHOST, 53)),
            admin: SocketAddr::from((Ipv4Addr::LOCALHOST, 8080)),
            namespace: Some(namespace),
        }
    }

    /// Runs `work` in the node's network namespace.
    ///
    /// # Errors
    ///
    /// Fails if `work` fails or the namespace cannot be entered.
    pub fn enter<T: Send>(
        &self,
        work: impl FnOnce() -> anyhow::Result<T> + Send,
    ) -> anyhow::Result<T> {
        match &self.namespace {
            Some(namespace) => namespace.enter(work),
            None => work(),
        }
    }
}

/// Returns an ID for a loopback cluster that is unlikely to collide with those of concurrent tests.
pub(super) fn next_cluster() -> u32 {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let number = NEXT.fetch_add(1, Ordering::Relaxed);
    std::process::id()
        .wrapping_mul(31)
        .wrapping_add(number.wrapping_mul(7_919))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_and_clusters_have_addresses_of_their_own() {
        let clusters = [next_cluster(), next_cluster(), u32::MAX];
        let mut seen = std::collections::BTreeSet::new();
        for cluster in clusters {
            for number in 0..40 {
                let host = NodeHost::on_loopback(cluster, number);
                assert!(host.ip.is_loopback() && host.ip.octets()[1] >= 64);
                assert!(seen.insert(host.ip), "{host:?}");
            }
        }
    }
}
