//! Clients that ask over TLS, HTTPS and QUIC, proxies in front, and dnstap.

mod certificates;
mod clients;
mod discovery;
mod dnstap;
mod fixture;
mod https;
mod proxies;
mod quic;
mod tls;
