//! Decides which addresses to try to join.
//!
//! Missing seeds and members are retried continually, so a partitioned cluster heals as soon as one
//! attempt succeeds.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use portolan_replication::MemberId;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};

/// A pure state machine that schedules join attempts. The caller supplies the time and the live
/// members.
#[derive(Debug)]
pub(crate) struct JoinScheduler {
    own: SocketAddr,
    /// Shuffles the order of attempts and jitters the delay.
    rng: StdRng,
    seeds: Vec<SocketAddr>,
    /// The seed addresses at which a member was ever found.
    met: BTreeSet<SocketAddr>,
    /// The addresses of the known hosts, each with the interval between attempts.
    hosts: BTreeMap<SocketAddr, Duration>,
    /// Members found by discovery and the time of their last broadcast, by address.
    discovered: BTreeMap<SocketAddr, (MemberId, Instant)>,
    /// The time of the last attempt per address.
    tried: BTreeMap<SocketAddr, Instant>,
    /// The time of the last successful attempt per address.
    succeeded: BTreeMap<SocketAddr, Instant>,
    /// The members that were online during the last round of join attempts.
    previously_online: BTreeSet<MemberId>,
    /// The time at which a member last disappeared.
    last_loss: Option<Instant>,
    /// The number of members that have appeared in quick succession, and the time of the last one.
    arrivals: Option<(usize, Instant)>,
}

/// Maximum number of addresses tried in one round of join attempts.
const MAX_TRIES: usize = 16;

/// The interval between rounds of join attempts, jittered by ±25 %.
const ROUND_INTERVAL: Duration = Duration::from_secs(2);

/// The minimum interval between two attempts on one address.
const MIN_RETRY_INTERVAL: Duration = Duration::from_millis(1_400);

/// The minimum interval between two attempts on a discovered address.
const DISCOVERED_RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// The time for which a discovery broadcast stays valid.
const DISCOVERY_TTL: Duration = Duration::from_secs(15);

/// The interval between join attempts for long-missing members, and for seed addresses that lead to
/// a member that advertises another address.
const SLOW_RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// Maximum number of discovered members.
const MAX_DISCOVERED: usize = 512;

/// The number of members that must appear in quick succession before gossip is likely to have missed
/// one.
const MANY_ARRIVALS: usize = 8;

impl JoinScheduler {
    pub(crate) fn new(own: SocketAddr, seed: u64) -> Self {
        Self {
            own,
            rng: StdRng::seed_from_u64(seed),
            seeds: Vec::new(),
            met: BTreeSet::new(),
            hosts: BTreeMap::new(),
            discovered: BTreeMap::new(),
            tried: BTreeMap::new(),
            succeeded: BTreeMap::new(),
            previously_online: BTreeSet::new(),
            last_loss: None,
            arrivals: None,
        }
    }

    /// Updates our own advertised address.
    pub(crate) fn set_own(&mut self, own: SocketAddr) {
        self.own = own;
    }

    pub(crate) fn seeds(&self) -> &[SocketAddr] {
        &self.seeds
    }

    pub(crate) fn set_seeds(&mut self, addresses: Vec<SocketAddr>) {
        self.seeds = addresses;
    }

    /// Returns whether all `count` seeds have addresses and a cluster member was found at each. A
    /// member found during an earlier call still counts.
    pub(crate) fn has_met_seeds(&mut self, count: usize) -> bool {
        let is_met = |seed: &&SocketAddr| {
            **seed == self.own || self.met.contains(seed) || self.succeeded.contains_key(seed)
        };
        self.met = self.seeds.iter().filter(is_met).copied().collect();
        self.seeds.len() >= count && self.seeds.iter().all(|seed| self.met.contains(seed))
    }

    /// Sets the addresses of the known hosts, each with whether it was a member recently.
    pub(crate) fn set_hosts(&mut self, hosts: impl IntoIterator<Item = (SocketAddr, bool)>) {
        let intervals = hosts.into_iter().map(|(address, is_recent)| {
            if is_recent {
                (address, MIN_RETRY_INTERVAL)
            } else {
                (address, SLOW_RETRY_INTERVAL)
            }
        });
        self.hosts = intervals.collect();
    }

    /// Records that a member is online at `address`.
    pub(crate) fn on_joined(&mut self, address: SocketAddr) {
        if self.seeds.contains(&address) {
            self.met.insert(address);
        }
    }

