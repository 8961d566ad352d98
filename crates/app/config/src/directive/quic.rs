pub(crate) use portolan_server::quic::FORM;
pub use portolan_server::quic::QuicLimits as Quic;
pub(crate) use portolan_server::quic::setup;
