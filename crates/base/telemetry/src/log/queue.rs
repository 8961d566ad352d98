//! The bounded queue between logging threads and standard output.
//!
//! Lines are appended to one buffer under a lock that is held only for the copy. A dedicated thread
//! swaps the buffer for an empty one and writes it. If standard output stalls, the buffer fills and
//! further lines are dropped and counted. If a write fails (a closed pipe, a full disk), its lines
//! are dropped and counted. Only the writer thread ever blocks on standard output.
//!
//! Queries are queued unformatted. The writer collects them for [`BATCH_DELAY`], so that a busy
//! server neither wakes it nor writes for each query.

use std::io::{
    ErrorKind, Write, {self},
};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};
use std::{fmt, mem, thread};

use parking_lot::{Condvar, Mutex, MutexGuard};

use super::LogFormat;
use super::queries::{QueryLineFormatter, QueuedQueries};
use crate::query_log::{QueryLogEntry, QueryLogFormat};

/// A bounded queue of log lines, drained by a writer thread.
pub(super) struct LogQueue {
    state: Mutex<LogQueueState>,
    /// Wakes the writer when there are lines to write or the queue is closed.
    work: Condvar,
    /// Wakes flushing threads when a write has finished.
    written: Condvar,
    dropped: DroppedLineCounter,
}

/// A shared counter of log lines that were dropped because standard output was slow or failed.
#[derive(Debug, Clone, Default)]
pub struct DroppedLineCounter(Arc<AtomicU64>);

/// The mutex-protected state of a [`LogQueue`].
#[derive(Debug, Default)]
struct LogQueueState {
    pending: LogBatch,
    /// Whether the writer is currently writing a buffer.
    writing: bool,
    /// Whether new lines are rejected. The writer exits once `pending` is empty.
    closed: bool,
}

/// The contents of a [`LogQueue`], which the writer takes all at once.
#[derive(Debug, Default)]
struct LogBatch {
    /// Whole lines, each with its line end.
    lines: Vec<u8>,
    queries: QueuedQueries,
}

/// The consumer of the log queue, which writes lines to the output.
struct LogWriter<W> {
    sink: W,
    /// Whether the last write failed in the middle of a line.
    torn: bool,
}

impl LogQueue {
    /// Creates a queue and the thread that writes it to `sink`.
    pub(super) fn spawn<W>(sink: W, format: LogFormat) -> io::Result<Arc<Self>>
    where
        W: Write + Send + 'static,
    {
        let queue = Arc::new(Self {
            state: Mutex::default(),
            work: Condvar::new(),
            written: Condvar::new(),
            dropped: DroppedLineCounter::default(),
        });
        let writer = LogWriter { sink, torn: false };
        let lines = Arc::clone(&queue);
        // This thread is never joined, because it may be stuck in a write forever.
        thread::Builder::new()
            .name("log-writer".to_owned())
            .spawn(move || writer.run(&lines, format))?;
        Ok(queue)
    }

    /// Queues one log line, which includes its line end. If the queue is full, drops the line and
    /// counts the loss.
    pub(super) fn push(&self, line: &[u8]) {
        let Some(mut state) = self.lock_with_room(line.len()) else {
            return;
        };
        let is_first = state.pending.lines.is_empty();
        state.pending.lines.extend_from_slice(line);
        drop(state);
        if is_first {
            self.work.notify_one();
        }
    }

    /// Queues the line for a query, or drops it as [`Self::push`] does.
    pub(super) fn push_query(
        &self,
        template: &Arc<QueryLogFormat>,
        entry: &QueryLogEntry<'_>,
        time: SystemTime,
    ) {
        let Some(mut state) = self.lock_with_room(size_of_val(entry) + entry.name.len()) else {
            return;
        };
        let is_first = state.pending.is_empty();
        let LogBatch { lines, queries } = &mut state.pending;
        queries.push(template, entry, time, lines.len());
        drop(state);
        if is_first {
            self.work.notify_one();
        }
    }

