//! HTTP and TLS clients, with host name lookups and certificate loading.
//!
//! [`look_up`] resolves every host name that the server itself needs, and [`connect_tcp`] connects
//! to one of the addresses.
//!
//! [`HttpClient`] sends requests to a [`ServerEndpoint`]; [`read_body`] and [`BodyLineReader`] read
//! responses up to a size limit. [`client_config`] sets up TLS with ring, also for protocols other
//! than HTTP.
//!
//! The crate knows nothing about the content of requests.

#![forbid(unsafe_code)]

mod address;
mod body;
mod certificates;
mod get;
mod http;
mod lookup;
mod proxy;
mod resolv_conf;
mod ssh;
mod tcp;
mod trust;
mod udp;

pub use address::{ByteStream, HostPort, ServerEndpoint};
pub use body::{BodyLineReader, read_body};
pub use certificates::{
    CertificateError, CertificateKeyPaths, authorities, client_config, client_config_with,
    crypto_provider, parse_authorities, system_authorities,
};
pub use get::{GetRequest, exchange};
pub use http::{HttpClient, HttpError};
pub use lookup::{HostAddresses, LookupError, look_up, look_up_at, look_up_blocking};
pub use proxy::{HttpProxy, ProxyError};
pub use ssh::{SshDestination, SshDestinationError, SshError, SshHttpClient, SshTarget};
pub use tcp::connect_tcp;
pub use trust::TlsVerification;
pub use udp::connect_udp;

pub use self::resolv_conf::ResolvConf;