    /// Forgets the broadcasts of a member that has left, so that it is not retried.
    pub(crate) fn on_leave(&mut self, id: &MemberId) {
        self.discovered
            .retain(|_, (discovered, _)| discovered != id);
    }

    /// Records the result of a join attempt. A member may be reachable at another address than it
    /// advertises, for example through a published port. Such an address is not retried in every
    /// round merely because no member advertises it.
    pub(crate) fn record_attempt(&mut self, address: SocketAddr, succeeded: bool, now: Instant) {
        if succeeded {
            self.succeeded.insert(address, now);
        } else {
            self.succeeded.remove(&address);
        }
    }

    /// Returns whether `address` is a candidate for join attempts.
    pub(crate) fn knows(&self, address: &SocketAddr) -> bool {
        self.seeds.contains(address)
            || self.discovered.contains_key(address)
            || self.hosts.contains_key(address)
    }

    /// Records a member that was found by discovery.
    pub(crate) fn on_discovered(&mut self, id: MemberId, address: SocketAddr, now: Instant) {
        self.discovered
            .retain(|_, (_, at)| now.saturating_duration_since(*at) < DISCOVERY_TTL);
        if self.discovered.len() < MAX_DISCOVERED || self.discovered.contains_key(&address) {
            self.discovered.insert(address, (id, now));
        }
    }

    /// Returns the addresses to try concurrently now, given the members that are `online`. It can
    /// be called at any time, since each address is rate-limited.
    pub(crate) fn round(
        &mut self,
        online: &[(MemberId, SocketAddr)],
        now: Instant,
    ) -> Vec<SocketAddr> {
        let online_ids: BTreeSet<MemberId> = online.iter().map(|(id, _)| id.clone()).collect();
        let online_addresses: BTreeSet<SocketAddr> =
            online.iter().map(|(_, address)| *address).collect();

        for address in &online_addresses {
            self.on_joined(*address);
        }
        self.note_arrivals_and_losses(&online_ids, now);
        self.expire_entries(now);

        let mut candidates = self.due_addresses(&online_ids, now);
        candidates.retain(|address| *address != self.own && !online_addresses.contains(address));
        let mut tries = self.draw_tries(candidates);
        tries.extend(self.catch_up(&online_addresses, now));

        self.tried
            .extend(tries.iter().map(|address| (*address, now)));
        self.previously_online = online_ids;
        tries
    }

    /// Returns the addresses of seeds, discovered members and known hosts that may be tried again by now.
    fn due_addresses(&self, online: &BTreeSet<MemberId>, now: Instant) -> BTreeSet<SocketAddr> {
        let has_waited = |address: &SocketAddr, interval: Duration| {
            self.tried
                .get(address)
                .is_none_or(|at| now.saturating_duration_since(*at) >= interval)
        };
        let seeds = self
            .seeds
            .iter()
            .filter(|address| has_waited(address, self.seed_retry_interval(address)));
        // A member with two addresses is discovered at both, so it is recognized by its ID.
        let discovered = self
            .discovered
            .iter()
            .filter(|(_, (id, _))| !online.contains(id))
            .map(|(address, _)| address)
            .filter(|address| has_waited(address, DISCOVERED_RETRY_INTERVAL));
        let hosts = self
            .hosts
            .iter()
            .filter(|(address, interval)| has_waited(address, **interval))
            .map(|(address, _)| address);
        seeds.chain(discovered).chain(hosts).copied().collect()
    }

    /// Returns the interval between attempts on a seed, which is long if the seed seems to be another address
    /// of an online member.
    fn seed_retry_interval(&self, seed: &SocketAddr) -> Duration {
        // The member that was found at the address may be the one that has since been lost.
        let is_alias = self
            .succeeded
            .get(seed)
            .is_some_and(|succeeded| self.last_loss.is_none_or(|loss| loss < *succeeded));
        if is_alias {
            SLOW_RETRY_INTERVAL
        } else {
            MIN_RETRY_INTERVAL
        }
    }

