//! Counts of queries that outlast the entries of the history.
//!
//! An entry is counted when it is sealed, so a repeated query costs only its [`Measurements`].

pub(crate) mod file;
mod ranking;
pub(crate) mod report;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use self::ranking::Ranking;
use crate::RecordedOutcome;
use crate::entry::EncodedEntry;

/// The statistics of one server. Its keys are hours since the Unix epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Statistics {
    hours: BTreeMap<u64, OutcomeCounts>,
    measurements: BTreeMap<u64, Measurements>,
    /// The names and clients of each of the last 24 hours, and of each day before those.
    rankings: BTreeMap<u64, Arc<Ranking>>,
    /// The time of the newest entry that was counted, in milliseconds since the Unix epoch.
    pub(crate) newest_ms: u64,
    /// The hour in which the rankings were last compacted.
    compacted_hour: u64,
}

/// Numbers of queries, in the order of [`RecordedOutcome::ALL`].
pub(crate) type OutcomeCounts = [u64; RecordedOutcome::ALL.len()];

/// Sums over the queries of a period.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Measurements {
    /// The number of measured queries. Earlier releases counted queries without measuring them.
    pub(crate) queries: u64,
    pub(crate) duration_us: u64,
    /// The number of answers that safe search has replaced.
    pub(crate) safe_search: u64,
}

/// The number of hours that are kept. They are not removed by age, so that a clock that jumps
/// ahead does not erase them.
const MAX_HOURS: usize = 90 * 24;

const MAX_RANKINGS: usize = 24 + 90;
pub(crate) const HOUR_MS: u64 = 3_600_000;

impl Statistics {
    pub(crate) fn add(&mut self, entry: &EncodedEntry<'_>) {
        self.newest_ms = self.newest_ms.max(entry.first_ms);
        if let Some(count) = self.count_of(entry) {
            *count = count.saturating_add(entry.count.into());
        }
        let ranking = self.rankings.entry(entry.first_ms / HOUR_MS).or_default();
        Arc::make_mut(ranking).add(entry);
    }

    #[inline]
    pub(crate) fn measure(&mut self, time_ms: u64, duration_us: u32, is_safe_search: bool) {
        let hour = self.measurements.entry(time_ms / HOUR_MS).or_default();
        *hour = hour.plus(Measurements {
            queries: 1,
            duration_us: duration_us.into(),
            safe_search: is_safe_search.into(),
        });
    }

    /// Adds what was counted before these statistics were loaded, unless they may contain it already.
    /// If there are entries, only the measurements are added, because the entries are counted again.
    pub(crate) fn add_early(&mut self, early: Self, has_entries: bool) {
        if (early.rankings.values()).any(|ranking| ranking.oldest_ms <= self.newest_ms) {
            return;
        }
        for (hour, sums) in early.measurements {
            let own = self.measurements.entry(hour).or_default();
            *own = own.plus(sums);
        }
        if has_entries {
            return;
        }
        self.newest_ms = self.newest_ms.max(early.newest_ms);
        for (hour, counts) in early.hours {
            let own = self.hours.entry(hour).or_default();
            *own = report::sum(&[*own, counts]);
        }
        for (hour, ranking) in early.rankings {
            Arc::make_mut(self.rankings.entry(hour).or_default()).merge(&ranking);
        }
    }

    /// Returns whether a ranking has an encoded client for which `is_wanted` is true.
    pub(crate) fn has_client(&self, is_wanted: impl Fn(&[u8]) -> bool) -> bool {
        self.rankings
            .values()
            .flat_map(|ranking| ranking.clients.keys())
            .any(|client| is_wanted(client))
    }

    /// Removes the encoded clients for which `is_removed` is true. The names do not say who asked
    /// for them, so they are forgotten too. Call [`Self::recount`] for each entry afterwards.
    pub(crate) fn remove_clients(&mut self, is_removed: impl Fn(&[u8]) -> bool) {
        for ranking in self.rankings.values_mut().map(Arc::make_mut) {
            ranking.clients.retain(|client, _| !is_removed(client));
            ranking.names.clear();
            ranking.blocked_names.clear();
        }
        self.compacted_hour = 0;
    }

    /// Takes an entry out of the counts if it `is_removed`, and otherwise ranks its name again.
    pub(crate) fn recount(&mut self, entry: &EncodedEntry<'_>, is_removed: bool) {
        if is_removed {
            if let Some(count) = self.count_of(entry) {
                *count = count.saturating_sub(entry.count.into());
            }
        } else if let Some((_, ranking)) = self
            .rankings
            .range_mut(..=entry.first_ms / HOUR_MS)
            .next_back()
            && ranking.oldest_ms <= entry.first_ms
        {
            Arc::make_mut(ranking).add_name(entry);
        }
    }

    /// Forgets the names and clients that are too old, and keeps the rest within its size.
    pub(crate) fn expire(&mut self, now_ms: u64, max_age_ms: u64) {
        let since_ms = now_ms.saturating_sub(max_age_ms);
        let current = now_ms / HOUR_MS;
        self.rankings
            .retain(|_, ranking| ranking.oldest_ms >= since_ms);
        if std::mem::replace(&mut self.compacted_hour, current) == current {
            return;
        }
        for (hour, ranking) in std::mem::take(&mut self.rankings) {
            let start = if current.saturating_sub(hour) < 24 {
                hour
            } else {
                hour - hour % 24
            };
            let merged = Arc::make_mut(self.rankings.entry(start).or_default());
            merged.merge(&ranking);
            if hour != current {
                merged.shorten();
            }
        }
        while self.hours.len() > MAX_HOURS {
            self.hours.pop_first();
        }
        while self.measurements.len() > MAX_HOURS {
            self.measurements.pop_first();
        }
        while self.rankings.len() > MAX_RANKINGS {
            self.rankings.pop_first();
        }
    }

    fn count_of(&mut self, entry: &EncodedEntry<'_>) -> Option<&mut u64> {
        let counts = self.hours.entry(entry.first_ms / HOUR_MS).or_default();
        counts.get_mut(entry.outcome()? as usize)
    }
}

impl Measurements {
    /// Returns the mean time that an answer took, if any query was measured.
    pub(crate) fn mean_duration_ms(self) -> Option<f64> {
        (self.queries > 0).then(|| self.duration_us as f64 / self.queries as f64 / 1_000.0)
    }

    fn plus(self, other: Self) -> Self {
        Self {
            queries: self.queries.saturating_add(other.queries),
            duration_us: self.duration_us.saturating_add(other.duration_us),
            safe_search: self.safe_search.saturating_add(other.safe_search),
        }
    }
}

#[cfg(test)]
mod tests;
