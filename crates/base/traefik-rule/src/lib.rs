//! Extraction of host names from Traefik router rules.
//!
//! Each Traefik router has a [`RouterRule`] that names the hosts it serves. Rules appear both in
//! files and in container labels, and both sources parse them with this crate. It knows nothing
//! about files, containers or records.
//!
//! Rules are untrusted: size and depth are bounded, parsing takes one pass, and nothing panics.

#![forbid(unsafe_code)]

mod error;
mod rule;
mod tokens;

pub use error::{MAX_DEPTH, MAX_RULE, RuleError};
pub use rule::{InvalidHostName, RouterRule};

/// The service of a router that only redirects or gets a certificate.
pub const NO_SERVICE: &str = "noop@internal";

/// The usual names of Traefik's entry point for HTTPS.
pub const HTTPS_ENTRY_POINTS: [&str; 3] = ["websecure", "web-secure", "https"];
