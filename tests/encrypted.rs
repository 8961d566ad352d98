//! Tests of DNS over TLS, HTTPS and QUIC, of proxies in front of the server, and of dnstap.

mod certificates;
mod clients;
mod discovery;
mod dnstap;
pub(crate) mod fixture;
mod https;
mod proxies;
mod querylog;
pub(crate) mod quic;
mod tls;
mod updates;
