//! The bounded history of queries in memory.
//!
//! New entries stay changeable for a minute, so that repeats can raise their counts. They are then
//! sealed into immutable chunks, which searches and the files share without copying them.

mod builder;
pub(crate) mod chunk;
mod intern;
mod recent;
pub(crate) mod segments;

use std::collections::VecDeque;

use self::builder::rebuild;
use self::recent::RecentEntries;
use self::segments::{HistorySegment, SegmentList};
use crate::entry::EncodedEntry;
use crate::limits::HistoryLimits;
use crate::statistics::Statistics;

/// The entries of one server, in the order of their IDs.
#[derive(Debug)]
pub(crate) struct QueryHistory {
    limits: HistoryLimits,
    sealed: SegmentList,
    /// The changeable entries, oldest first. Only the last set receives new entries.
    recent: VecDeque<RecentEntries>,
    /// The ID of the newest entry.
    last_id: u64,
    /// The counts of all entries that have been sealed.
    statistics: Statistics,
}

/// The number of sets of changeable entries. The older one only counts repeats.
const RECENT_SETS: usize = 2;

impl QueryHistory {
    pub(crate) fn new(limits: HistoryLimits) -> Self {
        Self {
            limits,
            sealed: SegmentList::default(),
            recent: VecDeque::new(),
            last_id: 0,
            statistics: Statistics::default(),
        }
    }

    /// Records one query, whose ID is ignored. Returns the ID of its entry, or `None` if it was
    /// only counted.
    #[inline]
    pub(crate) fn record(&mut self, query: &EncodedEntry<'_>) -> Option<u64> {
        if !self.limits.keeps_entries {
            self.statistics.add(query);
            return None;
        }
        if self.recent.iter_mut().any(|it| it.count_repeat(query)) {
            return None;
        }
        let newest = self.recent.back();
        if !newest.is_some_and(|it| it.accepts(query.first_ms, self.limits.recent_size)) {
            if self.recent.len() == RECENT_SETS {
                self.seal_oldest();
            }
            self.recent.push_back(RecentEntries::default());
        }
        self.last_id += 1;
        let id = self.last_id;
        self.recent.back_mut()?.push(&EncodedEntry { id, ..*query });
        Some(id)
    }

    /// Adds one query's duration and safe search to the statistics, also if it is a repeat.
    #[inline]
    pub(crate) fn measure(&mut self, time_ms: u64, duration_us: u32, is_safe_search: bool) {
        self.statistics
            .measure(time_ms, duration_us, is_safe_search);
    }

    /// Sets the source of an entry, unless it has been sealed.
    pub(crate) fn set_source(&mut self, id: u64, source: &str) {
        for recent in &mut self.recent {
            recent.set_source(id, source);
        }
    }

    /// Seals the entries that can no longer change at `now_ms`.
    pub(crate) fn seal(&mut self, now_ms: u64) {
        let is_final = |recent: &RecentEntries| !recent.may_be_repeated(now_ms);
        while self.recent.front().is_some_and(is_final) {
            self.seal_oldest();
        }
    }

    /// Removes the sealed entries that are too old.
    pub(crate) fn expire(&mut self, now_ms: u64) {
        self.sealed.expire(now_ms, &self.limits);
        self.statistics.expire(now_ms, self.limits.max_age_ms);
    }

    /// Returns the statistics, including the entries that can still change.
    pub(crate) fn statistics(&self, now_ms: u64) -> Statistics {
        let mut statistics = self.statistics.clone();
        for chunk in self.recent.iter().filter_map(RecentEntries::encode) {
            chunk.for_each_entry(|entry| statistics.add(entry));
        }
        statistics.expire(now_ms, self.limits.max_age_ms);
        statistics
    }

    /// Returns all entries as segments, oldest first. The changeable entries form the last one.
    pub(crate) fn snapshot(&self) -> Vec<HistorySegment> {
        let recent = self.recent.iter().filter_map(RecentEntries::encode);
        let recent = HistorySegment {
            number: self.sealed.next_number,
            chunks: recent.collect(),
        };
        let mut segments = self.sealed.segments.clone();
        segments.extend(Some(recent).filter(|it| !it.chunks.is_empty()));
        segments
    }

