//! Resolves the configured seeds to addresses.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use portolan_client::{HostAddresses, look_up};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use crate::config::SeedAddress;

/// A resolver for the host names of seeds (configured members to join) that remembers the last
/// results. Clones share their state.
#[derive(Clone, Debug, Default)]
pub(crate) struct SeedResolver {
    known: Arc<Mutex<BTreeMap<SeedAddress, SeedResolutionState>>>,
    /// This member's port, unless it is bound to a loopback address. A seed's name that leads to that port
    /// on loopback is this host's own: Debian gives that name the address 127.0.1.1.
    own_port: Option<u16>,
    /// The advertised address, once it has been chosen.
    own_address: Arc<Mutex<Option<SocketAddr>>>,
}

/// The resolution state of one seed.
#[derive(Debug, Default)]
struct SeedResolutionState {
    /// The addresses that were found last.
    addresses: Vec<SocketAddr>,
    /// The error, if the latest lookup failed.
    failure: Option<String>,
    /// The time until which the addresses are used without another lookup.
    fresh_until: Option<Instant>,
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

/// The time after which a lookup is cancelled.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

/// The longest time for which the addresses of a seed are reused. Docker's DNS gives containers a
/// TTL of ten minutes, although their addresses can change at any time.
const MAX_TTL: Duration = Duration::from_secs(10);

/// Maximum number of seeds that are resolved.
pub(crate) const MAX_SEEDS: usize = 64;

/// Maximum number of addresses per seed.
const MAX_ADDRESSES: usize = 256;

impl SeedLookup {
    /// Returns whether the seed leads to `address`, and to another one of the same family.
    pub(crate) fn has_replica_at(&self, address: SocketAddr) -> bool {
        let is_sibling =
            |other: &SocketAddr| *other != address && other.is_ipv4() == address.is_ipv4();
        self.addresses.contains(&address) && self.addresses.iter().any(is_sibling)
    }
}

impl SeedResolver {
    /// Creates the resolver of the member that is bound to `bind`.
    pub(crate) fn new(bind: SocketAddr) -> Self {
        Self {
            own_port: (!bind.ip().is_loopback()).then_some(bind.port()),
            ..Self::default()
        }
    }

    /// Sets the address that this host's own name stands for. Until then, that name has none.
    pub(crate) fn set_own_address(&self, address: SocketAddr) {
        *self.own_address.lock() = Some(address);
    }

    /// Returns the sorted, distinct addresses of all seeds. A seed whose lookup fails keeps its
    /// previous addresses. Waits at most `LOOKUP_TIMEOUT`.
    pub(crate) async fn resolve(&self, seeds: &[SeedAddress]) -> Vec<SocketAddr> {
        let seeds: BTreeSet<&SeedAddress> = seeds.iter().take(MAX_SEEDS).collect();
        self.known.lock().retain(|seed, _| seeds.contains(seed));
        let mut lookups = JoinSet::new();
        for &seed in &seeds {
            let fresh_until = self
                .known
                .lock()
                .entry(seed.clone())
                .or_default()
                .fresh_until;
            if fresh_until.is_none_or(|until| until <= Instant::now()) {
                lookups.spawn(self.clone().look_up(seed.clone()));
            }
        }
        while lookups.join_next().await.is_some() {}
        let known = self.known.lock();
        let addresses: BTreeSet<_> = seeds
            .into_iter()
            .filter_map(|seed| Some(self.addresses_of(seed, known.get(seed)?)))
            .flatten()
            .collect();
        addresses.into_iter().collect()
    }

    /// Returns the latest result for each seed.
    pub(crate) fn lookups(&self) -> Vec<SeedLookup> {
        let lookup = |(seed, known): (&SeedAddress, &SeedResolutionState)| SeedLookup {
            seed: seed.clone(),
            addresses: self.addresses_of(seed, known),
            failure: known.failure.clone(),
        };
        self.known.lock().iter().map(lookup).collect()
    }

    /// Returns the sorted addresses whose routes may choose the advertised address. This host's own name
    /// only stands for that address, so it is left out.
    pub(crate) fn route_targets(&self) -> Vec<SocketAddr> {
        let addresses: BTreeSet<_> = self
            .known
            .lock()
            .iter()
            .filter(|(seed, known)| !self.is_own_name(seed, known))
            .flat_map(|(_, known)| known.addresses.iter().copied())
            .collect();
        addresses.into_iter().collect()
    }

    /// Returns the addresses to which the seeds resolve, if each of them is this host's own name.
    pub(crate) fn loopback_addresses_of_own_names(&self) -> Option<Vec<SocketAddr>> {
        let seeds = self.known.lock();
        let are_all_own = seeds
            .iter()
            .all(|(seed, known)| self.is_own_name(seed, known));
        let addresses = seeds.values().flat_map(|known| &known.addresses);
        are_all_own.then(|| addresses.copied().collect())
    }

    /// Returns the addresses of a seed as the other hosts see them.
    fn addresses_of(&self, seed: &SeedAddress, known: &SeedResolutionState) -> Vec<SocketAddr> {
        if self.is_own_name(seed, known) {
            return self.own_address.lock().iter().copied().collect();
        }
        known.addresses.clone()
    }

