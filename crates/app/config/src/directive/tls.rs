pub use portolan_server::tls::ClientAuth;
pub use portolan_server::tls::DdrPolicy;
pub use portolan_server::tls::DdrSettings;
pub(crate) use portolan_server::tls::FORM;
pub use portolan_server::tls::Tls;
pub(crate) use portolan_server::tls::USAGE;
pub(crate) use portolan_server::tls::setup;