    /// Adds what was stored. The entries that are newer than the stored statistics are counted,
    /// such as those of a release that kept none.
    pub(crate) fn restore(
        &mut self,
        segments: Vec<HistorySegment>,
        next_number: u64,
        statistics: Option<Statistics>,
        now_ms: u64,
    ) {
        let is_empty = segments.is_empty() && statistics.is_none();
        self.restore_segments(segments, next_number);
        if is_empty {
            return;
        }
        let early = std::mem::replace(&mut self.statistics, statistics.unwrap_or_default());
        let counted_ms = self.statistics.newest_ms;
        self.statistics.add_early(early, self.limits.keeps_entries);
        for chunk in self
            .sealed
            .chunks()
            .filter(|chunk| chunk.header.newest_ms > counted_ms)
        {
            chunk.for_each_entry(|entry| {
                if entry.first_ms > counted_ms {
                    self.statistics.add(entry);
                }
            });
            // This bounds the memory. A clock that was ahead may have stamped the entries.
            let reached_ms = chunk.header.newest_ms.min(now_ms);
            self.statistics.expire(reached_ms, self.limits.max_age_ms);
        }
        self.drop_unwanted_entries();
    }

    /// Puts stored segments before the current entries, and numbers new segments from
    /// `next_number`. Current entries that are not newer than the stored ones are dropped, because
    /// they may be the same.
    fn restore_segments(&mut self, segments: Vec<HistorySegment>, next_number: u64) {
        if segments.is_empty() && self.sealed.segments.is_empty() {
            self.sealed.next_number = next_number;
            return;
        }
        self.seal_all();
        let restored = SegmentList {
            segments,
            next_number,
        };
        let headers = || restored.chunks().map(|chunk| chunk.header);
        let newest_ms = headers().map(|it| it.newest_ms).max();
        self.last_id = headers().map(|it| it.last_id).fold(self.last_id, u64::max);
        let current = std::mem::replace(&mut self.sealed, restored);
        for segment in current.segments {
            let chunks = rebuild(&segment.chunks, |entry| {
                if newest_ms.is_some() {
                    self.last_id += 1;
                    entry.id = self.last_id;
                }
                Some(entry.first_ms) > newest_ms
            });
            for chunk in chunks {
                self.sealed.append(chunk, &self.limits);
            }
        }
        self.sealed.evict(&self.limits);
    }

    /// Removes all entries.
    pub(crate) fn clear(&mut self) {
        self.recent.clear();
        self.statistics = Statistics::default();
        self.sealed.segments.clear();
    }

    /// Removes the entries of the encoded clients for which `is_removed` is true.
    pub(crate) fn remove_clients(&mut self, is_removed: impl Fn(&[u8]) -> bool) {
        // The rankings of names would be lost for nothing, because no entries could restore them.
        if !self.limits.keeps_entries && !self.statistics.has_client(&is_removed) {
            return;
        }
        self.seal_all();
        self.statistics.remove_clients(&is_removed);
        for chunk in self.sealed.chunks() {
            chunk.for_each_entry(|entry| self.statistics.recount(entry, is_removed(entry.client)));
        }
        self.sealed.remove_clients(is_removed);
    }

    pub(crate) fn set_limits(&mut self, limits: HistoryLimits) {
        self.limits = limits;
        self.sealed.evict(&limits);
        self.drop_unwanted_entries();
    }

    pub(crate) fn limits(&self) -> HistoryLimits {
        self.limits
    }

    /// Returns the ID of the newest entry.
    pub(crate) fn last_id(&self) -> u64 {
        self.last_id
    }

    pub(crate) fn entry_count(&self) -> u64 {
        let recent = self.recent.iter().map(RecentEntries::entry_count);
        let sealed = self.sealed.chunks().map(|chunk| chunk.header.entries);
        recent.chain(sealed).sum()
    }

    /// Returns the memory that the entries occupy, in bytes.
    pub(crate) fn size(&self) -> usize {
        self.sealed.size() + self.recent.iter().map(RecentEntries::size).sum::<usize>()
    }

    /// Removes all entries, but not their counts, if only the statistics are to be kept.
    fn drop_unwanted_entries(&mut self) {
        if !self.limits.keeps_entries {
            self.seal_all();
            self.sealed.segments.clear();
        }
    }

    fn seal_oldest(&mut self) {
        if let Some(chunk) = self.recent.pop_front().and_then(|it| it.encode()) {
            chunk.for_each_entry(|entry| self.statistics.add(entry));
            self.sealed.append(chunk, &self.limits);
        }
    }

    fn seal_all(&mut self) {
        while !self.recent.is_empty() {
            self.seal_oldest();
        }
    }
}

#[cfg(test)]
mod tests;