    /// Locks the state if the queue can take `size` more bytes. Otherwise counts a dropped line.
    fn lock_with_room(&self, size: usize) -> Option<MutexGuard<'_, LogQueueState>> {
        let state = self.state.lock();
        if state.closed || state.pending.size().saturating_add(size) > QUEUE_BYTES {
            self.dropped.add(1);
            return None;
        }
        Some(state)
    }

    /// Rejects further lines, and lets the writer exit after the last queued one.
    pub(super) fn close(&self) {
        self.state.lock().closed = true;
        self.work.notify_one();
    }

    /// Waits up to `limit` for all queued lines to be written. Returns `false` on timeout.
    pub(super) fn flush(&self, limit: Duration) -> bool {
        let busy = |state: &mut LogQueueState| state.writing || !state.pending.is_empty();
        let outcome = self
            .written
            .wait_while_for(&mut self.state.lock(), busy, limit);
        !outcome.timed_out()
    }

    pub(super) fn dropped_lines(&self) -> DroppedLineCounter {
        self.dropped.clone()
    }

    /// Waits for queued log lines and takes them, leaving the `empty` buffer in their place.
    /// Returns `None` once the queue is closed and drained.
    fn take(&self, empty: LogBatch) -> Option<LogBatch> {
        let idle = |state: &mut LogQueueState| state.pending.is_empty() && !state.closed;
        let mut state = self.state.lock();
        self.work.wait_while(&mut state, idle);
        let has_only_queries =
            |state: &mut LogQueueState| state.pending.lines.is_empty() && !state.closed;
        self.work
            .wait_while_for(&mut state, has_only_queries, BATCH_DELAY);
        if state.pending.is_empty() {
            return None;
        }
        state.writing = true;
        Some(mem::replace(&mut state.pending, empty))
    }

    /// Marks the current write as finished and wakes flushing threads.
    fn finish_write(&self) {
        self.state.lock().writing = false;
        self.written.notify_all();
    }
}

impl LogBatch {
    fn is_empty(&self) -> bool {
        self.lines.is_empty() && self.queries.is_empty()
    }

    /// Returns the number of bytes that the batch occupies.
    fn size(&self) -> usize {
        self.lines.len() + self.queries.size()
    }
}

impl fmt::Debug for LogQueue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LogQueue")
            .field("dropped", &self.dropped)
            .finish_non_exhaustive()
    }
}

impl DroppedLineCounter {
    /// Returns the number of lines dropped since startup.
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    fn add(&self, lines: u64) {
        self.0.fetch_add(lines, Ordering::Relaxed);
    }
}

impl<W: Write> LogWriter<W> {
    /// Writes until the queue is closed and empty.
    fn run(mut self, queue: &LogQueue, format: LogFormat) {
        let mut formatter = QueryLineFormatter::new(format);
        let mut spare = LogBatch::default();
        let mut chunk = Vec::new();
        while let Some(mut batch) = queue.take(mem::take(&mut spare)) {
            let lost = self.write_batch(&batch, &mut formatter, &mut chunk);
            queue.dropped.add(lost);
            queue.finish_write();
            batch.queries.clear();
            batch.lines.clear();
            batch.lines.shrink_to(SPARE_BYTES);
            chunk.shrink_to(2 * SPARE_BYTES);
            spare = batch;
        }
    }

    /// Writes the lines and queries of a batch in the order in which they were queued, and returns
    /// how many were lost. `chunk` is an empty scratch buffer.
    fn write_batch(
        &mut self,
        batch: &LogBatch,
        formatter: &mut QueryLineFormatter,
        chunk: &mut Vec<u8>,
    ) -> u64 {
        let mut lost = 0;
        let mut copied = 0;
        for query in batch.queries.iter() {
            chunk.extend_from_slice(&batch.lines[copied..query.preceding_bytes]);
            copied = query.preceding_bytes;
            formatter.write(&query, chunk);
            if chunk.len() >= SPARE_BYTES {
                lost += self.write(chunk);
                chunk.clear();
            }
        }
        for lines in [chunk.as_slice(), &batch.lines[copied..]] {
            if !lines.is_empty() {
                lost += self.write(lines);
            }
        }
        chunk.clear();
        lost
    }

    /// Writes `lines` and returns how many of them were lost.
    fn write(&mut self, lines: &[u8]) -> u64 {
        // A line cut off by a failed write must not swallow the next one.
        if self.torn && self.write_all(b"\n") != 1 {
            return count_lines(lines);
        }
        let written = self.write_all(lines);
        let (done, rest) = lines.split_at(written);
        self.torn = !rest.is_empty() && done.last().is_some_and(|&byte| byte != b'\n');
        count_lines(rest)
    }

    /// Writes as much of `bytes` as possible and returns the number of bytes written.
    fn write_all(&mut self, bytes: &[u8]) -> usize {
        let mut written = 0;
        while let Some(rest) = bytes.get(written..)
            && !rest.is_empty()
        {
            match self.sink.write(rest) {
                Ok(0) => break,
                Ok(count) => written += count,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                // Standard output may be a non-blocking pipe.
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    thread::park_timeout(RETRY_INTERVAL);
                }
                Err(_) => break,
            }
        }
        written
    }
}

/// Counts the line ends in `lines`.
fn count_lines(lines: &[u8]) -> u64 {
    lines.iter().map(|&byte| u64::from(byte == b'\n')).sum()
}

