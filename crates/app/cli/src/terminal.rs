//! Terminal output for the command line.

use std::io::Write as _;

use portolan_daemon::redact;
use portolan_telemetry::log;

/// Returns whether the terminal should get no text styling (<https://no-color.org>).
pub fn is_plain() -> bool {
    std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty())
        || std::env::var_os("TERM").is_none_or(|term| term == "dumb")
}

/// Prints a line to standard output, ignoring a closed pipe.
///
/// Bidirectional and C1 control characters are escaped as in JSON, because the text may be JSON.
pub fn print(text: &str) {
    print_verbatim(&portolan_telemetry::escape::json(text));
}

/// Prints a line as [`print()`] does, and returns whether standard output is still open.
pub fn try_print(text: &str) -> bool {
    let text = portolan_telemetry::escape::json(text);
    writeln!(std::io::stdout(), "{text}").is_ok()
}

/// Prints a text without escaping, for configurations that must be reproduced exactly.
pub fn print_verbatim(text: &str) {
    drop(writeln!(std::io::stdout(), "{text}"));
}

/// Prints lines to standard error, ignoring a closed pipe. Secrets are redacted and control
/// characters are escaped.
pub fn print_error(text: &str) {
    let mut shown = String::with_capacity(text.len() + 1);
    for line in redact(text).lines() {
        log::escape(line, &mut shown);
        shown.push('\n');
    }
    drop(write!(std::io::stderr(), "{shown}"));
}
