//! Resolves the configured seeds to addresses.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::net::lookup_host;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::config::SeedAddress;

/// A resolver for the host names of seeds (configured members to join) that remembers the last
/// results. Clones share their state.
#[derive(Clone, Debug, Default)]
pub(crate) struct SeedResolver {
    known: Arc<Mutex<BTreeMap<SeedAddress, SeedResolutionState>>>,
}

/// The resolution state of one seed.
#[derive(Debug, Default)]
struct SeedResolutionState {
    /// The addresses that were found last.
    addresses: Vec<SocketAddr>,
    /// The error, if the latest lookup failed.
    failure: Option<String>,
    /// Whether a lookup is in flight. Only one may be, because a hanging lookup blocks a thread.
    busy: bool,
}

/// The result of the latest lookup of a seed.
#[derive(Debug)]
pub(crate) struct SeedLookup {
    pub(crate) seed: SeedAddress,
    /// The addresses that were found last.
    pub(crate) addresses: Vec<SocketAddr>,
    /// The error, if the latest lookup failed.
    pub(crate) failure: Option<String>,
}

/// The time to wait for lookups.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

/// Maximum number of seeds that are resolved.
pub(crate) const MAX_SEEDS: usize = 64;

/// Maximum number of addresses per seed.
const MAX_ADDRESSES: usize = 256;

impl SeedResolver {
    /// Returns the sorted, distinct addresses of all seeds. A seed whose lookup fails keeps its
    /// previous addresses. Waits at most `LOOKUP_TIMEOUT`.
    pub(crate) async fn resolve(&self, seeds: &[SeedAddress]) -> Vec<SocketAddr> {
        let seeds: BTreeSet<&SeedAddress> = seeds.iter().take(MAX_SEEDS).collect();
        self.known().retain(|seed, _| seeds.contains(seed));
        let mut lookups = JoinSet::new();
        for seed in &seeds {
            if let Ok(ip) = address(&seed.host) {
                let found = vec![SocketAddr::new(ip, seed.port)];
                self.known().entry((*seed).clone()).or_default().addresses = found;
            } else if self.begin(seed) {
                lookups.spawn(self.clone().look_up((*seed).clone()));
            }
        }
        let all = async { while lookups.join_next().await.is_some() {} };
        // Lookups that finish later are used by the next call.
        let late = timeout(LOOKUP_TIMEOUT, all).await.is_err();
        lookups.detach_all();
        let mut known = self.known();
        let mut addresses = BTreeSet::new();
        for seed in seeds {
            let known = known.entry(seed.clone()).or_default();
            if late && known.busy {
                known.failure = Some("timed out".to_owned());
            }
            addresses.extend(known.addresses.iter().copied());
        }
        addresses.into_iter().collect()
    }

    /// Returns the latest result for each seed.
    pub(crate) fn lookups(&self) -> Vec<SeedLookup> {
        let lookup = |(seed, known): (&SeedAddress, &SeedResolutionState)| SeedLookup {
            seed: seed.clone(),
            addresses: known.addresses.clone(),
            failure: known.failure.clone(),
        };
        self.known().iter().map(lookup).collect()
    }

    /// Marks a lookup as in flight. Returns `false` if one already is.
    fn begin(&self, seed: &SeedAddress) -> bool {
        let mut known = self.known();
        let known = known.entry(seed.clone()).or_default();
        !std::mem::replace(&mut known.busy, true)
    }

    /// Resolves a seed without a timeout and stores the result.
    async fn look_up(self, seed: SeedAddress) {
        let found = lookup_host((seed.host.as_str(), seed.port)).await;
        let mut known = self.known();
        // The seed may have been removed in the meantime.
        let Some(known) = known.get_mut(&seed) else {
            return;
        };
        known.busy = false;
        match found {
            Ok(found) => {
                let found: BTreeSet<SocketAddr> = found.take(MAX_ADDRESSES).collect();
                known.found(&seed, found.into_iter().collect());
            }
            Err(error) => known.failure = Some(error.to_string()),
        }
    }

    fn known(&self) -> MutexGuard<'_, BTreeMap<SeedAddress, SeedResolutionState>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl SeedResolutionState {
    /// Stores the addresses that a lookup returned.
    fn found(&mut self, seed: &SeedAddress, addresses: Vec<SocketAddr>) {
        if addresses.is_empty() {
            self.failure = Some("no address".to_owned());
            return;
        }
        if self.failure.take().is_some() {
            tracing::info!(
                plugin = "docker-cluster",
                seed = seed.host,
                "cluster seed can be looked up again"
            );
        }
        self.addresses = addresses;
    }
}

/// Parses a host as an IP address, with or without brackets.
fn address(host: &str) -> Result<IpAddr, std::net::AddrParseError> {
    host.trim_start_matches('[').trim_end_matches(']').parse()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn addresses_and_host_names_are_all_resolved() {
        let seeds = SeedResolver::default();
        let wanted = [
            seed("192.0.2.2", 7946),
            seed("192.0.2.2", 7946),
            seed("[2001:db8::1]", 1),
            seed("localhost", 7947),
        ];
        let found = seeds.resolve(&wanted).await;
        assert!(
            found.contains(&"192.0.2.2:7946".parse().unwrap()),
            "{found:?}"
        );
        assert!(
            found.contains(&"[2001:db8::1]:1".parse().unwrap()),
            "{found:?}"
        );
        assert!(
            found.contains(&"127.0.0.1:7947".parse().unwrap()),
            "{found:?}"
        );
        assert!(found.is_sorted());
    }

    #[tokio::test]
    async fn failed_lookup_keeps_the_previous_addresses() {
        let seeds = SeedResolver::default();
        let gone = seed("no-such-name.invalid", 7946);
        assert!(seeds.resolve(std::slice::from_ref(&gone)).await.is_empty());
        let failure = seeds.known()[&gone].failure.clone();
        assert!(failure.is_some());

        let address = "192.0.2.7:7946".parse().unwrap();
        seeds
            .known()
            .get_mut(&gone)
            .unwrap()
            .found(&gone, vec![address]);
        assert_eq!(seeds.known()[&gone].failure, None);
        assert_eq!(seeds.resolve(std::slice::from_ref(&gone)).await, [address]);
        assert_eq!(seeds.resolve(&[]).await, []);
        assert!(seeds.known().is_empty());
    }

    #[tokio::test]
    async fn hanging_lookup_is_not_started_again() {
        let seeds = SeedResolver::default();
        let slow = seed("slow.example.org", 7946);
        assert!(seeds.begin(&slow));
        assert!(!seeds.begin(&slow));
        assert!(seeds.resolve(&[slow]).await.is_empty());
    }

    fn seed(host: &str, port: u16) -> SeedAddress {
        SeedAddress {
            host: host.to_owned(),
            port,
        }
    }
}
