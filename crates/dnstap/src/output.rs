//! Frames on their way out: a bounded buffer, and the task that empties it.

use std::collections::BTreeMap;
use std::io;
use std::mem;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;
use std::sync::Weak;
use std::time::Duration;

use portolan_problems::ProblemReporter;
use portolan_transport::Backoff;
use portolan_transport::ServerEndpoint;
use prometheus::IntCounter;
use prometheus::Registry;
use tokio::sync::Notify;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tokio_util::sync::DropGuard;
use tokio_util::task::TaskTracker;

use crate::file::FrameFile;
use crate::frame::ControlFrame;
use crate::problems::DNSTAP_FAILS;
use crate::problems::dnstap_fails;
use crate::socket::CollectorConnection;

/// The outputs of a process: one for each destination, whatever blocks and reloads name it.
#[derive(Debug)]
pub struct DnstapOutputs {
    /// Those in use, by name of their destination.
    open: BTreeMap<String, Weak<DnstapOutput>>,
    /// `portolan_dnstap_dropped_total`
    dropped: IntCounter,
    /// Where their tasks run.
    tasks: TaskTracker,
    /// Ends them.
    stop: CancellationToken,
}

/// Takes frames for one destination. Its stream ends when it is dropped.
#[derive(Debug)]
pub struct DnstapOutput {
    /// What waits to be written.
    buffer: Arc<FrameBuffer>,
    /// Ends the task.
    _stop: DropGuard,
}

/// Where frames go.
#[derive(Clone, Debug)]
pub enum DnstapDestination {
    /// To a collector.
    Socket(ServerEndpoint),
    /// Into a file.
    File(PathBuf),
}

/// What waits to be written.
#[derive(Debug)]
struct FrameBuffer {
    /// The frames.
    batch: Mutex<FrameBatch>,
    /// Wakes the task.
    filled: Notify,
    /// Counts exchanges that are not written.
    dropped: IntCounter,
}

/// Frames that are written together.
#[derive(Debug, Default)]
struct FrameBatch {
    /// Their octets.
    frames: Vec<u8>,
    /// How many exchanges they tell of.
    exchanges: u64,
}

/// The task of an output.
struct DnstapWriter {
    /// What logs call the destination.
    name: String,
    /// What waits to be written.
    buffer: Arc<FrameBuffer>,
    /// Whether the destination fails.
    is_failing: bool,
    /// Holds the problem while it does.
    reporter: ProblemReporter,
    /// Ends it.
    stop: CancellationToken,
}

// === impl Outputs ===

impl DnstapOutputs {
    /// None yet.
    ///
    /// # Errors
    ///
    /// If the metric is registered already.
    pub fn new(
        registry: &Registry,
        tasks: &TaskTracker,
        stop: &CancellationToken,
    ) -> prometheus::Result<Self> {
        let dropped = IntCounter::new(
            "portolan_dnstap_dropped_total",
            "Queries that were not written to a dnstap destination.",
        )?;
        registry.register(Box::new(dropped.clone()))?;
        Ok(Self {
            open: BTreeMap::new(),
            dropped,
            tasks: tasks.clone(),
            stop: stop.clone(),
        })
    }

    /// The output to the destination of this name. A file is opened at once, while the process
    /// may still be root; a collector is waited for.
    ///
    /// # Errors
    ///
    /// If the file cannot be opened.
    pub fn open(
        &mut self,
        name: &str,
        destination: DnstapDestination,
    ) -> io::Result<Arc<DnstapOutput>> {
        self.open.retain(|_, output| output.strong_count() > 0);
        if let Some(output) = self.open.get(name).and_then(Weak::upgrade) {
            return Ok(output);
        }
        let buffer = Arc::new(FrameBuffer {
            batch: Mutex::default(),
            filled: Notify::new(),
            dropped: self.dropped.clone(),
        });
        let stop = self.stop.child_token();
        let writer = DnstapWriter {
            name: name.to_owned(),
            buffer: Arc::clone(&buffer),
            is_failing: false,
            reporter: ProblemReporter::new(),
            stop: stop.clone(),
        };
        match destination {
            DnstapDestination::File(path) => {
                self.tasks.spawn(writer.run_file(FrameFile::open(&path)?))
            }
            DnstapDestination::Socket(address) => self.tasks.spawn(writer.run_socket(address)),
        };
        let output = Arc::new(DnstapOutput {
            buffer,
            _stop: stop.drop_guard(),
        });
        self.open.insert(name.to_owned(), Arc::downgrade(&output));
        Ok(output)
    }
}

// === impl Output ===

impl DnstapOutput {
    /// Takes the frames of one exchange, unless more than `capacity` octets would wait then.
    pub fn send(&self, frames: &[u8], capacity: usize) {
        let mut batch = self.buffer.lock();
        if batch.frames.len() + frames.len() > capacity {
            return self.buffer.dropped.inc();
        }
        batch.frames.extend(frames);
        batch.exchanges += 1;
        drop(batch);
        self.buffer.filled.notify_one();
    }
}

// === impl Buffer ===

impl FrameBuffer {
    /// The frames. A panic elsewhere leaves them as good as they were.
    fn lock(&self) -> MutexGuard<'_, FrameBatch> {
        self.batch.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

// === impl Writer ===

impl DnstapWriter {
    /// Writes to a file until told to stop.
    async fn run_file(mut self, mut file: FrameFile) {
        while let Some(FrameBatch { frames, exchanges }) = self.next().await {
            let Ok((written, back)) = spawn_blocking(move || (file.write(&frames), file)).await
            else {
                return;
            };
            file = back;
            if let Err(error) = self.record_write(written, exchanges) {
                self.report(true, &error);
            }
        }
        // Readers do without the STOP if they have to.
        drop(spawn_blocking(move || file.write(&ControlFrame::Stop.encode())).await);
    }

    /// Writes to a collector until told to stop, and connects anew whenever it is gone.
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

    /// Writes to one connection.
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
                // Some collectors hang up without a FINISH.
                drop(collector.finish().await);
                return Ok(());
            };
            self.record_write(collector.write(&batch.frames).await, batch.exchanges)?;
        }
    }

    /// The frames that wait; `None` once there are none and the task is to stop. Cancel safe.
    async fn next(&self) -> Option<FrameBatch> {
        loop {
            let is_stopped = self.stop.is_cancelled();
            let batch = mem::take(&mut *self.buffer.lock());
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

    /// Notes what became of a batch.
    fn record_write(&mut self, written: io::Result<()>, exchanges: u64) -> io::Result<()> {
        match written {
            Ok(()) => self.recovered(),
            Err(_) => self.buffer.dropped.inc_by(exchanges),
        }
        written
    }

    fn report(&mut self, is_file: bool, error: &io::Error) {
        self.is_failing = true;
        self.reporter.raise_with(dnstap_fails(&self.name, is_file, error), |problem| {
            let (problem, hint) = (problem.kind.code, &problem.remedy);
            tracing::warn!(plugin = "dnstap", to = self.name, %error, problem, hint, "cannot write dnstap");
        });
    }

    fn recovered(&mut self) {
        if mem::take(&mut self.is_failing) {
            self.reporter.clear(DNSTAP_FAILS, &self.name);
        }
    }
}

/// How long a connection has to last for the collector to count as working, if nothing is written.
const RECOVERY_DELAY: Duration = Duration::from_secs(1);

/// How long to wait after a collector has failed once.
const MIN_RETRY_DELAY: Duration = Duration::from_millis(100);

/// How long after it has failed many times.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(5);

/// How long a collector has for the last frames.
const SHUTDOWN_GRACE: Duration = Duration::from_millis(500);