    /// Draws up to [`MAX_TRIES`] of the candidates at random. Seeds and other addresses each get half of a
    /// round, plus whatever the other half leaves unused.
    fn draw_tries(&mut self, candidates: BTreeSet<SocketAddr>) -> Vec<SocketAddr> {
        let mut shuffled: Vec<SocketAddr> = candidates.into_iter().collect();
        shuffled.shuffle(&mut self.rng);
        let (mut tries, mut others): (Vec<_>, Vec<_>) = shuffled
            .into_iter()
            .partition(|address| self.seeds.contains(address));
        tries.truncate(MAX_TRIES - others.len().min(MAX_TRIES / 2));
        others.truncate(MAX_TRIES - tries.len());
        tries.extend(others);
        tries
    }

    /// Returns an online member to join again, once many members have stopped appearing.
    ///
    /// Gossip repeats an arrival only a few times, and memberlist's own exchange of all members
    /// takes up to 30 s in a large cluster. A seed has heard from every member that joined it.
    fn catch_up(&mut self, online: &BTreeSet<SocketAddr>, now: Instant) -> Option<SocketAddr> {
        let (count, _) = self
            .arrivals
            .take_if(|(_, last)| now >= *last + MIN_RETRY_INTERVAL)?;
        if count < MANY_ARRIVALS {
            return None;
        }
        self.seeds
            .iter()
            .chain(online)
            .copied()
            .find(|address| *address != self.own && online.contains(address))
    }

    /// Returns the jittered delay until the next round of join attempts.
    pub(crate) fn pause(&mut self) -> Duration {
        ROUND_INTERVAL.mul_f64(self.rng.random_range(0.75..1.25))
    }

    /// Compares the members that are `online` with those of the previous round.
    fn note_arrivals_and_losses(&mut self, online: &BTreeSet<MemberId>, now: Instant) {
        if !self.previously_online.is_subset(online) {
            self.last_loss = Some(now);
        }
        let arrived = online.difference(&self.previously_online).count();
        if arrived > 0 {
            let arrived_earlier = self.arrivals.map_or(0, |(count, _)| count);
            self.arrivals = Some((arrived_earlier + arrived, now));
        }
    }

