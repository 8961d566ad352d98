//! The certificates that the server shows to clients.
//!
//! An [`Origin`] is where certificates are kept: two files, Traefik's `acme.json`, Caddy's
//! data directory. A [`Store`] has those of one origin in memory, and the [`Watcher`] keeps
//! all stores up to date. [`ServerTls`] chooses among them for each handshake.
//!
//! The crate obtains no certificate from an authority.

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
pub use server::ClientAuth;
pub use server::ServerTls;
pub use server::TlsSetupError;
pub use source::CertificateSource;
pub use store::CertificateStore;
pub use warning::CertificateWarning;
pub use watcher::CertificateWatcher;
