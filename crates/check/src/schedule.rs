//! Which probe is sent when.
//!
//! Probes of silent addresses hold their sockets for the whole timeout. They wait behind all
//! others and never get the last quarter of the sockets, so that they do not make those late.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::probe::{Key, Probe};

/// All probes, and when each is due.
#[derive(Debug, Default)]
pub(crate) struct Schedule {
    /// The probes. Each is also in one queue, or under way.
    probes: BTreeMap<Key, Arc<Probe>>,
    /// Those that have never been due.
    fresh: VecDeque<Arc<Probe>>,
    /// When the first of these is.
    next_fresh: Option<Instant>,
    /// The others by time and number: those that were answered, and those that were not.
    queues: [BTreeMap<(Instant, u64), Arc<Probe>>; 2],
    /// Tells apart those that are due together.
    number: u64,
}

/// Longest time between the first probes of two addresses.
const FIRST_GAP: Duration = Duration::from_millis(2);

/// How often the schedule itself holds a probe.
const OWN_HOLDS: usize = 2;

// === impl Schedule ===

impl Schedule {
    /// The probe with a key: the one that there is, or a new one.
    pub(crate) fn add(&mut self, key: Key, now: Instant) -> Arc<Probe> {
        Arc::clone(self.probes.entry(key).or_insert_with_key(|key| {
            let probe = Arc::new(Probe::new(key.clone()));
            self.fresh.push_back(Arc::clone(&probe));
            self.next_fresh.get_or_insert(now);
            probe
        }))
    }

    /// Takes a probe back that was under way.
    pub(crate) fn put(&mut self, probe: Arc<Probe>, due: Instant, was_silent: bool) {
        self.number += 1;
        self.queues[usize::from(was_silent)].insert((due, self.number), probe);
    }

    /// The next probe to send while `busy` of `most` sockets are taken, and when it was due.
    pub(crate) fn take(
        &mut self,
        now: Instant,
        busy: usize,
        most: usize,
    ) -> Option<(Arc<Probe>, Instant)> {
        self.admit(now);
        for (queue, most) in self.queues.iter_mut().zip([most, most - most / 4]) {
            while busy < most
                && let Some(first) = queue.first_entry().filter(|it| it.key().0 <= now)
            {
                let ((due, _), probe) = first.remove_entry();
                if Arc::strong_count(&probe) > OWN_HOLDS {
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
            self.next_fresh = Some(due + FIRST_GAP.min(probe.key.timing.interval / count));
            self.put(probe, due, false);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use portolan_target::{Check, Timing};

    use super::*;

    #[test]
    fn p9_silent_targets_do_not_make_the_others_late() {
        let (mut schedule, start) = (Schedule::default(), Instant::now());
        let probes: Vec<_> = (0..5_000)
            .map(|number| schedule.add(key(number), start))
            .collect();
        let is_silent = |probe: &Probe| probe.key.check.port() == 1;
        let took =
            |probe: &Probe| Duration::from_millis(if is_silent(probe) { 2_000 } else { 100 });
        let mut busy: Vec<(Instant, Arc<Probe>)> = Vec::new();

        for now in (0..2_000).map(|step| start + Duration::from_millis(20) * step) {
            for (_, probe) in busy.extract_if(.., |(end, _)| *end <= now) {
                let was_silent = is_silent(&probe);
                probe.note(was_silent.then(String::new));
                let pause = probe.health().pause(&probe.key.timing, took(&probe), 0.5);
                schedule.put(probe, now + pause, was_silent);
            }
            while let Some((probe, due)) = schedule.take(now, busy.len(), 1_024) {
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
    fn p10_a_probe_is_shared_and_ends_with_its_last_holder() {
        let (mut schedule, start) = (Schedule::default(), Instant::now());
        let (one, other) = (schedule.add(key(1), start), schedule.add(key(1), start));
        let now = start + Duration::from_secs(1);

        drop(one);
        let (probe, _) = schedule.take(now, 0, 8).unwrap();
        assert!(schedule.take(now, 1, 8).is_none());
        schedule.put(probe, now, false);
        drop(other);

        assert!(schedule.take(now, 0, 8).is_none());
        assert!(schedule.probes.is_empty() && schedule.due().is_none());
    }

    /// A probe that is never sent.
    fn key(number: u16) -> Key {
        Key {
            address: Ipv4Addr::from_bits(number.into()).into(),
            check: Arc::new(Check::Tcp(number % 2)),
            timing: Timing::default(),
        }
    }
}
