//! The log of the process, with the settings that a reload can change.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use portolan_config::ValidatedConfig;
use portolan_telemetry::log::LogGuard;
use prometheus::IntCounter;

use crate::process::{hook_panics, wants_debug_log, wants_stack_traces};

/// The log of a running server, which also receives its panics.
pub(super) struct ProcessLog {
    guard: LogGuard,
    /// Whether panics are logged with a stack trace, as the `errors` directive can request.
    has_stack_traces: Arc<AtomicBool>,
    /// The number of log lines that had been dropped at the last periodic check.
    dropped_lines: u64,
}

/// Installs the hook that logs panics and counts them in `panics`. Returns the switch that adds
/// stack traces.
pub(super) fn log_panics(panics: IntCounter) -> Arc<AtomicBool> {
    let has_stack_traces = Arc::new(AtomicBool::new(false));
    hook_panics(panics, Arc::clone(&has_stack_traces));
    has_stack_traces
}

impl ProcessLog {
    /// Takes over the log, and the switch that [`log_panics`] has returned.
    pub(super) fn new(guard: LogGuard, has_stack_traces: Arc<AtomicBool>) -> Self {
        Self {
            guard,
            has_stack_traces,
            dropped_lines: 0,
        }
    }

    /// Applies the settings of a configuration that has become active.
    pub(super) fn configure(&self, config: &ValidatedConfig) {
        self.guard.set_debug(wants_debug_log(config));
        self.has_stack_traces
            .store(wants_stack_traces(config), Ordering::Relaxed);
    }

    /// Returns the total number of dropped lines, if it has grown since the last call.
    pub(super) fn check_dropped_lines(&mut self) -> Option<u64> {
        let total = self.guard.dropped_lines().get();
        let before = std::mem::replace(&mut self.dropped_lines, total);
        (before < total).then_some(total)
    }

    /// Waits up to `timeout` until all lines have been written.
    pub(super) fn flush(&self, timeout: Duration) {
        self.guard.flush(timeout);
    }
}
