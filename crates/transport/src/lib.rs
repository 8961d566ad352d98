//! Connections to servers that speak TLS or HTTP: whom to trust, who we
//! are, and when to try again.
//!
//! [`HttpClient`] sends requests to an [`Address`]; [`read_body`] and [`Lines`]
//! read responses, up to a bound. [`client_config`] is TLS with ring, for whoever
//! has a protocol of their own as well. [`Backoff`] says how long to wait before
//! the next attempt.
//!
//! The crate does not know what is asked.

#![forbid(unsafe_code)]

mod address;
mod backoff;
mod body;
mod certificates;
mod get;
mod http;
mod trust;
mod udp;

pub use address::ByteStream;
pub use address::HostPort;
pub use address::ServerEndpoint;
pub use backoff::Backoff;
pub use body::BodyLines;
pub use body::read_body;
pub use certificates::CertificateError;
pub use certificates::IdentityPaths;
pub use certificates::authorities;
pub use certificates::client_config;
pub use certificates::client_config_with;
pub use certificates::parse_authorities;
pub use certificates::system_authorities;
pub use get::GetRequest;
pub use http::HttpClient;
pub use http::HttpError;
pub use trust::TlsVerification;
pub use udp::connect_udp;
