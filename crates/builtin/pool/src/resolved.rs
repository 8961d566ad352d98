//! Replaces the host names of a pool with their addresses, within the limits.

use std::net::IpAddr;
use std::sync::Arc;

use arc_swap::ArcSwap;
use portolan_targets::{
    AddressTarget, MAX_POOL_TARGETS, PoolDefinition, PoolTarget, TargetAddressSource,
};

use crate::status::HostLookupStatus;

/// A pool with the current addresses in place of its host names. Reading it takes no lock.
pub type SharedPool = Arc<ArcSwap<PoolDefinition>>;

/// A pool whose targets are all addresses.
pub(crate) struct ResolvedPool {
    pub(crate) pool: PoolDefinition,
    /// The host names that have more addresses than the pool uses.
    pub(crate) truncated: Vec<Arc<str>>,
}

/// Replaces each host name target of `pool` with its addresses, which inherit its failover tier,
/// weight and `off` flag.
pub(crate) fn resolve(pool: &PoolDefinition, hosts: &[HostLookupStatus]) -> ResolvedPool {
    let fixed = |address| TargetAddressSource::Address(AddressTarget::Fixed(address));
    // Docker hands the address of a stopped container to the next one that starts.
    let is_reassigned = |address: &IpAddr| {
        hosts
            .iter()
            .filter(|host| host.error.is_none())
            .any(|host| host.addresses.contains(address))
    };
    // Each target keeps one slot, so that a large first tier cannot displace the backups.
    let mut spare = usize::from(MAX_POOL_TARGETS).saturating_sub(pool.targets.len());
    let mut targets = Vec::new();
    let mut truncated = Vec::new();
    for target in &pool.targets {
        let name = target.source.host();
        let Some(host) = hosts.iter().find(|it| Some(&it.name) == name) else {
            targets.push(target.clone());
            continue;
        };
        let mut addresses = host.addresses.clone();
        addresses.retain(|it| host.error.is_none() || !is_reassigned(it));
        if host.is_truncated || addresses.len() > spare + 1 {
            truncated.push(Arc::clone(&host.name));
        }
        addresses.truncate(spare + 1);
        spare -= addresses.len().saturating_sub(1);
        targets.extend(addresses.into_iter().map(|address| PoolTarget {
            source: fixed(address),
            ..target.clone()
        }));
    }
    let pool = PoolDefinition {
        targets,
        ..pool.clone()
    };
    ResolvedPool { pool, truncated }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    #[test]
    fn a_pool_has_128_addresses_at_most_and_keeps_its_backups() {
        let hosts: Vec<_> = ["a", "b", "c", "d", "e"]
            .into_iter()
            .zip(0..)
            .map(|(name, n)| host(name, n * 32..n * 32 + 32))
            .collect();
        let pool = tiers(&["a", "b", "c", "d", "e", "198.51.100.1"]);

        let ResolvedPool { pool, truncated } = resolve(&pool, &hosts);
        let tiers = pool.targets.chunk_by(|a, b| a.tier == b.tier);
        assert_eq!(
            tiers.map(<[_]>::len).collect::<Vec<_>>(),
            [32, 32, 32, 30, 1, 1]
        );
        assert_eq!(truncated, ["d", "e"].map(Arc::from));
    }

    #[test]
    fn an_unresolvable_name_gives_up_an_address_that_another_name_has() {
        let stopped = HostLookupStatus {
            error: Some("not found".to_owned()),
            ..host("a", 1..3)
        };
        let resolved = resolve(&tiers(&["a", "b"]), &[stopped, host("b", 2..3)]);
        assert_eq!(resolved.pool, tiers(&["192.0.2.1", "192.0.2.2"]));
    }

    fn host(name: &str, addresses: Range<u8>) -> HostLookupStatus {
        HostLookupStatus {
            name: name.into(),
            addresses: addresses.map(|last| [192, 0, 2, last].into()).collect(),
            ..HostLookupStatus::default()
        }
    }

    /// Creates a pool with one tier for each target.
    fn tiers(targets: &[&str]) -> PoolDefinition {
        let targets = targets.iter().zip(0..).map(|(text, tier)| PoolTarget {
            source: text.parse().unwrap(),
            tier,
            weight: 1,
            is_off: false,
        });
        PoolDefinition {
            targets: targets.collect(),
            ..PoolDefinition::new(Vec::new())
        }
    }
}