/// Maximum size of the queued lines in bytes. The writer may hold as much again.
pub(super) const QUEUE_BYTES: usize = 4 << 20;

/// The buffer capacity in bytes that the log writer keeps between writes.
const SPARE_BYTES: usize = 64 << 10;

/// The time for which the writer collects queries before it formats them.
const BATCH_DELAY: Duration = Duration::from_millis(5);

/// The delay before retrying a write to a full non-blocking pipe.
const RETRY_INTERVAL: Duration = Duration::from_millis(5);

#[cfg(test)]
mod tests {
    use std::fs::OpenOptions;
    use std::io::{PipeReader, Read as _, pipe};
    use std::time::Instant;

    use super::*;

    #[test]
    fn lines_arrive_whole_and_in_order() {
        let (reader, queue) = piped();
        for number in 0..1000 {
            queue.push(format!("line {number}\n").as_bytes());
        }
        queue.close();

        let text = read_all(reader);

        let expected: String = (0..1000).map(|number| format!("line {number}\n")).collect();
        assert_eq!(text, expected);
        assert_eq!(queue.dropped_lines().get(), 0);
    }

    #[test]
    fn a_stalled_reader_neither_blocks_nor_grows_the_queue() {
        let (reader, queue) = piped();
        let line = format!("{}\n", "x".repeat(1023));
        let count = 4 * QUEUE_BYTES / line.len();

        let start = now();
        for _ in 0..count {
            queue.push(line.as_bytes());
        }
        let pushed = start.elapsed();
        let flushed = queue.flush(Duration::from_millis(50));

        assert!(pushed < Duration::from_secs(5), "pushing took {pushed:?}");
        assert!(!flushed, "a stalled reader cannot be flushed to");
        assert!(queue.state.lock().pending.size() <= QUEUE_BYTES);
        let dropped = queue.dropped_lines().get();
        assert!(dropped > 0);

        // When the reader resumes, every line has either arrived or been counted as dropped.
        queue.close();
        let text = read_all(reader);
        assert!(text.lines().all(|read| read.len() == 1023));
        assert_eq!(
            text.lines().count() as u64 + queue.dropped_lines().get(),
            count as u64
        );
    }

    #[test]
    fn a_closed_pipe_counts_and_keeps_going() {
        let (reader, queue) = piped();
        drop(reader);

        queue.push(b"one\n");
        assert!(queue.flush(LONG));
        queue.push(b"two\nthree\n");
        assert!(queue.flush(LONG));

        assert_eq!(queue.dropped_lines().get(), 3);
    }

    #[test]
    fn a_full_disk_counts_and_keeps_going() {
        let full = OpenOptions::new()
            .write(true)
            .open("/dev/full")
            .expect("/dev/full exists");
        let queue = LogQueue::spawn(full, LogFormat::Text).expect("the thread starts");

        queue.push(b"one\n");
        assert!(queue.flush(LONG));

        assert_eq!(queue.dropped_lines().get(), 1);
    }

    #[test]
    fn a_line_cut_off_does_not_swallow_the_next() {
        let sink = LimitedSink {
            room: 6,
            out: Vec::new(),
        };
        let mut writer = LogWriter { sink, torn: false };

        let lost = writer.write(b"one\ntwo\n");
        writer.sink.room = 100;
        let lost_later = writer.write(b"three\n");

        assert_eq!((lost, lost_later), (1, 0));
        assert_eq!(writer.sink.out, b"one\ntw\nthree\n");
    }

    #[test]
    fn a_closed_queue_drops_and_counts() {
        let (_reader, queue) = piped();
        queue.close();

        queue.push(b"late\n");

        assert_eq!(queue.dropped_lines().get(), 1);
    }

    const LONG: Duration = Duration::from_secs(20);

    /// A sink that accepts `room` bytes and then fails.
    struct LimitedSink {
        room: usize,
        out: Vec<u8>,
    }

    impl Write for LimitedSink {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            let count = bytes.len().min(self.room);
            if count == 0 {
                return Err(ErrorKind::StorageFull.into());
            }
            self.room -= count;
            self.out.extend_from_slice(&bytes[..count]);
            Ok(count)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    /// A queue that writes to a pipe.
    fn piped() -> (PipeReader, Arc<LogQueue>) {
        let (reader, writer) = pipe().expect("a pipe");
        (
            reader,
            LogQueue::spawn(writer, LogFormat::Text).expect("the thread starts"),
        )
    }

    /// Reads until the writer closes the pipe.
    fn read_all(mut reader: PipeReader) -> String {
        let mut text = String::new();
        reader.read_to_string(&mut text).expect("lines are UTF-8");
        text
    }

    #[expect(clippy::disallowed_methods, reason = "a test measures real time")]
    fn now() -> Instant {
        Instant::now()
    }
}
