//! The buffers through which workers pass records to the collector without waiting.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::Thread;

use parking_lot::Mutex;
use prometheus::IntCounter;

use super::record::MAX_RECORD_LEN;

/// A set of buffers of fixed capacity.
///
/// Each thread has a buffer of its own. If that is full or being emptied, the thread takes the next
/// one, so it never waits for a lock.
#[derive(Debug)]
pub(crate) struct RecordBuffers {
    buffers: Box<[RecordBuffer]>,
    /// The number of queries that were not recorded for lack of room.
    pub(crate) dropped: IntCounter,
    /// Whether the collector sleeps until the next record, rather than for a short interval.
    pub(super) is_collector_idle: AtomicBool,
    pub(super) collector: OnceLock<Thread>,
}

/// One buffer, aligned so that two threads do not share a cache line.
#[derive(Debug, Default)]
#[repr(align(128))]
struct RecordBuffer(Mutex<Vec<u8>>);

const MIN_BUFFERS: usize = 4;
const MAX_BUFFERS: usize = 64;

/// The smallest capacity of a buffer, in bytes.
const MIN_CAPACITY: usize = 8 << 10;

/// The number of bytes in a buffer at which the collector is woken early. Emptying the buffers often
/// keeps most of their memory untouched.
const WAKE_LEN: usize = 32 << 10;

static NEXT_THREAD_NUMBER: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    static THREAD_NUMBER: usize = NEXT_THREAD_NUMBER.fetch_add(1, Ordering::Relaxed);
}

impl RecordBuffers {
    /// Creates buffers without capacity for `threads` threads.
    pub(crate) fn new(threads: usize, dropped: IntCounter) -> Self {
        let count = threads.clamp(MIN_BUFFERS, MAX_BUFFERS).next_power_of_two();
        Self {
            buffers: (0..count).map(|_| RecordBuffer::default()).collect(),
            dropped,
            is_collector_idle: AtomicBool::new(false),
            collector: OnceLock::new(),
        }
    }

    /// Sets the total capacity of the buffers in bytes, and keeps their records.
    pub(crate) fn resize(&self, size: usize) {
        let capacity = (size / self.buffers.len()).max(MIN_CAPACITY);
        for buffer in &self.buffers {
            let mut bytes = buffer.0.lock();
            let room = capacity.saturating_sub(bytes.len());
            bytes.reserve_exact(room);
            bytes.shrink_to(capacity);
        }
    }

    /// Calls `write` with a buffer that has room for one record, or counts the record as dropped.
    #[inline]
    pub(super) fn append(&self, write: impl FnOnce(&mut Vec<u8>)) {
        // The number of buffers is a power of two.
        let own = THREAD_NUMBER.with(|number| number & (self.buffers.len() - 1));
        let (before, after) = self.buffers.split_at(own);
        let mut unlocked = after.iter().chain(before).filter_map(|it| it.0.try_lock());
        let Some(mut bytes) = unlocked.find(|it| it.capacity() - it.len() >= MAX_RECORD_LEN) else {
            self.dropped.inc();
            return;
        };
        let wake_len = WAKE_LEN.min(bytes.capacity() / 2);
        let was_short = bytes.len() < wake_len;
        write(&mut bytes);
        let has_become_long = was_short && bytes.len() >= wake_len;
        drop(bytes);
        let is_idle = &self.is_collector_idle;
        if has_become_long
            || (is_idle.load(Ordering::Relaxed) && is_idle.swap(false, Ordering::Relaxed))
        {
            self.wake_collector();
        }
    }

    /// Moves all records to the end of `out`.
    pub(super) fn drain(&self, out: &mut Vec<u8>) {
        for buffer in &self.buffers {
            let mut bytes = buffer.0.lock();
            out.reserve_exact(bytes.len());
            out.append(&mut bytes);
        }
    }

    pub(super) fn wake_collector(&self) {
        if let Some(collector) = self.collector.get() {
            collector.unpark();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_writer_neither_waits_nor_allocates_and_counts_what_it_drops() {
        let buffers = RecordBuffers::new(4, IntCounter::new("dropped", "help").unwrap());
        buffers.resize(4 * MIN_CAPACITY);
        let locked = buffers.buffers[2].0.lock();
        for _ in 0..100 {
            buffers.append(|out| out.extend_from_slice(&[0; 1_000]));
        }
        drop(locked);
        for buffer in &buffers.buffers {
            assert_eq!(buffer.0.lock().capacity(), MIN_CAPACITY);
        }
        let mut drained = Vec::new();
        buffers.drain(&mut drained);
        assert_eq!((drained.len(), buffers.dropped.get()), (21_000, 79));
    }
}
