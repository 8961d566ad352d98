//! Names of this server in the zones of other DNS servers.
//!
//! ```text
//! wishes of sources --+
//!                     +--> plan --> changes --> provider --> the other server
//! its zone -----------+                            |
//!     ^--------------------------------------------+
//! ```
//!
//! [`plan`](plan::plan) decides and does no I/O: it changes what a [`mark`] says is ours,
//! and nothing else. [`rfc2136`] reads a zone by transfer and changes it by updates that
//! prove again what the plan has seen. [`web`] does so over HTTP, at Cloudflare, Gandi and
//! webhooks. [`Publisher`] is the loop around them.
//!
//! The crate does not know where wishes come from, and answers no queries.

#![forbid(unsafe_code)]

mod failure;
mod history;
pub mod mark;
mod metrics;
pub mod plan;
mod provider;
mod publisher;
mod report;
pub mod rfc2136;
mod schedule;
mod tls;
pub mod web;

#[cfg(test)]
mod model;

pub use failure::Failure;
pub use metrics::Families;
pub use provider::Applied;
pub use provider::Outcome;
pub use provider::Provider;
pub use provider::Questions;
pub use publisher::Config;
pub use publisher::Ending;
pub use publisher::Publisher;
pub use publisher::Takeovers;
pub use report::Entries;
pub use report::Entry;
pub use report::Place;
pub use report::Report;
pub use report::Reports;
pub use report::problems::SOURCE_GRACE;
pub use report::problems::names_not_gathered;
pub use schedule::Pace;
