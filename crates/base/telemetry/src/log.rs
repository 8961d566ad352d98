//! Logging to standard output, as JSON or in the text format of CoreDNS.
//!
//! Events arrive through `tracing`. Each becomes one line, is put into a bounded queue, and is
//! written by a dedicated thread ([`queue`]). Logging therefore never blocks on standard output.
//!
//! The lines of the `log` directive bypass `tracing`: [`log_query`] queues the details of a query,
//! and the writer thread formats them.
//!
//! Some event targets are special:
//!
//! - [`BANNER_TARGET`] is startup output: text prints the message without a level, and nothing is
//!   printed when [`LogConfig::quiet`] is set;
//! - [`PLUGIN_TARGET`] and targets that begin with `portolan` are the server's own; all others are
//!   libraries, which are logged only at WARN and above.
//!
//! Spans are not printed: a line contains only the fields of its event.

mod json;
mod layer;
mod queries;
mod queue;
mod text;
mod value;

#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;

use std::fs::File;
use std::io;
use std::os::fd::AsFd as _;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use thiserror::Error;
use tracing::Level;
use tracing::subscriber::SetGlobalDefaultError;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::{Layer as _, SubscriberExt as _};
use tracing_subscriber::{Registry, reload};

use self::layer::LogLineLayer;
pub use self::layer::set_redactor;
pub use self::queue::DroppedLineCounter;
use self::queue::LogQueue;
pub use self::text::escape;
use crate::query_log::{QueryLogEntry, QueryLogFormat};

/// The format and verbosity of the log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LogConfig {
    /// The output format.
    pub format: LogFormat,
    /// Whether DEBUG lines of the server's own code are written.
    pub debug: bool,
    /// Whether the startup banner is omitted.
    pub quiet: bool,
    /// The minimum level of any line, regardless of its target.
    pub threshold: Option<Level>,
}

/// The output format of the log: JSON or text.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum LogFormat {
    /// One JSON object per line, with typed fields.
    #[default]
    Json,
    /// `[INFO] plugin/NAME: text key=value`, as CoreDNS writes.
    Text,
}

/// A guard that keeps logging active. Dropping it flushes the queued lines, waiting at most
/// `FLUSH_TIMEOUT`.
#[derive(Debug)]
#[must_use = "dropping the guard ends logging"]
pub struct LogGuard {
    queue: Arc<LogQueue>,
    /// The handle for changing the level at run time.
    filter: reload::Handle<Targets, Registry>,
    /// As given to [`init`].
    config: LogConfig,
}

/// The error for a failure to set up logging.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum LogInitError {
    /// Standard output could not be duplicated.
    #[error("cannot open standard output for logging")]
    Stdout(#[source] io::Error),
    /// The writer thread did not start.
    #[error("cannot start the log writer thread")]
    Thread(#[source] io::Error),
    /// A global subscriber is already installed.
    #[error("logging is already set up")]
    AlreadySet(#[source] SetGlobalDefaultError),
}

/// The queue of the process, unless the log's threshold excludes the lines of queries.
static QUERY_QUEUE: OnceLock<Arc<LogQueue>> = OnceLock::new();

/// The target of start-up output that `-quiet` leaves out.
pub const BANNER_TARGET: &str = "banner";

/// The target of events that are logged on behalf of a directive.
pub const PLUGIN_TARGET: &str = "plugin";

/// The maximum time that dropping a [`LogGuard`] waits for standard output.
pub const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// Sends all `tracing` events of the process to standard output.
pub fn init(config: LogConfig) -> Result<LogGuard, LogInitError> {
    // Duplicate the descriptor: with the lock and buffer of `io::stdout`, a stalled reader would
    // block every other user of it.
    let stdout = io::stdout()
        .as_fd()
        .try_clone_to_owned()
        .map_err(LogInitError::Stdout)?;
    let queue = LogQueue::spawn(File::from(stdout), config.format).map_err(LogInitError::Thread)?;
    let (subscriber, filter) = subscriber(config, &queue);
    tracing::subscriber::set_global_default(subscriber).map_err(LogInitError::AlreadySet)?;
    if config.threshold.is_none_or(|level| level >= Level::INFO) {
        QUERY_QUEUE.get_or_init(|| Arc::clone(&queue));
    }
    Ok(LogGuard {
        queue,
        filter,
        config,
    })
}

/// Queues the log line for a query. Its message is rendered from `template`, and in JSON it also
/// contains the details as typed fields.
pub fn log_query(template: &Arc<QueryLogFormat>, entry: &QueryLogEntry<'_>) {
    if let Some(queue) = QUERY_QUEUE.get() {
        queue.push_query(template, entry, portolan_runtime::clock::wall_time());
    }
}

impl LogGuard {
    /// Returns the counter of dropped lines, for metrics.
    pub fn dropped_lines(&self) -> DroppedLineCounter {
        self.queue.dropped_lines()
    }

    /// Enables or disables DEBUG lines, for example after a reload.
    pub fn set_debug(&self, debug: bool) {
        let config = LogConfig {
            debug,
            ..self.config
        };
        // This fails only when the subscriber is gone, and with it the log.
        let _ = self.filter.reload(targets(config));
    }

    /// Waits up to `limit` for all queued lines to be written. Returns `false` on timeout.
    pub fn flush(&self, limit: Duration) -> bool {
        self.queue.flush(limit)
    }
}

impl Drop for LogGuard {
    fn drop(&mut self) {
        self.queue.close();
        self.queue.flush(FLUSH_TIMEOUT);
    }
}

/// Builds the subscriber that writes to `queue`, and the handle for changing its filter.
fn subscriber(
    config: LogConfig,
    queue: &Arc<LogQueue>,
) -> (
    impl tracing::Subscriber + Send + Sync + use<>,
    reload::Handle<Targets, Registry>,
) {
    let (filter, handle) = reload::Layer::new(targets(config));
    let layer = LogLineLayer::new(config.format, Arc::clone(queue));
    (
        tracing_subscriber::registry().with(layer.with_filter(filter)),
        handle,
    )
}

/// Builds the filter that selects events by target and level.
fn targets(config: LogConfig) -> Targets {
    let ours = if config.debug {
        LevelFilter::DEBUG
    } else {
        LevelFilter::INFO
    };
    let banner = if config.quiet {
        LevelFilter::OFF
    } else {
        LevelFilter::INFO
    };
    let threshold = config
        .threshold
        .map_or(LevelFilter::TRACE, LevelFilter::from_level);
    Targets::new()
        .with_default(LevelFilter::WARN.min(threshold))
        .with_targets(
            [
                // Targets match by prefix, so this covers all of our crates.
                ("portolan", ours),
                (PLUGIN_TARGET, ours),
                (BANNER_TARGET, banner),
                // memberlist logs errors that any remote host can trigger. The cluster code logs
                // the relevant ones itself.
                ("memberlist", LevelFilter::OFF),
                // hickory logs every stray datagram. The caller of a lookup reports its failure.
                ("hickory", LevelFilter::OFF),
            ]
            .map(|(target, level)| (target, level.min(threshold))),
        )
}
