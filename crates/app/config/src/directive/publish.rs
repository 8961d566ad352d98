//! Moved to `portolan_publish`.

pub use portolan_publish::Publish;
pub use portolan_publish::PublishProvider;
pub(crate) use portolan_publish::setup::FORM;
pub(crate) use portolan_publish::setup::setup;
