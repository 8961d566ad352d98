//! What Traefik's configuration says of names.
//!
//! A router of Traefik has a [`Rule`], which names the hosts that it is for.
//! Rules stand in files and in the labels of containers alike, so both sources
//! of names read them here. The crate does not know files, containers or
//! records.
//!
//! Rules are written by others: everything is bounded, read in one pass, and
//! nothing panics.

#![forbid(unsafe_code)]

mod error;
mod rule;
mod tokens;

pub use error::MAX_DEPTH;
pub use error::MAX_RULE;
pub use error::RuleError;
pub use rule::InvalidHostName;
pub use rule::RouterRule;
