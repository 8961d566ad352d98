//! The `errors` directive, which logs failed queries and consolidates similar ones.
//!
//! [`ErrorConsolidator`] holds the logic and takes the time as an argument: an error that matches a
//! rule opens a window and is counted, and one summary line is logged when the window ends.
//! [`QueryErrorLogger`] drives it: it reads the clock, writes the lines to the log and closes
//! windows on time.

mod reporter;

#[cfg(test)]
mod tests;

use std::fmt;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use regex::Regex;

pub use self::reporter::QueryErrorLogger;

/// The logic of the `errors` directive, which consolidates matching errors into summary lines. It
/// does no I/O.
#[derive(Debug, Default)]
pub struct ErrorConsolidator {
    /// The rules in configuration order. The first match wins.
    rules: Vec<ConsolidateRule>,
    state: Mutex<ConsolidationState>,
}

/// One `consolidate` rule of the `errors` directive.
#[derive(Debug, Clone)]
pub struct ConsolidateRule {
    /// The length of the window that the first matching error opens.
    pub period: Duration,
    /// The pattern that an error's text must match.
    pub pattern: Regex,
    /// The level of the rule's lines.
    pub level: LogLevel,
    /// Whether the first error of each window is logged immediately.
    pub show_first: bool,
}

/// A log level, as the configuration names it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum LogLevel {
    /// Logged at DEBUG.
    Debug,
    /// Logged at INFO.
    Info,
    /// Logged at WARN.
    Warning,
    /// Logged at ERROR. This is the default, as in CoreDNS.
    #[default]
    Error,
}

/// A failed query, as reported to the `errors` directive.
#[derive(Debug, Clone, Copy)]
pub struct QueryFailure<'a> {
    /// The numeric response code that was sent to the client.
    pub rcode: u16,
    /// The qname, in lower case.
    pub name: &'a str,
    /// The qtype.
    pub qtype: &'a str,
    /// The error message, which is the only part that rules match against.
    pub text: &'a str,
}

/// A log line produced by the `errors` directive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ErrorLogLine {
    /// The log level.
    pub level: LogLevel,
    /// The message.
    pub text: String,
}

/// The mutable state of [`ErrorConsolidator`]: the open window of each rule.
#[derive(Debug, Default)]
struct ConsolidationState {
    /// One entry per rule; `None` if the rule has no open window.
    windows: Vec<Option<ConsolidationWindow>>,
    /// Whether consolidation has ended, so that errors are logged immediately.
    closed: bool,
}

/// A period in which the errors that match one rule are counted instead of logged.
#[derive(Debug, Clone, Copy)]
struct ConsolidationWindow {
    /// The time at which the summary is due.
    ends: Instant,
    /// The number of errors so far, at least 1.
    count: u64,
}

impl ErrorConsolidator {
    /// Creates a consolidator with the given rules.
    pub fn new(rules: Vec<ConsolidateRule>) -> Self {
        let windows = vec![None; rules.len()];
        Self {
            rules,
            state: Mutex::new(ConsolidationState {
                windows,
                closed: false,
            }),
        }
    }

    /// Records one error and returns the lines to log immediately.
    pub fn report(&self, failure: &QueryFailure<'_>, now: Instant) -> Vec<ErrorLogLine> {
        // Matching is the costly part and needs no lock.
        let rule = self
            .rules
            .iter()
            .position(|rule| rule.pattern.is_match(failure.text));
        let Some((index, rule)) = rule.and_then(|index| Some((index, self.rules.get(index)?)))
        else {
            return vec![ErrorLogLine {
                level: LogLevel::Error,
                text: failure.to_string(),
            }];
        };
        let mut state = self.state.lock();
        let closed = state.closed;
        let window = match state.windows.get_mut(index) {
            Some(window) if !closed => window,
            _ => {
                drop(state);
                return vec![ErrorLogLine {
                    level: LogLevel::Error,
                    text: failure.to_string(),
                }];
            }
        };
        let mut lines = Vec::new();
        if let Some(over) = window.take_if(|window| window.ends <= now) {
            lines.extend(rule.summary(over));
        }
        if let Some(window) = window {
            window.count = window.count.saturating_add(1);
        } else {
            *window = Some(ConsolidationWindow {
                ends: now + rule.period,
                count: 1,
            });
            if rule.show_first {
                lines.push(ErrorLogLine {
                    level: rule.level,
                    text: failure.to_string(),
                });
            }
        }
        lines
    }

