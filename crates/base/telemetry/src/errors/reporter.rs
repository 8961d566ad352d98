//! The runtime driver of the `errors` directive.

use std::future;
use std::time::Instant;

use tokio::sync::Notify;
use tokio::time;
use tokio_util::sync::CancellationToken;
use tracing::{debug, error, info, warn};

use super::{ConsolidateRule, ErrorConsolidator, ErrorLogLine, LogLevel, QueryFailure};

/// A thread-safe logger of failed queries that consolidates similar errors.
#[derive(Debug, Default)]
pub struct QueryErrorLogger {
    log: ErrorConsolidator,
    /// Wakes `run` when the time at which the next summary of consolidated errors is due may have
    /// changed.
    opened: Notify,
}

impl QueryErrorLogger {
    /// Creates a reporter with the given consolidation rules.
    pub fn new(rules: Vec<ConsolidateRule>) -> Self {
        Self {
            log: ErrorConsolidator::new(rules),
            opened: Notify::new(),
        }
    }

    /// Logs a failed query, or counts it toward a later summary if a consolidation rule matches.
    /// May be called from any thread.
    pub fn report(&self, failure: &QueryFailure<'_>) {
        let before = self.next_end();
        emit(self.log.report(failure, now()));
        if self.next_end() != before {
            self.opened.notify_one();
        }
    }

    /// Logs a summary of similar errors whenever their consolidation period ends. When `stop` is
    /// cancelled, logs all pending summaries.
    ///
    /// Cancel safe: pending counts are kept.
    pub async fn run(&self, stop: CancellationToken) {
        loop {
            tokio::select! {
                biased;
                () = stop.cancelled() => break,
                () = self.window_end() => emit(self.log.handle_timeout(now())),
                () = self.opened.notified() => {}
            }
        }
        self.flush();
    }

    /// Logs all pending summaries of consolidated errors. Later errors are logged immediately.
    pub fn flush(&self) {
        emit(self.log.flush());
    }

    /// Returns the time at which the next summary of consolidated errors is due, or `None` if none
    /// is pending.
    pub(super) fn next_end(&self) -> Option<Instant> {
        self.log.poll_timeout()
    }

    /// Waits until the next summary of consolidated errors is due, or forever if none is pending.
    async fn window_end(&self) {
        match self.next_end() {
            Some(end) => time::sleep_until(end.into()).await,
            None => future::pending().await,
        }
    }
}

fn emit(lines: Vec<ErrorLogLine>) {
    for ErrorLogLine { level, text } in lines {
        match level {
            LogLevel::Debug => debug!(target: "plugin", plugin = "errors", "{text}"),
            LogLevel::Info => info!(target: "plugin", plugin = "errors", "{text}"),
            LogLevel::Warning => warn!(target: "plugin", plugin = "errors", "{text}"),
            LogLevel::Error => error!(target: "plugin", plugin = "errors", "{text}"),
        }
    }
}

#[expect(clippy::disallowed_methods, reason = "the shell reads the clock")]
fn now() -> Instant {
    Instant::now()
}