    fn expire_entries(&mut self, now: Instant) {
        let age = |at: Instant| now.saturating_duration_since(at);
        self.discovered
            .retain(|_, (_, at)| age(*at) < DISCOVERY_TTL);
        self.tried.retain(|_, at| age(*at) < SLOW_RETRY_INTERVAL);
        let seeds = &self.seeds;
        self.succeeded.retain(|address, _| seeds.contains(address));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_are_retried_until_they_are_online() {
        let mut joiner = JoinScheduler::new(address(1), 7);
        let now = start();
        joiner.set_seeds(vec![address(1), address(2), address(3)]);
        for n in 0..100 {
            let at = now + ROUND_INTERVAL * n;
            let online = [(id(1), address(1)), (id(3), address(3))];
            assert_eq!(joiner.round(&online, at), [address(2)]);
            // An immediate second round tries nothing.
            assert_eq!(joiner.round(&online, at), []);
        }
    }

    #[test]
    fn a_seed_is_joined_once_more_after_many_members_have_appeared() {
        let mut joiner = JoinScheduler::new(address(1), 7);
        let now = start();
        joiner.set_seeds(vec![address(3)]);
        let online: Vec<_> = (1..=12).map(|n| (id(n), address(n))).collect();
        let tries = [(0, 6), (1, 12), (2, 12), (3, 12)]
            .map(|(round, count)| joiner.round(&online[..count], now + ROUND_INTERVAL * round));
        assert_eq!(tries, [vec![], vec![], vec![address(3)], vec![]]);
    }

    #[test]
    fn seed_alias_is_retried_slowly_until_a_member_is_lost() {
        let mut joiner = JoinScheduler::new(address(1), 7);
        let now = start();
        joiner.set_seeds(vec![address(22)]);
        let both = [(id(1), address(1)), (id(2), address(2))];
        assert_eq!(joiner.round(&both[..1], now), [address(22)]);
        joiner.record_attempt(address(22), true, now);
        let tries = |joiner: &mut JoinScheduler, from: Instant| {
            (1..=15)
                .map(|n| joiner.round(&both, from + ROUND_INTERVAL * n).len())
                .sum::<usize>()
        };
        // Retry every thirty seconds, in case another member is at the address by now.
        assert_eq!(tries(&mut joiner, now), 1);
        joiner.record_attempt(address(22), true, now + ROUND_INTERVAL * 15);
        joiner.set_hosts([(address(2), true)]);
        let lost = now + ROUND_INTERVAL * 16;
        let tries: BTreeSet<_> = joiner.round(&both[..1], lost).into_iter().collect();
        assert_eq!(tries, BTreeSet::from([address(2), address(22)]));
        joiner.record_attempt(address(22), false, lost);
        for n in 1..10 {
            let tries: BTreeSet<_> = joiner
                .round(&both[..1], lost + ROUND_INTERVAL * n)
                .into_iter()
                .collect();
            assert!(tries.contains(&address(22)), "{n}");
        }
        joiner.set_seeds(Vec::new());
        joiner.round(&both, lost + ROUND_INTERVAL * 20);
        assert!(joiner.succeeded.is_empty() && !joiner.knows(&address(22)));
        assert!(joiner.knows(&address(2)));
    }

    #[test]
    fn a_host_that_has_been_away_for_long_is_retried_slowly() {
        let mut joiner = JoinScheduler::new(address(1), 7);
        let now = start();
        joiner.set_hosts([(address(2), true), (address(3), false)]);
        assert_eq!(joiner.round(&[(id(2), address(2))], now), [address(3)]);
        assert_eq!(joiner.round(&[], now), [address(2)]);
        assert_eq!(joiner.round(&[], now + ROUND_INTERVAL), [address(2)]);
        assert_eq!(joiner.round(&[], now + SLOW_RETRY_INTERVAL).len(), 2);
    }

    #[test]
    fn seed_is_tried_however_many_members_are_lost() {
        let mut joiner = JoinScheduler::new(address(1), 7);
        let now = start();
        joiner.set_seeds(vec![address(2)]);
        joiner.set_hosts((3..303).map(|n| (address(n), true)));
        for n in 0..20 {
            let tries = joiner.round(&[], now + ROUND_INTERVAL * n);
            assert_eq!(tries.len(), MAX_TRIES);
            assert!(tries.contains(&address(2)), "{n}");
        }
    }

    #[test]
    fn discovered_member_is_tried_every_five_seconds_until_it_expires() {
        let mut joiner = JoinScheduler::new(address(1), 7);
        let now = start();
        joiner.on_discovered(id(2), address(2), now);
        assert_eq!(joiner.round(&[], now), [address(2)]);
        joiner.on_discovered(id(2), address(2), now + ROUND_INTERVAL);
        assert_eq!(joiner.round(&[], now + ROUND_INTERVAL), []);
        assert_eq!(
            joiner.round(&[], now + DISCOVERED_RETRY_INTERVAL),
            [address(2)]
        );
        assert_eq!(joiner.round(&[], now + ROUND_INTERVAL + DISCOVERY_TTL), []);
    }

    #[test]
    fn online_member_is_not_tried_at_its_other_address() {
        let mut joiner = JoinScheduler::new(address(1), 7);
        let now = start();
        joiner.on_discovered(id(2), address(22), now);
        assert_eq!(joiner.round(&[(id(2), address(2))], now), []);
    }

    #[test]
    fn round_is_bounded_and_shuffled() {
        let now = start();
        let seeds: Vec<SocketAddr> = (2..202).map(address).collect();
        let round = |seed: u64| {
            let mut joiner = JoinScheduler::new(address(1), seed);
            joiner.set_seeds(seeds.clone());
            joiner.round(&[], now)
        };
        assert_eq!(round(1).len(), MAX_TRIES);
        assert_eq!(round(1), round(1));
        assert_ne!(round(1), round(2));
        let mut joiner = JoinScheduler::new(address(1), 7);
        for n in 2..2_000 {
            joiner.on_discovered(id(n), address(n), now);
        }
        assert_eq!(joiner.discovered.len(), MAX_DISCOVERED);
    }

    #[test]
    fn round_interval_is_two_seconds_with_jitter() {
        let mut joiner = JoinScheduler::new(address(1), 7);
        for _ in 0..1_000 {
            let pause = joiner.pause();
            assert!(
                pause >= MIN_RETRY_INTERVAL && pause <= Duration::from_millis(2_500),
                "{pause:?}"
            );
        }
    }

    fn start() -> Instant {
        tokio::time::Instant::now().into_std()
    }

    fn address(n: u16) -> SocketAddr {
        SocketAddr::from(([192, 0, 2, 1], n))
    }

    fn id(n: u16) -> MemberId {
        MemberId::new("node", n.into())
    }
}
