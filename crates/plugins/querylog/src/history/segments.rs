//! The sealed part of the history, and the choice of the entries that leave it.

use std::sync::Arc;

use super::builder::rebuild;
use super::chunk::SealedChunk;
use crate::entry::{EncodedEntry, RecordedClient};
use crate::limits::HistoryLimits;

/// Consecutive chunks that are stored in one file and evicted together.
#[derive(Clone, Debug)]
pub(crate) struct HistorySegment {
    /// The number in the file's name. Later segments have higher numbers.
    pub(crate) number: u64,
    pub(crate) chunks: Vec<Arc<SealedChunk>>,
}

/// The segments of a history.
#[derive(Debug, Default)]
pub(super) struct SegmentList {
    /// The segments, oldest first. None is empty.
    pub(super) segments: Vec<HistorySegment>,
    pub(super) next_number: u64,
}

/// The number of chunks beyond which those of joined segments are merged, to save their overhead.
const MAX_JOINED_CHUNKS: usize = 8;

impl HistorySegment {
    /// Returns the memory that the chunks occupy, in bytes.
    pub(crate) fn size(&self) -> usize {
        self.chunks.iter().map(|chunk| chunk.size()).sum()
    }

    fn retain(&mut self, keep: impl Fn(&EncodedEntry<'_>) -> bool) {
        self.chunks = rebuild(&self.chunks, |entry| keep(entry));
    }

    fn has_client(&self, is_wanted: impl Fn(&[u8]) -> bool) -> bool {
        self.chunks
            .iter()
            .flat_map(|chunk| chunk.client_weights())
            .any(|share| is_wanted(share.client))
    }
}

impl SegmentList {
    pub(super) fn chunks(&self) -> impl Iterator<Item = &Arc<SealedChunk>> {
        self.segments.iter().flat_map(|segment| &segment.chunks)
    }

    pub(super) fn size(&self) -> usize {
        self.segments.iter().map(HistorySegment::size).sum()
    }

    /// Adds the newest chunk, and evicts old entries if the history is then too large.
    pub(super) fn append(&mut self, chunk: Arc<SealedChunk>, limits: &HistoryLimits) {
        let mut room = limits.segment_size;
        if let Some(last) = self.segments.last_mut()
            && last.size() + chunk.size() > room
            && last.chunks.len() > 1
        {
            // Merging the chunks stores their names only once. The segment continues only if that
            // frees enough room to be worth another merge.
            last.retain(|_| true);
            room /= 2;
        }
        match self.segments.last_mut() {
            Some(last) if last.size() + chunk.size() <= room => last.chunks.push(chunk),
            _ => {
                self.segments.push(HistorySegment {
                    number: self.next_number,
                    chunks: vec![chunk],
                });
                self.next_number += 1;
            }
        }
        self.evict(limits);
    }

    /// Removes the oldest entries until the rest fit. While one client has more than half of the
    /// history, only its entries are removed.
    pub(super) fn evict(&mut self, limits: &HistoryLimits) {
        while self.size() > limits.sealed_size {
            let dominant = self.dominant_device();
            let is_evicted = |client: &[u8]| {
                let device = dominant.as_deref();
                device.is_none_or(|device| device == RecordedClient::device(client))
            };
            let Some(oldest) = self
                .segments
                .iter_mut()
                .find(|segment| segment.has_client(is_evicted))
            else {
                self.segments.clear();
                return;
            };
            if oldest.size() > 4 * limits.segment_size {
                // The segment was made under a much higher limit, so part of it may still fit.
                let mut ids = Vec::new();
                for chunk in &oldest.chunks {
                    chunk.for_each_entry(|it| ids.extend(is_evicted(it.client).then_some(it.id)));
                }
                let last = ids.get(ids.len() / 4).copied().unwrap_or_default();
                oldest.retain(|entry| entry.id > last || !is_evicted(entry.client));
            } else if dominant.is_some() {
                oldest.retain(|entry| !is_evicted(entry.client));
            } else {
                oldest.chunks.clear();
            }
            self.join_small_segments(limits);
        }
    }

    /// Removes the entries whose last query is older than `max_age`. A segment that also has newer
    /// entries is rewritten only after a further eighth of that time, to limit writes to the disk.
    pub(super) fn expire(&mut self, now_ms: u64, limits: &HistoryLimits) {
        let cutoff = now_ms.saturating_sub(limits.max_age_ms);
        let overdue = cutoff.saturating_sub(limits.max_age_ms / 8);
        for segment in &mut self.segments {
            let headers = || segment.chunks.iter().map(|chunk| chunk.header);
            if headers().all(|header| header.newest_ms < cutoff) {
                segment.chunks.clear();
            } else if headers().any(|header| header.oldest_ms < overdue) {
                segment.retain(|entry| entry.last_ms() >= cutoff);
            }
        }
        self.segments.retain(|segment| !segment.chunks.is_empty());
    }

    /// Removes the entries of the encoded clients for which `is_removed` is true.
    pub(super) fn remove_clients(&mut self, is_removed: impl Fn(&[u8]) -> bool) {
        for segment in &mut self.segments {
            if segment.has_client(&is_removed) {
                segment.retain(|entry| !is_removed(entry.client));
            }
        }
        self.segments.retain(|segment| !segment.chunks.is_empty());
    }

    /// Returns the device whose entries take more than half of the space, if there is one.
    fn dominant_device(&self) -> Option<Vec<u8>> {
        let weights = || self.chunks().flat_map(|chunk| chunk.client_weights());
        // The Boyer-Moore majority vote needs no memory, however many clients there are.
        let mut candidate: &[u8] = &[];
        let mut lead: u64 = 0;
        for it in weights() {
            let device = RecordedClient::device(it.client);
            if device == candidate {
                lead += it.weight;
                continue;
            }
            if it.weight > lead {
                candidate = device;
            }
            lead = lead.abs_diff(it.weight);
        }

        let own: u64 = weights()
            .filter(|share| RecordedClient::device(share.client) == candidate)
            .map(|share| share.weight)
            .sum();
        let total: u64 = weights().map(|share| share.weight).sum();
        (own > total / 2).then(|| candidate.to_vec())
    }

    /// Drops empty segments, and joins neighbors that evictions have left small, so that the
    /// number of files stays bounded.
    fn join_small_segments(&mut self, limits: &HistoryLimits) {
        self.segments.retain(|segment| !segment.chunks.is_empty());
        self.segments.dedup_by(|later, earlier| {
            let is_small = earlier.size() + later.size() <= limits.segment_size / 2;
            if is_small {
                earlier.chunks.append(&mut later.chunks);
                if earlier.chunks.len() > MAX_JOINED_CHUNKS {
                    earlier.retain(|_| true);
                }
            }
            is_small
        });
    }
}
