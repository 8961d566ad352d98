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
//! [`setup`] parses the directive into a [`Publish`], and [`Publishers`] runs one loop for each.
//! The crate does not know where desired records come from, and answers no queries.

#![forbid(unsafe_code)]

mod collect;
mod error;
mod explain;
mod history;
mod manager;
mod metrics;
pub mod ownership;
pub mod plan;
mod provider;
mod publisher;
mod report;
pub mod rfc2136;
mod schedule;
mod secret;
mod settings;
pub mod setup;
mod tls;
pub mod web;

#[cfg(test)]
mod model;

pub use collect::DesiredCollector;
pub use collect::PublishInput;
pub use error::PublishError;
pub use explain::PublicationItem;
pub use explain::PublishFailure;
pub use explain::PublishState;
pub use explain::PublisherZoneStatus;
pub use manager::NameReport;
pub use manager::PlannedPublisher;
pub use manager::Publishers;
pub use manager::ZoneReport;
pub use manager::routes;
pub use metrics::PublishFamilies;
pub use provider::ApplyResult;
pub use provider::ChangeOutcome;
pub use provider::NameLookups;
pub use provider::Provider;
pub use publisher::Publisher;
pub use publisher::RunResult;
pub use publisher::TakeoverHandle;
pub use report::NameStatus;
pub use report::NameStatusList;
pub use report::PublishReports;
pub use report::ReportKey;
pub use report::ZoneStatus;
pub use schedule::CycleTiming;
pub use secret::ApiToken;
pub use secret::PublishKey;
pub use settings::ApiEndpoint;
pub use settings::Publish;
pub use settings::PublishProvider;
