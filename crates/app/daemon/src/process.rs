//! One-time process setup: logging, metrics, runtimes and the panic hook.

use std::backtrace::Backtrace;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use portolan_config::{LoadedConfig, LogLevel, ValidatedConfig};
use portolan_server::multisocket;
use portolan_telemetry::log;
use portolan_telemetry::log::LogGuard;
use portolan_telemetry::metrics::{BuildInfo, MetricsRegistry};
use prometheus::IntCounter;
use tokio::runtime::Builder;
use tracing::Level;

use crate::options::ServerOptions;
use crate::version;

/// Initializes logging from the options and the configuration.
pub(crate) fn start_log(
    options: &ServerOptions,
    config: &ValidatedConfig,
) -> anyhow::Result<LogGuard> {
    Ok(log::init(log::LogConfig {
        format: options.log_format,
        debug: wants_debug_log(config),
        quiet: options.quiet,
        threshold: match config.log_level {
            Some(LogLevel::Error) => Some(Level::ERROR),
            Some(LogLevel::Warning) => Some(Level::WARN),
            Some(LogLevel::Info | LogLevel::Debug) | None => None,
        },
    })?)
}

/// Creates the process's metrics registry.
pub(crate) fn new_metrics_registry(log: &LogGuard) -> anyhow::Result<MetricsRegistry> {
    Ok(MetricsRegistry::new(
        &BuildInfo {
            version: version::VERSION.to_owned(),
            revision: version::REVISION.to_owned(),
            compiler: version::COMPILER.to_owned(),
        },
        log.dropped_lines(),
    )?)
}

/// The time after which an idle thread for blocking work ends, and gives back its stack and its pages of the heap.
/// These threads take turns, so with Tokio's 10 seconds, periodic work would keep all those of a burst alive.
const BLOCKING_THREAD_KEEP_ALIVE: Duration = Duration::from_secs(1);

/// Returns a builder for a multi-threaded runtime with named threads.
pub(crate) fn runtime_builder(name: &str, threads: usize) -> Builder {
    let mut builder = Builder::new_multi_thread();
    builder
        .worker_threads(threads)
        .thread_name(name)
        .thread_keep_alive(BLOCKING_THREAD_KEEP_ALIVE)
        .enable_all();
    builder
}

/// Returns the number of threads of the query runtime.
pub(crate) fn query_threads(config: &ValidatedConfig) -> usize {
    let listeners = config
        .blocks
        .iter()
        .filter_map(|block| Some(block.value.multisocket.as_ref()?.value));
    multisocket::query_threads(listeners).get()
}

/// Returns whether the environment or a server block enables debug messages.
pub(crate) fn wants_debug_log(config: &ValidatedConfig) -> bool {
    config.log_level == Some(LogLevel::Debug)
        || config
            .blocks
            .iter()
            .any(|block| block.value.debug.is_some())
}

/// Returns whether a server block enables stack traces for panics.
pub(crate) fn wants_stack_traces(config: &ValidatedConfig) -> bool {
    config
        .blocks
        .iter()
        .filter_map(|block| block.value.errors.as_ref())
        .any(|errors| errors.value.stacktrace)
}

/// Installs a hook that counts and logs panics. A panic ends at most its own task.
pub(crate) fn hook_panics(panics: IntCounter, stacktrace: Arc<AtomicBool>) {
    std::panic::set_hook(Box::new(move |panic| {
        panics.inc();
        if stacktrace.load(Ordering::Relaxed) {
            let stack = Backtrace::force_capture();
            tracing::error!(plugin = "errors", %stack, "panic: {panic}");
        } else {
            tracing::error!(plugin = "errors", "panic: {panic}");
        }
    }));
}

/// Logs the configuration's warnings.
pub(crate) fn log_warnings(loaded: &LoadedConfig) {
    for warning in &loaded.warnings {
        tracing::warn!("{warning}");
    }
}

/// Prints the startup banner: the served zones and the version, which scripts wait for.
pub(crate) fn print_banner(zones: &[String]) {
    for zone in zones {
        tracing::info!(target: "banner", "{}", crate::load::redact(zone));
    }
    for line in version::lines() {
        tracing::info!(target: "banner", "{line}");
    }
}
