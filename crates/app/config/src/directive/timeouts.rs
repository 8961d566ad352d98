pub(crate) use portolan_server::timeouts::FORM;
pub use portolan_server::timeouts::Timeouts;
pub(crate) use portolan_server::timeouts::setup;
