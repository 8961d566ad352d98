//! Moved to the `console` crate.

pub(crate) use portolan_console::ActiveBlock;
pub(crate) use portolan_console::ActiveConfig;
pub(crate) use portolan_console::ConfigLayout;
