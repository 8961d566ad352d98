pub use portolan_server::bind::Bind;
pub use portolan_server::bind::BindTarget;
pub(crate) use portolan_server::bind::FORM;
pub(crate) use portolan_server::bind::setup;
