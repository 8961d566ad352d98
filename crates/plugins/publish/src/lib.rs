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
//! [`setup`] parses the directive into a [`PublisherConfig`], and [`PublisherManager`] runs one
//! loop for each. `command` is `portolan publish`, and `import` converts the settings of
//! external-dns.

#![forbid(unsafe_code)]

mod collect;
mod command;
mod console;
mod error;
mod explain;
mod history;
mod import;
mod manager;
mod metrics;
pub mod ownership;
pub mod plan;
mod plugin;
mod provider;
mod publisher;
mod report;
pub mod rfc2136;
mod schedule;
mod secret;
mod settings;
pub mod setup;
mod tls;
mod validate;
pub mod web;

#[cfg(test)]
mod model;

pub use collect::DesiredRecordCollector;
pub use error::PublishError;
pub use explain::{NamePublishState, PublishFailure, PublisherZoneStatus};
pub use manager::{
    PlannedPublisher, PublishedNameReport, PublishedZoneReport, PublisherManager, routes,
};
pub use metrics::PublishMetrics;
use portolan_cli::{CommandDefinition, PluginDefinition};
pub use provider::{ApplyChangesResult, DnsProvider, FallbackNameLookups, RecordChangeOutcome};
pub use publisher::{PublishRunResult, Publisher, RecordTakeoverHandle};
pub use report::{
    NamePublishStatus, NamePublishStatusList, PublishReportKey, PublishReports, ZonePublishStatus,
};
pub use schedule::ZoneSyncTiming;
pub use secret::{ApiToken, PublisherTsigKey};
pub use settings::{ApiEndpoint, PublishProviderKind, PublisherConfig};

/// The entry for the list of plugins.
pub const DEFINITION: PluginDefinition = PluginDefinition::of::<PublisherManager>(&[
    CommandDefinition::of::<command::PublishArgs>(),
    CommandDefinition::of::<import::ImportExternalDnsArgs>(),
]);
