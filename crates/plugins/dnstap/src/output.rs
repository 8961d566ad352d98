//! Buffered dnstap outputs: a bounded buffer for each destination, and the task that drains it.

use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use std::{io, mem};

use parking_lot::Mutex;
use portolan_client::ServerEndpoint;
use portolan_config::Located;
use portolan_daemon::{Plugin, PluginBlock, PluginServices};
use portolan_metrics::Metric as _;
use portolan_problems::ProblemReporter;
use portolan_runtime::{Backoff, Tasks, UsagePool};
use prometheus::IntCounter;
use tokio::sync::Notify;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::directive::DnstapSettings;
use crate::file::DnstapFile;
use crate::frame::ControlFrame;
use crate::logger::DnstapLogger;
use crate::problems::{DNSTAP_FAILS, dnstap_fails};
use crate::socket::CollectorConnection;

/// The registry of the process's dnstap outputs. Server blocks and reloads that name the same
/// destination share one output.
#[derive(Debug)]
pub(crate) struct DnstapOutputs {
    /// The outputs in use, by destination name.
    open: UsagePool<String, DnstapOutput>,
    /// The counter `portolan_dnstap_dropped_total`, of queries that could not be logged.
    dropped: IntCounter,
    tasks: Tasks,
}

/// A handle for queueing dnstap frames to one destination. Dropping it ends the stream.
#[derive(Debug)]
pub(crate) struct DnstapOutput {
    buffer: Arc<DnstapFrameQueue>,
    /// Stops the writer task when dropped.
    _stop: DropGuard,
}

/// The socket or file that dnstap frames are written to.
#[derive(Clone, Debug)]
pub(crate) enum DnstapDestination {
    /// A collector that listens on a socket.
    Socket(ServerEndpoint),
    /// A file.
    File(PathBuf),
}

/// The queue of frames between the query path and the writer task.
#[derive(Debug)]
struct DnstapFrameQueue {
    batch: Mutex<DnstapFrameBatch>,
    /// Wakes the writer task when frames are added.
    filled: Notify,
    /// Counts the query and response pairs that were dropped instead of logged.
    dropped: IntCounter,
}

/// Encoded frames that are written in one call.
#[derive(Debug, Default)]
struct DnstapFrameBatch {
    frames: Vec<u8>,
    /// The number of query and response pairs in `frames`.
    exchanges: u64,
}

/// The task that writes buffered frames to one dnstap destination.
struct DnstapWriter {
    /// The destination's name in logs.
    name: String,
    buffer: Arc<DnstapFrameQueue>,
    is_failing: bool,
    /// Reports a problem for as long as writing to the destination fails.
    reporter: ProblemReporter,
    stop: CancellationToken,
}

impl Plugin for DnstapOutputs {
    type Directive = DnstapSettings;
    // The blocks hold the outputs.
    type Plan = ();

    fn new(services: &PluginServices) -> anyhow::Result<Self> {
        let help = "Queries that were not written to a dnstap destination.";
        Ok(Self {
            open: UsagePool::default(),
            dropped: IntCounter::declare(
                &services.registry,
                ("portolan_dnstap_dropped_total", help),
            )?,
            tasks: services.tasks.clone(),
        })
    }

    async fn prepare(
        &mut self,
        (): &mut Self::Plan,
        directives: &[Located<DnstapSettings>],
        block: &mut PluginBlock<'_>,
    ) -> anyhow::Result<()> {
        for directive in directives {
            block
                .additions
                .logs
                .push(Box::new(DnstapLogger::open(directive, self)?));
        }
        Ok(())
    }
}

impl DnstapOutputs {
    /// Returns the output for the destination `name`, starting it if needed. A file is opened
    /// immediately, while the process may still be root; a collector is connected in the
    /// background.
    ///
    /// # Errors
    ///
    /// Fails if the file cannot be opened.
    pub(crate) fn open(
        &self,
        name: String,
        destination: DnstapDestination,
    ) -> io::Result<Arc<DnstapOutput>> {
        if let Some(output) = self.open.get(&name) {
            return Ok(output);
        }
        let buffer = Arc::new(DnstapFrameQueue {
            batch: Mutex::default(),
            filled: Notify::new(),
            dropped: self.dropped.clone(),
        });
        let tasks = self.tasks.child();
        let writer = DnstapWriter {
            name: name.clone(),
            buffer: Arc::clone(&buffer),
            is_failing: false,
            reporter: ProblemReporter::new(),
            stop: tasks.token().clone(),
        };
        match destination {
            DnstapDestination::File(path) => {
                tasks.spawn_to_end(writer.run_file(DnstapFile::open(&path)?))
            }
            DnstapDestination::Socket(address) => tasks.spawn_to_end(writer.run_socket(address)),
        };
        let output = DnstapOutput {
            buffer,
            _stop: tasks.cancel_on_drop(),
        };
        Ok(self.open.insert(name, output))
    }
}

