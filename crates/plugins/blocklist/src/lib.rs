//! Block lists, allow lists and rebinding protection.
//!
//! Each list has one task, which reads it as a stream and publishes an immutable set of rules.
//! [`portolan_filtering`] parses the lists and decides about queries.
//!
//! | Module | Contents |
//! |---|---|
//! | `directive`, `validate` | The `blocklist` directive |
//! | `plugin`, `service` | The life cycle, and the switch on reload |
//! | `console`, `command` | The API, the page, explanations and the commands |
//! | `status`, `explanation` | What the service reports |
//! | `effect`, `preview` | The decisions after a change, and without a running server |
//! | `index_store` | The task that keeps the index of the household's settings current |
//! | `list_pool`, `update`, `store` | The running lists, the task of each, and its stored copy |
//! | `budget`, `read_queue` | The limits that the tasks share |

#![forbid(unsafe_code)]

mod budget;
mod command;
mod console;
pub mod directive;
mod effect;
mod explanation;
mod index_store;
mod list_pool;
mod plugin;
mod preview;
mod problems;
mod read_queue;
mod service;
mod status;
mod store;
#[cfg(test)]
mod testing;
mod update;
mod validate;

use portolan_cli::{CommandDefinition, PluginDefinition};

pub use self::preview::RulePreview;
pub use self::service::{BlocklistDependencies, BlocklistPlan, BlocklistService};

/// The entry for the list of plugins.
pub const DEFINITION: PluginDefinition = PluginDefinition::of::<plugin::BlocklistPlugin>(&[
    CommandDefinition::of::<command::BlockArgs>(),
    CommandDefinition::of::<command::ClientArgs>(),
    CommandDefinition::of::<command::GroupArgs>(),
]);
