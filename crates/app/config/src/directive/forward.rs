//! Moved to `portolan_forward`.

pub use portolan_forward::AllowFrom;
pub use portolan_forward::ForwardConfig as ForwardStanza;
pub(crate) use portolan_forward::forward_setup as property;
pub(crate) use portolan_forward::forward_setup::FORM;
pub(crate) use portolan_forward::forward_setup::setup;
