//! The `dynupdate` directive: records that people and programs change at run time.
//!
//! A change arrives as an RFC 2136 message at the [`DynamicZones`] of a server block, or from the
//! console's editor at one [`DynamicZone`]. Both become a request in the queue of the zone's only
//! writer, which outlives reloads. The writer plans all waiting requests with the pure functions
//! of `update`, commits them to its `store` together, publishes the records to the zone's feed,
//! and then replies.

#![forbid(unsafe_code)]

mod check;
mod command;
mod console;
pub mod directive;
mod handler;
mod history;
mod limits;
mod metrics;
mod plugin;
mod problems;
mod queue;
mod records;
mod refusal;
mod report;
mod rights;
mod seed;
mod service;
mod shared;
mod store;
#[cfg(test)]
mod testing;
mod update;
mod validate;
mod writer;
mod zone;

use portolan_cli::{CommandDefinition, PluginDefinition};

pub use self::handler::DynamicZones;
pub use self::history::{DeletedRrset, RefusedUpdate};
pub use self::limits::ZoneLimits;
pub use self::queue::BlockSources;
use self::records::{ChangeOrigin, DynamicRrset};
pub use self::refusal::{Refusal, RefusalKind};
pub use self::seed::check_seed;
pub use self::service::{DynupdatePlan, DynupdateService, PlannedZones, StartError};
pub use self::shared::StoreLocation;
pub use self::zone::{DynamicZone, DynamicZoneStatus, EditOutcome};

/// The name of the directive.
pub const PLUGIN: &str = "dynupdate";

/// The entry for the list of plugins.
pub const DEFINITION: PluginDefinition = PluginDefinition::of::<plugin::DynupdatePlugin>(&[
    CommandDefinition::of::<command::ExportArgs>(),
    CommandDefinition::of::<command::RecoverArgs>(),
]);
