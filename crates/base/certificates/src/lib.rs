//! The TLS certificates that the server presents to clients.
//!
//! A [`CertificateSource`] is a pair of files, Traefik's `acme.json` or Caddy's data directory. A
//! [`CertificateStore`] holds the certificates of one source in memory, and the
//! [`CertificateWatcher`] keeps all stores up to date. [`ServerTls`] selects a certificate for each
//! handshake.
//!
//! The crate does not obtain certificates from a CA.

#![forbid(unsafe_code)]

mod caddy;
mod certificate;
mod error;
mod files;
mod key_log;
mod problems;
mod server;
mod source;
mod store;
mod traefik;
mod warning;
mod watcher;

pub use certificate::ServerCertificate;
pub use error::CertificateLoadError;
pub use key_log::KeyLogFile;
pub use server::{ClientAuth, ServerTls, TlsSetupError};
pub use source::CertificateSource;
pub use store::CertificateStore;
pub use warning::CertificateWarning;
pub use watcher::CertificateWatcher;
