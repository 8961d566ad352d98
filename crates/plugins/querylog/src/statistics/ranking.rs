//! The most frequent names and clients of one hour or day, in bounded memory.
//!
//! Only the leading values of each hour or day are kept, so the sums of rarer ones can be too low.

use std::cmp::Reverse;

use foldhash::HashMap;

use crate::RecordedOutcome;
use crate::entry::EncodedEntry;

/// Names in wire form and encoded clients, with their counts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Ranking {
    /// The time of the oldest entry, in milliseconds since the Unix epoch.
    pub(super) oldest_ms: u64,
    /// The names of the queries that were not blocked.
    pub(super) names: Tallies,
    pub(super) blocked_names: Tallies,
    pub(super) clients: Tallies,
}

pub(super) type Tallies = HashMap<Box<[u8]>, Tally>;

/// The queries of one name or client.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Tally {
    pub(super) queries: u64,
    pub(super) blocked: u64,
    /// The time of the last query, in milliseconds since the Unix epoch.
    pub(super) last_ms: u64,
}

/// The number of values that are counted at a time. When it is reached, the rarer half is forgotten.
const MAX_COUNTED: usize = 1_700;

/// The numbers of values that remain when an hour has ended.
pub(super) const KEPT_NAMES: usize = 50;
const KEPT_CLIENTS: usize = 200;

impl Ranking {
    pub(super) fn add(&mut self, entry: &EncodedEntry<'_>) {
        self.oldest_ms = self.oldest_ms.min(entry.first_ms);
        add(&mut self.clients, entry.client, Tally::of(entry));
        self.add_name(entry);
    }

    pub(super) fn add_name(&mut self, entry: &EncodedEntry<'_>) {
        let tally = Tally::of(entry);
        let names = if tally.blocked > 0 {
            &mut self.blocked_names
        } else {
            &mut self.names
        };
        add(names, entry.name, tally);
    }

    pub(super) fn merge(&mut self, other: &Self) {
        self.oldest_ms = self.oldest_ms.min(other.oldest_ms);
        for (own, other) in [
            (&mut self.names, &other.names),
            (&mut self.blocked_names, &other.blocked_names),
            (&mut self.clients, &other.clients),
        ] {
            other
                .iter()
                .for_each(|(value, tally)| add(own, value, *tally));
        }
    }

    pub(super) fn shorten(&mut self) {
        keep_most_frequent(&mut self.names, KEPT_NAMES);
        keep_most_frequent(&mut self.blocked_names, KEPT_NAMES);
        keep_most_frequent(&mut self.clients, KEPT_CLIENTS);
    }
}

impl Default for Ranking {
    fn default() -> Self {
        Self {
            oldest_ms: u64::MAX,
            names: Tallies::default(),
            blocked_names: Tallies::default(),
            clients: Tallies::default(),
        }
    }
}

impl Tally {
    fn of(entry: &EncodedEntry<'_>) -> Self {
        let queries = entry.count.into();
        let is_blocked = entry.outcome() == Some(RecordedOutcome::Blocked);
        Self {
            queries,
            blocked: if is_blocked { queries } else { 0 },
            last_ms: entry.last_ms(),
        }
    }
}

fn add(tallies: &mut Tallies, value: &[u8], tally: Tally) {
    if let Some(sum) = tallies.get_mut(value) {
        sum.queries = sum.queries.saturating_add(tally.queries);
        sum.blocked = sum.blocked.saturating_add(tally.blocked);
        sum.last_ms = sum.last_ms.max(tally.last_ms);
        return;
    }
    if tallies.len() >= MAX_COUNTED {
        keep_most_frequent(tallies, MAX_COUNTED / 2);
    }
    tallies.insert(value.into(), tally);
}

pub(super) fn keep_most_frequent(tallies: &mut Tallies, limit: usize) {
    if tallies.len() > limit {
        let mut all: Vec<_> = std::mem::take(tallies).into_iter().collect();
        all.select_nth_unstable_by_key(limit, |(_, tally)| Reverse((tally.queries, tally.last_ms)));
        tallies.extend(all.into_iter().take(limit));
    }
}