    fn is_own_name(&self, seed: &SeedAddress, known: &SeedResolutionState) -> bool {
        let is_own = |address: &SocketAddr| {
            address.ip().is_loopback() && Some(address.port()) == self.own_port
        };
        known.addresses.iter().any(is_own) && !seed.means_loopback()
    }

    /// Resolves a seed and stores the result.
    async fn look_up(self, seed: SeedAddress) {
        let result = timeout(LOOKUP_TIMEOUT, look_up(seed.bare_host(), seed.port)).await;
        let mut known = self.known.lock();
        // The seed may have been removed in the meantime.
        let Some(known) = known.get_mut(&seed) else {
            return;
        };
        match result {
            Ok(Ok(found)) => known.found(&seed, found, Instant::now()),
            Ok(Err(error)) => known.failure = Some(error.to_string()),
            Err(_) => known.failure = Some("timed out".to_owned()),
        }
    }
}

impl SeedResolutionState {
    /// Stores the addresses that a lookup returned.
    fn found(&mut self, seed: &SeedAddress, found: HostAddresses, now: Instant) {
        if self.failure.take().is_some() {
            tracing::info!(
                plugin = "docker-cluster",
                seed = seed.host,
                "cluster seed can be looked up again"
            );
        }
        let addresses: BTreeSet<_> = found.addresses.into_iter().take(MAX_ADDRESSES).collect();
        self.addresses = addresses.into_iter().collect();
        self.fresh_until = found.ttl.map(|ttl| now + ttl.min(MAX_TTL));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A name whose lookup fails without a query.
    const UNRESOLVABLE: &str = "no..name";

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

    #[test]
    fn a_name_that_leads_to_our_port_on_loopback_stands_for_the_advertised_address() {
        let own = "192.0.2.1:7946";
        for (bind, host, found, expected) in [
            ("0.0.0.0:7946", "host1", "127.0.1.1:7946", own),
            ("192.0.2.1:7946", "host1", "127.0.1.1:7946", own),
            ("0.0.0.0:7946", "host1", "127.0.1.1:7947", "127.0.1.1:7947"),
            (
                "0.0.0.0:7946",
                "localhost",
                "127.0.0.1:7946",
                "127.0.0.1:7946",
            ),
            (
                "0.0.0.0:7946",
                "127.0.0.1",
                "127.0.0.1:7946",
                "127.0.0.1:7946",
            ),
            (
                "127.0.0.2:7946",
                "host1",
                "127.0.1.1:7946",
                "127.0.1.1:7946",
            ),
        ] {
            let seeds = SeedResolver::new(bind.parse().unwrap());
            let found: SocketAddr = found.parse().unwrap();
            store(&seeds, &seed(host, found.port()), found, 0);
            assert_eq!(seeds.lookups()[0].addresses.is_empty(), expected == own);
            seeds.set_own_address(own.parse().unwrap());
            assert_eq!(seeds.lookups()[0].addresses, [expected.parse().unwrap()]);
            assert_eq!(seeds.route_targets().is_empty(), expected == own);
        }
    }

    #[tokio::test]
    async fn failed_lookup_keeps_the_previous_addresses() {
        let seeds = SeedResolver::default();
        let gone = seed(UNRESOLVABLE, 7946);
        assert!(seeds.resolve(std::slice::from_ref(&gone)).await.is_empty());
        let failure = seeds.known.lock()[&gone].failure.clone();
        assert!(failure.is_some());

        let address = "192.0.2.7:7946".parse().unwrap();
        store(&seeds, &gone, address, 0);
        assert_eq!(seeds.known.lock()[&gone].failure, None);
        assert_eq!(seeds.resolve(std::slice::from_ref(&gone)).await, [address]);
        assert_eq!(seeds.resolve(&[]).await, []);
        assert!(seeds.known.lock().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn addresses_are_reused_for_their_ttl_up_to_a_limit() {
        let seeds = SeedResolver::default();
        let wanted = [seed(UNRESOLVABLE, 7946)];
        let address = "192.0.2.7:7946".parse().unwrap();
        for (ttl, reused) in [(5, 5), (600, 10)] {
            store(&seeds, &wanted[0], address, ttl);
            for (seconds, is_looked_up) in [(reused - 1, false), (1, true)] {
                tokio::time::advance(Duration::from_secs(seconds)).await;
                assert_eq!(seeds.resolve(&wanted).await, [address]);
                assert_eq!(seeds.lookups()[0].failure.is_some(), is_looked_up);
            }
        }
    }

    /// Stores an address as if a lookup had just returned it.
    fn store(seeds: &SeedResolver, seed: &SeedAddress, address: SocketAddr, ttl: u64) {
        let found = HostAddresses {
            addresses: vec![address],
            ttl: Some(Duration::from_secs(ttl)),
        };
        let mut known = seeds.known.lock();
        let known = known.entry(seed.clone()).or_default();
        known.found(seed, found, Instant::now());
    }

    fn seed(host: &str, port: u16) -> SeedAddress {
        SeedAddress {
            host: host.to_owned(),
            port,
        }
    }
}
