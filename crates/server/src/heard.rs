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
pub(crate) struct Heard {
    /// Whether somebody watches.
    is_watched: AtomicBool,
    /// What has been noted.
    notes: Mutex<Notes>,
}

/// What has been noted.
#[derive(Debug, Default)]
struct Notes {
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

impl Heard {
    /// The names that were noted most often since somebody watches, most often first. Whoever
    /// asks watches from now on, for a few seconds.
    pub(crate) fn watch(&self, now: Instant, limit: usize) -> Vec<(Name, u64)> {
        let mut notes = self.notes.lock().unwrap_or_else(PoisonError::into_inner);
        if notes.until.is_none_or(|until| until < now) {
            notes.counts.clear();
        }
        notes.until = Some(now + PATIENCE);
        let counts = notes.counts.iter();
        let mut most: Vec<(Name, u64)> =
            counts.map(|(name, count)| (name.clone(), *count)).collect();
        drop(notes);
        self.is_watched.store(true, Ordering::Relaxed);
        most.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
        most.truncate(limit);
        most
    }

    /// Whether names are noted now.
    #[inline]
    pub(crate) fn is_watched(&self) -> bool {
        self.is_watched.load(Ordering::Relaxed)
    }

    /// Notes the name of a query, unless another thread does so with another one.
    #[cold]
    pub(crate) fn note(&self, message: &[u8], now: Instant) {
        let Ok(mut notes) = self.notes.try_lock() else {
            return;
        };
        if notes.until.is_none_or(|until| until < now) {
            self.is_watched.store(false, Ordering::Relaxed);
            *notes = Notes::default();
            return;
        }
        if notes.period_end.is_none_or(|end| end <= now) {
            (notes.period_end, notes.in_period) = (Some(now + PERIOD), 0);
        }
        if notes.in_period >= PER_PERIOD {
            return;
        }
        notes.in_period += 1;
        let Ok(query) = Query::read(message) else {
            return;
        };
        if notes.counts.len() >= MAX_NAMES {
            // Whatever is asked for often stays.
            notes.counts.retain(|_, count| {
                *count /= 2;
                *count > 0
            });
        }
        *notes.counts.entry(query.qname.to_name()).or_default() += 1;
    }
}

/// So long after the last look nobody watches any more.
const PATIENCE: Duration = Duration::from_secs(5);

/// How many questions are noted within a [`PERIOD`]. Noting one costs more than answering it,
/// and batches are small for as long as the server keeps up.
const PER_PERIOD: u64 = 10;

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
    fn names_are_noted_while_somebody_watches() {
        let (heard, start) = (Heard::default(), crate::clock::now());
        let after = |seconds| start + Duration::from_secs(seconds);
        assert!(!heard.is_watched());
        assert_eq!(heard.watch(start, 10), []);
        assert!(heard.is_watched());
        for name in ["a.example", "b.example", "b.example"] {
            heard.note(&query(name), after(1));
        }
        let name = |name: &str| name.parse::<Name>().unwrap();
        let both = [(name("b.example"), 2), (name("a.example"), 1)];
        assert_eq!(heard.watch(after(2), 10), both);
        assert_eq!(heard.watch(after(3), 1), both[..1]);
        // Whoever has watched has gone.
        heard.note(&query("a.example"), after(60));
        assert!(!heard.is_watched());
        assert_eq!(heard.watch(after(61), 10), []);
    }

    #[test]
    fn under_load_only_a_few_names_of_each_period_are_noted() {
        let (heard, now) = (Heard::default(), crate::clock::now());
        heard.watch(now, 1);
        for now in [now, now + PERIOD] {
            for _ in 0..1_000 {
                heard.note(&query("a.example"), now);
            }
        }
        assert_eq!(heard.watch(now, 1)[0].1, 2 * PER_PERIOD);
    }

    #[test]
    fn a_flood_of_names_is_bounded_and_leaves_those_asked_for_often() {
        let (heard, mut now) = (Heard::default(), crate::clock::now());
        for number in 0..3 * MAX_NAMES {
            now += PERIOD / 4;
            if number % 1_000 == 0 {
                heard.watch(now, 1);
            }
            heard.note(&query("often.example"), now);
            heard.note(&query(&format!("{number}.example")), now);
        }
        let noted = heard.watch(now, usize::MAX);
        assert!(noted.len() <= MAX_NAMES, "{}", noted.len());
        assert_eq!(noted[0].0, "often.example".parse().unwrap());
    }
}
