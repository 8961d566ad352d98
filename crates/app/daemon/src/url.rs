//! Moved to the `console` crate.

pub(crate) use portolan_console::escaped;
pub(crate) use portolan_console::unescaped;