    /// Returns the time at which [`ErrorConsolidator::handle_timeout`] should next be called, or
    /// `None` if no window is open.
    pub fn poll_timeout(&self) -> Option<Instant> {
        self.state
            .lock()
            .windows
            .iter()
            .flatten()
            .map(|window| window.ends)
            .min()
    }

    /// Closes the windows that have ended and returns their summary lines.
    pub fn handle_timeout(&self, now: Instant) -> Vec<ErrorLogLine> {
        self.close_windows(&mut self.state.lock(), |window| window.ends <= now)
    }

    /// Closes all windows and returns their summary lines. Later errors are logged immediately.
    pub fn flush(&self) -> Vec<ErrorLogLine> {
        let mut state = self.state.lock();
        state.closed = true;
        self.close_windows(&mut state, |_| true)
    }

    /// Closes the windows for which `over` is true and returns their summary lines.
    fn close_windows(
        &self,
        state: &mut ConsolidationState,
        over: impl Fn(&ConsolidationWindow) -> bool,
    ) -> Vec<ErrorLogLine> {
        self.rules
            .iter()
            .zip(&mut state.windows)
            .filter_map(|(rule, window)| {
                let window = window.take_if(|window| over(window))?;
                rule.summary(window)
            })
            .collect()
    }
}

impl ConsolidateRule {
    /// Returns the summary line of a window, or `None` if its only error was already logged.
    fn summary(&self, window: ConsolidationWindow) -> Option<ErrorLogLine> {
        if self.show_first && window.count == 1 {
            return None;
        }
        let text = format!(
            "{} errors like '{}' occurred in last {}",
            window.count,
            self.pattern,
            GoDuration(self.period),
        );
        Some(ErrorLogLine {
            level: self.level,
            text,
        })
    }
}

impl fmt::Display for QueryFailure<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} {} {}: {}",
            self.rcode, self.name, self.qtype, self.text
        )
    }
}

/// A duration as Go prints it: `1h0m0s`, `5m0s`, `1.5s`, `250ms`.
#[derive(Debug, Clone, Copy)]
pub struct GoDuration(pub Duration);

impl fmt::Display for GoDuration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nanos = self.0.as_nanos();
        match nanos {
            0 => return f.write_str("0s"),
            1..1_000 => return write!(f, "{nanos}ns"),
            1_000..1_000_000 => return write_fraction(f, nanos, 1_000, "µs"),
            1_000_000..1_000_000_000 => return write_fraction(f, nanos, 1_000_000, "ms"),
            _ => {}
        }
        let minutes = self.0.as_secs() / 60;
        if minutes >= 60 {
            write!(f, "{}h", minutes / 60)?;
        }
        if minutes > 0 {
            write!(f, "{}m", minutes % 60)?;
        }
        write_fraction(f, nanos % 60_000_000_000, 1_000_000_000, "s")
    }
}

/// Writes `nanos / unit` exactly, without trailing zeros.
fn write_fraction(
    f: &mut fmt::Formatter<'_>,
    nanos: u128,
    unit: u128,
    symbol: &str,
) -> fmt::Result {
    write!(f, "{}", nanos / unit)?;
    let digits = usize::try_from(unit.ilog10()).unwrap_or_default();
    let fraction = format!("{:0digits$}", nanos % unit);
    let fraction = fraction.trim_end_matches('0');
    if !fraction.is_empty() {
        write!(f, ".{fraction}")?;
    }
    f.write_str(symbol)
}
