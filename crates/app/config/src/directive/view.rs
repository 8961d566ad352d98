pub(crate) use portolan_server::view::FORM;
pub use portolan_server::view::View;
pub(crate) use portolan_server::view::as_written;
pub(crate) use portolan_server::view::join_conditions;
pub(crate) use portolan_server::view::note;
pub(crate) use portolan_server::view::setup;