impl DnstapOutput {
    /// Queues the frames of one query and its response. They are dropped if the buffer would exceed
    /// `capacity` bytes.
    pub(crate) fn send(&self, frames: &[u8], capacity: usize) {
        let mut batch = self.buffer.batch.lock();
        if batch.frames.len() + frames.len() > capacity {
            self.buffer.dropped.inc();
            return;
        }
        batch.frames.extend(frames);
        batch.exchanges += 1;
        drop(batch);
        self.buffer.filled.notify_one();
    }
}

impl DnstapWriter {
    /// Writes to a file until the task is cancelled.
    async fn run_file(mut self, mut file: DnstapFile) {
        while let Some(DnstapFrameBatch { frames, exchanges }) = self.next().await {
            let Ok((written, back)) = spawn_blocking(move || (file.write(&frames), file)).await
            else {
                return;
            };
            file = back;
            if let Err(error) = self.record_write(written, exchanges) {
                self.report(true, &error);
            }
        }
        // Ignore errors, because readers cope with a missing STOP.
        drop(spawn_blocking(move || file.write(&ControlFrame::Stop.encode())).await);
    }

    /// Writes to a collector until the task is cancelled, reconnecting with backoff.
    async fn run_socket(mut self, address: ServerEndpoint) {
        let stop = self.stop.clone();
        let mut backoff = Backoff::new(MIN_RETRY_DELAY, MAX_RETRY_DELAY);
        let writing = async {
            while let Err(error) = self.stream(&address).await {
                if !self.is_failing {
                    backoff.reset();
                }
                self.report(false, &error);
                sleep(backoff.next(rand::random())).await;
            }
        };
        let ended = async {
            stop.cancelled().await;
            sleep(SHUTDOWN_GRACE).await;
        };
        tokio::select! {
            () = writing => {}
            () = ended => {}
        }
    }

    /// Connects once and writes frames until an error occurs or the task is cancelled.
    async fn stream(&mut self, address: &ServerEndpoint) -> io::Result<()> {
        let mut collector = CollectorConnection::connect(address).await?;
        let mut settled = pin!(sleep(RECOVERY_DELAY));
        loop {
            let batch = tokio::select! {
                biased;
                error = collector.closed() => return Err(error),
                batch = self.next() => batch,
                () = &mut settled, if self.is_failing => {
                    self.recovered();
                    continue;
                }
            };
            let Some(batch) = batch else {
                // Some collectors close the connection without a FINISH.
                drop(collector.finish().await);
                return Ok(());
            };
            self.record_write(collector.write(&batch.frames).await, batch.exchanges)?;
        }
    }

    /// Waits for the next batch. Returns `None` once the buffer is empty and the task is cancelled.
    /// Cancel safe.
    async fn next(&self) -> Option<DnstapFrameBatch> {
        loop {
            let is_stopped = self.stop.is_cancelled();
            let batch = mem::take(&mut *self.buffer.batch.lock());
            if batch.exchanges > 0 {
                return Some(batch);
            }
            if is_stopped {
                return None;
            }
            self.stop
                .run_until_cancelled(self.buffer.filled.notified())
                .await;
        }
    }

    /// Records the result of writing a batch: clears the problem on success, and counts the
    /// exchanges as dropped on failure.
    fn record_write(&mut self, written: io::Result<()>, exchanges: u64) -> io::Result<()> {
        match written {
            Ok(()) => self.recovered(),
            Err(_) => self.buffer.dropped.inc_by(exchanges),
        }
        written
    }

    fn report(&mut self, is_file: bool, error: &io::Error) {
        self.is_failing = true;
        let problem = dnstap_fails(&self.name, is_file, error);
        self.reporter.raise_with(problem, |problem| {
            tracing::warn!(
                plugin = "dnstap",
                to = self.name,
                %error,
                problem = problem.kind.code,
                hint = &problem.remedy,
                "cannot write dnstap"
            );
        });
    }

    fn recovered(&mut self) {
        if mem::take(&mut self.is_failing) {
            self.reporter.clear(DNSTAP_FAILS, &self.name);
        }
    }
}

/// The time after which an idle connection is treated as working again.
const RECOVERY_DELAY: Duration = Duration::from_secs(1);

/// The delay before the first reconnect.
const MIN_RETRY_DELAY: Duration = Duration::from_millis(100);

/// The maximum delay between reconnects.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(5);

/// The time allowed for sending the last frames at shutdown.
const SHUTDOWN_GRACE: Duration = Duration::from_millis(500);
