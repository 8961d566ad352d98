//! Which probe is sent when.
//!
//! Probes of silent addresses hold their sockets for the whole timeout. They wait behind all
//! others and never get the last quarter of the sockets, so that they do not make those late.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::probe::{HealthProbe, ProbeKey};

/// All probes, and when each is due.
#[derive(Debug, Default)]
pub(crate) struct ProbeSchedule {
    /// The probes. Each is also in one queue, or under way.
    probes: BTreeMap<ProbeKey, Arc<HealthProbe>>,
    /// Those that have never been due.
    fresh: VecDeque<Arc<HealthProbe>>,
    /// When the first of these is.
    next_fresh: Option<Instant>,
    /// The others by time and number: those that were answered, and those that were not.
    queues: [BTreeMap<(Instant, u64), Arc<HealthProbe>>; 2],
    /// Tells apart those that are due together.
    sequence: u64,
}

/// Longest time between the first probes of two addresses.
const MAX_FIRST_GAP: Duration = Duration::from_millis(2);

/// How often the schedule itself holds a probe.
const OWN_REFS: usize = 2;

// === impl Schedule ===

impl ProbeSchedule {
    /// The probe with a key: the one that there is, or a new one.
    pub(crate) fn add(&mut self, key: ProbeKey, now: Instant) -> Arc<HealthProbe> {
        Arc::clone(self.probes.entry(key).or_insert_with_key(|key| {
            let probe = Arc::new(HealthProbe::new(key.clone()));
            self.fresh.push_back(Arc::clone(&probe));
            self.next_fresh.get_or_insert(now);
            probe
        }))
    }

    /// Takes a probe back that was under way.
    pub(crate) fn enqueue(&mut self, probe: Arc<HealthProbe>, due: Instant, was_slow: bool) {
        self.sequence += 1;
        self.queues[usize::from(was_slow)].insert((due, self.sequence), probe);
    }

    /// The next probe to send while `busy` of `most` sockets are taken, and when it was due.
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

    /// When the next probe is due.
    pub(crate) fn due(&self) -> Option<Instant> {
        let firsts = self.queues.iter().filter_map(BTreeMap::first_key_value);
        firsts
            .map(|((due, _), _)| *due)
            .chain(self.next_fresh)
            .min()
    }

    /// Makes new probes due, evenly and all within their interval.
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

    use portolan_target::{CheckTiming, HealthCheck};

    use super::*;

    #[test]
    fn unresponsive_targets_do_not_delay_the_others() {
        let (mut schedule, start) = (ProbeSchedule::default(), Instant::now());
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
        let (mut schedule, start) = (ProbeSchedule::default(), Instant::now());
        let (one, other) = (schedule.add(key(1), start), schedule.add(key(1), start));
        let now = start + Duration::from_secs(1);

        drop(one);
        let (probe, _) = schedule.pop_due(now, 0, 8).unwrap();
        assert!(schedule.pop_due(now, 1, 8).is_none());
        schedule.enqueue(probe, now, false);
        drop(other);

        assert!(schedule.pop_due(now, 0, 8).is_none());
        assert!(schedule.probes.is_empty() && schedule.due().is_none());
    }

    /// A probe that is never sent.
    fn key(number: u16) -> ProbeKey {
        ProbeKey {
            address: Ipv4Addr::from_bits(number.into()).into(),
            check: Arc::new(HealthCheck::Tcp(number % 2)),
            timing: CheckTiming::default(),
        }
    }
}
