//! Moved to the `console` crate.

pub(crate) use portolan_console::ConsoleAccess;
