//! Listeners: their sockets, the transports that they serve, and the limits that apply before a
//! query reaches a server block.

pub(crate) mod address;
pub(crate) mod connection;
pub(crate) mod connections;
pub(crate) mod discovery;
pub(crate) mod handshakes;
pub(crate) mod https;
pub(crate) mod limits;
pub(crate) mod problems;
pub(crate) mod proxyproto;
pub(crate) mod quic;
pub(crate) mod responder;
pub(crate) mod rrl;
pub(crate) mod settings;
pub(crate) mod tcp;
pub(crate) mod udp;
