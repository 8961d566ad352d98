//! Capturing of log output for tests.

use std::io::{
    Write, {self},
};
use std::sync::Arc;

use parking_lot::Mutex;

use super::queue::LogQueue;
use super::{LogConfig, LogGuard, subscriber};

/// An in-memory log sink that tests can read.
#[derive(Clone, Default)]
pub(super) struct MemorySink(Arc<Mutex<Vec<u8>>>);

impl MemorySink {
    pub(super) fn text(&self) -> String {
        String::from_utf8(self.0.lock().clone()).expect("lines are UTF-8")
    }
}

impl Write for MemorySink {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Runs `emit` with a log that writes to `sink`.
pub(super) fn with_log(
    config: LogConfig,
    sink: impl Write + Send + 'static,
    emit: impl FnOnce(&LogGuard),
) -> LogGuard {
    let queue = LogQueue::spawn(sink, config.format).expect("the thread starts");
    let (subscriber, filter) = subscriber(config, &queue);
    let guard = LogGuard {
        queue,
        filter,
        config,
    };
    tracing::subscriber::with_default(subscriber, || emit(&guard));
    guard
}

/// Returns everything that `emit` logs.
pub(crate) fn capture(config: LogConfig, emit: impl FnOnce()) -> String {
    let sink = MemorySink::default();
    drop(with_log(config, sink.clone(), |_| emit()));
    sink.text()
}
