//! Scheduling of health probes.
//!
//! Probes of unresponsive addresses hold their sockets for the whole timeout. They have lower
//! priority and never get the last quarter of the sockets, so that they do not delay the other
//! probes.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::probe::{HealthProbe, ProbeKey};

/// All active probes, queued by due time.
#[derive(Debug, Default)]
pub(crate) struct ProbeSchedule {
    /// All probes by key. Each is also in one queue, or in flight.
    probes: BTreeMap<ProbeKey, Arc<HealthProbe>>,
    /// New probes that have no due time yet.
    fresh: VecDeque<Arc<HealthProbe>>,
    /// The time at which the next new probe becomes due.
    next_fresh: Option<Instant>,
    /// The scheduled probes by due time and sequence number: first the responsive ones, then the
    /// slow ones.
    queues: [BTreeMap<(Instant, u64), Arc<HealthProbe>>; 2],
    /// A sequence number that distinguishes probes with the same due time.
    sequence: u64,
}

/// Maximum time between the initial probes of two newly added addresses.
const MAX_FIRST_GAP: Duration = Duration::from_millis(2);

/// The number of references that the schedule itself holds to a probe.
const OWN_REFS: usize = 2;

impl ProbeSchedule {
    /// Returns the probe for a key, creating it if needed.
    pub(crate) fn add(&mut self, key: ProbeKey, now: Instant) -> Arc<HealthProbe> {
        Arc::clone(self.probes.entry(key).or_insert_with_key(|key| {
            let probe = Arc::new(HealthProbe::new(key.clone()));
            self.fresh.push_back(Arc::clone(&probe));
            self.next_fresh.get_or_insert(now);
            probe
        }))
    }

    /// Queues a probe for the time `due`.
    pub(crate) fn enqueue(&mut self, probe: Arc<HealthProbe>, due: Instant, was_slow: bool) {
        self.sequence += 1;
        self.queues[usize::from(was_slow)].insert((due, self.sequence), probe);
    }

    /// Removes and returns the next due probe and its due time, given that `busy` of `max_sockets`
    /// sockets are in use. Probes without handles are discarded.
    pub(crate) fn pop_due(
        &mut self,
        now: Instant,
        busy: usize,
        max_sockets: usize,
    ) -> Option<(Arc<HealthProbe>, Instant)> {
        self.admit(now);
        for (queue, max_sockets) in self
            .queues
            .iter_mut()
            .zip([max_sockets, max_sockets - max_sockets / 4])
        {
            while busy < max_sockets
                && let Some(first) = queue.first_entry().filter(|it| it.key().0 <= now)
            {
                let ((due, _), probe) = first.remove_entry();
                if Arc::strong_count(&probe) > OWN_REFS {
                    return Some((probe, due));
                }
                self.probes.remove(&probe.key);
            }
        }
        None
    }

    /// Returns the earliest due time of any probe.
    pub(crate) fn due(&self) -> Option<Instant> {
        self.queues
            .iter()
            .filter_map(BTreeMap::first_key_value)
            .map(|((due, _), _)| *due)
            .chain(self.next_fresh)
            .min()
    }

    /// Queues new probes, spread evenly so that all start within their interval.
    fn admit(&mut self, now: Instant) {
        let count = u32::try_from(self.probes.len()).unwrap_or(u32::MAX).max(1);
        while let Some(due) = self.next_fresh.take_if(|due| *due <= now)
            && let Some(probe) = self.fresh.pop_front()
        {
            self.next_fresh = Some(due + MAX_FIRST_GAP.min(probe.key.timing.interval / count));
            self.enqueue(probe, due, false);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use portolan_targets::{HealthCheck, HealthCheckTiming};

    use super::*;

    #[test]
    fn unresponsive_targets_do_not_delay_the_others() {
        let mut schedule = ProbeSchedule::default();
        let start = Instant::now();
        let probes: Vec<_> = (0..5_000)
            .map(|number| schedule.add(key(number), start))
            .collect();
        let is_silent = |probe: &HealthProbe| probe.key.check.port() == 1;
        let took =
            |probe: &HealthProbe| Duration::from_millis(if is_silent(probe) { 2_000 } else { 100 });
        let mut busy: Vec<(Instant, Arc<HealthProbe>)> = Vec::new();

        for now in (0..2_000).map(|step| start + Duration::from_millis(20) * step) {
            for (_, probe) in busy.extract_if(.., |(end, _)| *end <= now) {
                let was_silent = is_silent(&probe);
                probe.record_result(was_silent.then(String::new));
                let pause = probe
                    .health()
                    .next_delay(&probe.key.timing, took(&probe), 0.5);
                schedule.enqueue(probe, now + pause, was_silent);
            }
            while let Some((probe, due)) = schedule.pop_due(now, busy.len(), 1_024) {
                assert!(is_silent(&probe) || now - due <= Duration::from_millis(20));
                busy.push((now + took(&probe), probe));
            }
            assert!(busy.len() <= 1_024);
        }

        assert!(
            probes
                .iter()
                .all(|it| it.health().is_up == Some(!is_silent(it)))
        );
    }

    #[test]
    fn a_probe_is_shared_and_stops_with_its_last_handle() {
        let mut schedule = ProbeSchedule::default();
        let start = Instant::now();
        let one = schedule.add(key(1), start);
        let other = schedule.add(key(1), start);
        let now = start + Duration::from_secs(1);

        drop(one);
        let (probe, _) = schedule.pop_due(now, 0, 8).unwrap();
        assert!(schedule.pop_due(now, 1, 8).is_none());
        schedule.enqueue(probe, now, false);
        drop(other);

        assert!(schedule.pop_due(now, 0, 8).is_none());
        assert!(schedule.probes.is_empty() && schedule.due().is_none());
    }

    fn key(number: u16) -> ProbeKey {
        ProbeKey {
            address: Ipv4Addr::from_bits(number.into()).into(),
            check: Arc::new(HealthCheck::Tcp(number % 2)),
            timing: HealthCheckTiming::default(),
        }
    }
}
