pub(crate) use portolan_server::proxyproto::FORM;
pub use portolan_server::proxyproto::ProxyPolicy;
pub use portolan_server::proxyproto::TrustedProxies as ProxyProto;
pub(crate) use portolan_server::proxyproto::setup;
