//! Names that clients ask for, while somebody watches.
//!
//! Nothing is noted at other times, and nobody's address at any: a batch of queries over UDP
//! costs one look at a flag. While it is set, the first name of each batch is noted, which is a
//! fair sample, up to a thousand a second.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::PoisonError;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering;
use std::time::Duration;
use std::time::Instant;

use portolan_proto::Name;
use portolan_proto::Query;

/// Notes names that are asked for.
#[derive(Debug, Default)]
pub(crate) struct TopNames {
    /// Whether somebody watches.
    is_watched: AtomicBool,
    /// What has been noted.
    samples: Mutex<NameSamples>,
}

/// What has been noted.
#[derive(Debug, Default)]
struct NameSamples {
    /// When whoever watches has gone away.
    until: Option<Instant>,
    /// When the current period ends.
    period_end: Option<Instant>,
    /// How many questions were noted in it.
    in_period: u64,
    /// How often each name was noted.
    counts: BTreeMap<Name, u64>,
}

// === impl Heard ===

impl TopNames {
    /// The names that were noted most often since somebody watches, most often first. Whoever
    /// asks watches from now on, for a few seconds.
    pub(crate) fn watch(&self, now: Instant, limit: usize) -> Vec<(Name, u64)> {
        let mut samples = self.samples.lock().unwrap_or_else(PoisonError::into_inner);
        if samples.until.is_none_or(|until| until < now) {
            samples.counts.clear();
        }
        samples.until = Some(now + WATCH_TIMEOUT);
        let counts = samples.counts.iter();
        let mut top: Vec<(Name, u64)> =
            counts.map(|(name, count)| (name.clone(), *count)).collect();
        drop(samples);
        self.is_watched.store(true, Ordering::Relaxed);
        top.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
        top.truncate(limit);
        top
    }

    /// Whether names are noted now.
    #[inline]
    pub(crate) fn is_watched(&self) -> bool {
        self.is_watched.load(Ordering::Relaxed)
    }

    /// Notes the name of a query, unless another thread does so with another one.
    #[cold]
    pub(crate) fn sample(&self, message: &[u8], now: Instant) {
        let Ok(mut samples) = self.samples.try_lock() else {
            return;
        };
        if samples.until.is_none_or(|until| until < now) {
            self.is_watched.store(false, Ordering::Relaxed);
            *samples = NameSamples::default();
            return;
        }
        if samples.period_end.is_none_or(|end| end <= now) {
            (samples.period_end, samples.in_period) = (Some(now + PERIOD), 0);
        }
        if samples.in_period >= MAX_SAMPLES_PER_PERIOD {
            return;
        }
        samples.in_period += 1;
        let Ok(query) = Query::read(message) else {
            return;
        };
        if samples.counts.len() >= MAX_NAMES {
            // Whatever is asked for often stays.
            samples.counts.retain(|_, count| {
                *count /= 2;
                *count > 0
            });
        }
        *samples.counts.entry(query.qname.to_name()).or_default() += 1;
    }
}

/// So long after the last look nobody watches any more.
const WATCH_TIMEOUT: Duration = Duration::from_secs(5);

/// How many questions are noted within a [`PERIOD`]. Noting one costs more than answering it,
/// and batches are small for as long as the server keeps up.
const MAX_SAMPLES_PER_PERIOD: u64 = 10;

/// The time that [`PER_PERIOD`] is for.
const PERIOD: Duration = Duration::from_millis(10);

/// So many names are noted.
const MAX_NAMES: usize = 4096;

#[cfg(test)]
mod tests {
    use super::*;
    use portolan_proto::Rtype;

    fn query(name: &str) -> Vec<u8> {
        crate::testing::query(name, Rtype::A)
    }

    #[test]
    fn names_are_sampled_only_while_watched() {
        let (top_names, start) = (TopNames::default(), crate::clock::now());
        let after = |seconds| start + Duration::from_secs(seconds);
        assert!(!top_names.is_watched());
        assert_eq!(top_names.watch(start, 10), []);
        assert!(top_names.is_watched());
        for name in ["a.example", "b.example", "b.example"] {
            top_names.sample(&query(name), after(1));
        }
        let name = |name: &str| name.parse::<Name>().unwrap();
        let both = [(name("b.example"), 2), (name("a.example"), 1)];
        assert_eq!(top_names.watch(after(2), 10), both);
        assert_eq!(top_names.watch(after(3), 1), both[..1]);
        // Whoever has watched has gone.
        top_names.sample(&query("a.example"), after(60));
        assert!(!top_names.is_watched());
        assert_eq!(top_names.watch(after(61), 10), []);
    }

    #[test]
    fn sampling_is_rate_limited() {
        let (top_names, now) = (TopNames::default(), crate::clock::now());
        top_names.watch(now, 1);
        for now in [now, now + PERIOD] {
            for _ in 0..1_000 {
                top_names.sample(&query("a.example"), now);
            }
        }
        assert_eq!(top_names.watch(now, 1)[0].1, 2 * MAX_SAMPLES_PER_PERIOD);
    }

    #[test]
    fn a_flood_of_names_is_bounded_and_keeps_the_frequent_ones() {
        let (top_names, mut now) = (TopNames::default(), crate::clock::now());
        for number in 0..3 * MAX_NAMES {
            now += PERIOD / 4;
            if number % 1_000 == 0 {
                top_names.watch(now, 1);
            }
            top_names.sample(&query("often.example"), now);
            top_names.sample(&query(&format!("{number}.example")), now);
        }
        let sampled = top_names.watch(now, usize::MAX);
        assert!(sampled.len() <= MAX_NAMES, "{}", sampled.len());
        assert_eq!(sampled[0].0, "often.example".parse().unwrap());
    }
}
