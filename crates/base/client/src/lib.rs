//! HTTP and TLS clients, with certificate loading and retry backoff.
//!
//! [`HttpClient`] sends requests to a [`ServerEndpoint`]; [`read_body`] and [`BodyLines`] read
//! responses up to a size limit. [`client_config`] sets up TLS with ring, also for protocols other
//! than HTTP. [`Backoff`] computes the delay before a retry.
//!
//! The crate knows nothing about the content of requests.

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
