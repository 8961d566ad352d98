//! Moved to the `console` crate.

pub(crate) use portolan_console::EngineHandle;
pub(crate) use portolan_console::SourceInspector;
