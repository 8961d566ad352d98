//! Publishes this server's names in the zones of other DNS servers.
//!
//! ```text
//! desired records ----+
//!                     +--> plan --> changes --> provider --> the other server
//! its zone -----------+                            |
//!     ^--------------------------------------------+
//! ```
//!
//! [`plan`](plan::plan) decides what to change and does no I/O. It only touches records that an
//! [`ownership`] record marks as ours. [`rfc2136`] reads a zone by transfer and changes it with
//! updates whose prerequisites recheck what the plan saw. [`web`] reads and changes zones over
//! HTTP, at Cloudflare, Gandi and webhooks. [`Publisher`] is the loop that drives them.
//!
//! The crate does not know where desired records come from, and answers no queries.

#![forbid(unsafe_code)]

mod error;
mod history;
mod metrics;
pub mod ownership;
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

pub use error::PublishError;
pub use metrics::PublishFamilies;
pub use provider::ApplyResult;
pub use provider::ChangeOutcome;
pub use provider::NameLookups;
pub use provider::Provider;
pub use publisher::Publisher;
pub use publisher::PublisherConfig;
pub use publisher::RunResult;
pub use publisher::TakeoverHandle;
pub use report::NameStatus;
pub use report::NameStatusList;
pub use report::PublishReports;
pub use report::ReportKey;
pub use report::ZoneStatus;
pub use report::problems::SOURCE_GRACE;
pub use report::problems::names_not_gathered;
pub use schedule::CycleTiming;
