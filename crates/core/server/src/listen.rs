//! Listeners: their sockets, the transports that they serve, and the limits that apply before a
//! query reaches a server block.

pub(crate) mod address;
pub mod bind;
pub(crate) mod connection;
pub(crate) mod connections;
pub(crate) mod discovery;
pub(crate) mod gate;
pub(crate) mod handshakes;
pub(crate) mod https;
pub(crate) mod inherited;
pub(crate) mod limits;
pub mod multisocket;
pub(crate) mod problems;
pub(crate) mod proxyproto;
pub(crate) mod quic;
pub(crate) mod responder;
pub(crate) mod rrl;
pub(crate) mod sender;
pub(crate) mod settings;
pub(crate) mod tcp;
pub mod timeouts;
pub mod tls;
pub(crate) mod udp;
