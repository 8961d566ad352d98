//! The `tracing` layer that turns events into queued lines.

use std::sync::{Arc, OnceLock};

use portolan_runtime::clock::wall_time;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::layer::{Context, Layer};

use super::queue::LogQueue;
use super::{LogFormat, json, text};

static REDACTOR: OnceLock<fn(&str) -> String> = OnceLock::new();

/// Sets the function that removes secrets from warnings and errors. Only the first call has an
/// effect.
pub fn set_redactor(redact: fn(&str) -> String) {
    REDACTOR.get_or_init(|| redact);
}

/// A `tracing` layer that formats each event as a line and queues it.
pub(super) struct LogLineLayer {
    format: LogFormat,
    queue: Arc<LogQueue>,
}

impl LogLineLayer {
    pub(super) fn new(format: LogFormat, queue: Arc<LogQueue>) -> Self {
        Self { format, queue }
    }
}

impl<S: Subscriber> Layer<S> for LogLineLayer {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let line = match self.format {
            LogFormat::Json => json::format(event, wall_time()),
            LogFormat::Text => text::format(event),
        };
        match REDACTOR.get() {
            Some(redact) if *event.metadata().level() <= Level::WARN => {
                let line = redact(&String::from_utf8_lossy(&line));
                self.queue.push(line.as_bytes());
            }
            _ => self.queue.push(&line),
        }
    }
}
