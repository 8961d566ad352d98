//! Periodic lookups of the host names that pools have as targets.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use portolan_client::{HostAddresses, look_up};
use portolan_runtime::Backoff;
use portolan_targets::{MAX_HOST_ADDRESSES, PoolDefinition};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::status::HostLookupStatus;

/// The latest lookup result for each host name that is a target in a server block's pools.
pub(crate) type HostLookups = BTreeMap<Arc<str>, HostLookupStatus>;

/// The maximum number of lookups in progress in the process. Each needs a few sockets.
pub(crate) const MAX_LOOKUPS: usize = 32;

/// The time after which a lookup is cancelled.
const TIMEOUT: Duration = Duration::from_secs(4);

const MIN_INTERVAL: Duration = Duration::from_secs(1);

const MAX_INTERVAL: Duration = Duration::from_mins(1);

/// The delay after a failed host name lookup. It doubles with each further failure, up to the
/// regular lookup interval.
const FIRST_RETRY: Duration = Duration::from_millis(500);

/// Starts a lookup task for each host name target of `pools`. Dropping the returned task set stops
/// them.
pub(crate) fn spawn_lookups(
    pools: &[Arc<PoolDefinition>],
    hosts: &watch::Sender<HostLookups>,
    permits: &Arc<Semaphore>,
) -> JoinSet<()> {
    let mut intervals = BTreeMap::new();
    for pool in pools {
        for name in pool.hosts() {
            let interval = intervals.entry(name).or_insert(MAX_INTERVAL);
            *interval = pool.timing.interval.clamp(MIN_INTERVAL, *interval);
        }
    }
    let mut tasks = JoinSet::new();
    for (name, interval) in intervals {
        let host = Arc::clone(name);
        let permits = Arc::clone(permits);
        let lookup = move || system_lookup(Arc::clone(&host), Arc::clone(&permits));
        tasks.spawn(poll_host(Arc::clone(name), interval, hosts.clone(), lookup));
    }
    tasks
}

/// Queries the system's resolver, because only it knows `/etc/hosts` and the names of containers.
async fn system_lookup(name: Arc<str>, permits: Arc<Semaphore>) -> io::Result<HostAddresses> {
    let _permit = permits.acquire().await.map_err(io::Error::other)?;
    match timeout(TIMEOUT, look_up(&name, 0)).await {
        Ok(result) => result.map_err(io::Error::other),
        Err(_) => Err(io::Error::other("the system's resolver timed out")),
    }
}

async fn poll_host<F: Future<Output = io::Result<HostAddresses>>>(
    name: Arc<str>,
    interval: Duration,
    hosts: watch::Sender<HostLookups>,
    lookup: impl Fn() -> F,
) {
    let mut backoff = Backoff::new(FIRST_RETRY.min(interval), interval);
    loop {
        let result = lookup().await;
        let ttl = result.as_ref().ok().and_then(|found| found.ttl);
        let ips = result.map(|found| found.addresses.iter().map(SocketAddr::ip).collect());
        let addresses = usable(ips);
        let is_ok = addresses.is_ok();
        hosts.send_if_modified(|all| all.get_mut(&name).is_some_and(|it| update(it, addresses)));
        if is_ok {
            backoff.reset();
            // A TTL only shortens the interval: Docker's DNS gives containers ten minutes, although
            // their addresses can change at any time.
            sleep(ttl.map_or(interval, |ttl| ttl.max(MIN_INTERVAL).min(interval))).await;
        } else {
            sleep(backoff.next(0.0)).await;
        }
    }
}

/// Returns the addresses that may be probed and served, sorted and without duplicates.
fn usable(result: io::Result<Vec<IpAddr>>) -> Result<Vec<IpAddr>, String> {
    let found = result.map_err(|error| error.to_string())?;
    let mut addresses: Vec<IpAddr> = found.iter().map(IpAddr::to_canonical).collect();
    // Blocklists answer with the unspecified address, and metadata services are link-local.
    addresses.retain(|address| {
        let is_link_local = match address {
            IpAddr::V4(v4) => v4.is_link_local(),
            IpAddr::V6(v6) => v6.is_unicast_link_local(),
        };
        !(is_link_local || address.is_unspecified() || address.is_multicast())
    });
    if addresses.is_empty() {
        return Err("it has only link-local, multicast or unspecified addresses".to_owned());
    }
    addresses.sort_unstable();
    addresses.dedup();
    Ok(addresses)
}

/// Applies the result of a lookup, and returns whether anything changed.
fn update(host: &mut HostLookupStatus, result: Result<Vec<IpAddr>, String>) -> bool {
    let before = host.clone();
    match result {
        Ok(mut addresses) => {
            host.is_truncated = addresses.len() > MAX_HOST_ADDRESSES;
            addresses.truncate(MAX_HOST_ADDRESSES);
            host.addresses = addresses;
            host.error = None;
        }
        Err(error) => host.error = Some(error),
    }
    if host.addresses != before.addresses && !before.is_pending() {
        tracing::info!(
            plugin = "pool",
            host = &*host.name,
            addresses = ?host.addresses,
            "target addresses changed"
        );
    }
    *host != before
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU8, Ordering};

    use tokio::time::Instant;

    use super::*;

    #[test]
    fn addresses_that_no_client_can_use_are_left_out() {
        let parse = |text: &str| {
            text.split(' ')
                .map(|it| it.parse().unwrap())
                .collect::<Vec<_>>()
        };
        let unusable = "0.0.0.0 :: 169.254.0.1 ::ffff:169.254.0.1 fe80::1 224.0.0.1";
        assert!(usable(Ok(parse(unusable))).is_err());
        let mixed = parse(&format!("2001:db8::1 {unusable} 192.0.2.1 192.0.2.1"));
        assert_eq!(usable(Ok(mixed)), Ok(parse("192.0.2.1 2001:db8::1")));
    }

    #[tokio::test(start_paused = true)]
    async fn failed_lookups_back_off_and_a_ttl_shortens_the_interval() {
        let name: Arc<str> = "web".into();
        let (sender, mut hosts) = watch::channel(HostLookups::from([(
            Arc::clone(&name),
            HostLookupStatus::default(),
        )]));
        let count = AtomicU8::new(0);
        let lookup = || async {
            let round = count.fetch_add(1, Ordering::Relaxed);
            let ttl = match round {
                1..=3 => return Err(io::Error::other("not found")),
                4 => Some(3),
                5 => Some(0),
                6 => Some(600),
                _ => None,
            };
            Ok(HostAddresses {
                addresses: vec![([192, 0, 2, round], 0).into()],
                ttl: ttl.map(Duration::from_secs),
            })
        };
        let observe = async {
            let start = Instant::now();
            for (milliseconds, round, is_failing) in [
                (0, 0, false),
                (10_000, 0, true),
                (13_500, 4, false),
                (16_500, 5, false),
                (17_500, 6, false),
                (27_500, 7, false),
            ] {
                hosts.changed().await.unwrap();
                let host = hosts.borrow()["web"].clone();
                assert_eq!(start.elapsed().as_millis(), milliseconds);
                assert_eq!(host.addresses, [IpAddr::from([192, 0, 2, round])]);
                assert_eq!(host.error.is_some(), is_failing);
            }
        };
        tokio::select! {
            () = poll_host(name, Duration::from_secs(10), sender, lookup) => unreachable!(),
            () = observe => {}
        }
    }
}
