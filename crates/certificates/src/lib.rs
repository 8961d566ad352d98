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
mod flaw;
mod key_log;
mod origin;
mod problems;
mod server;
mod store;
mod traefik;
mod watcher;

pub use certificate::Certificate;
pub use error::LoadError;
pub use flaw::Flaw;
pub use key_log::KeyFile;
pub use origin::Origin;
pub use server::ClientAuth;
pub use server::ServerTls;
pub use server::SetupError;
pub use store::Store;
pub use watcher::Watcher;
