//! Lines for whoever started the program.

use std::io::Write as _;

use portolan_telemetry::log;

/// Whether the terminal is to be spared bold letters (<https://no-color.org>).
pub(crate) fn is_plain() -> bool {
    std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty())
        || std::env::var_os("TERM").is_none_or(|term| term == "dumb")
}

/// Prints a line for whoever asked; a closed pipe is no error.
///
/// Bidirectional and C1 control characters are escaped as in JSON, which the text may be.
pub(crate) fn print(text: &str) {
    print_verbatim(&portolan_telemetry::escape::json(text));
}

/// Prints a configuration, in which every character counts.
pub(crate) fn print_verbatim(text: &str) {
    drop(writeln!(std::io::stdout(), "{text}"));
}

/// Prints lines for the operator; a closed pipe is no error. What they quote may
/// have control characters, which are not the terminal's to obey.
pub(crate) fn print_error(text: &str) {
    let mut shown = String::with_capacity(text.len() + 1);
    for line in crate::load::redact(text).lines() {
        log::escape(line, &mut shown);
        shown.push('\n');
    }
    drop(write!(std::io::stderr(), "{shown}"));
}
