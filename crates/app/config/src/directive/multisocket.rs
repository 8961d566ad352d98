pub(crate) use portolan_server::multisocket::FORM;
pub use portolan_server::multisocket::SocketOptions as Multisocket;
pub(crate) use portolan_server::multisocket::setup;
