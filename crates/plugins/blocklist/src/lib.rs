//! Block lists, allow lists and rebinding protection.
//!
//! ```text
//! file or URL --> update --> load --> rule_set --+
//!                                                +--> filter --> policy --> the server
//! shared settings --> household --> index -------+
//! ```
//!
//! Each list has one task, which reads it as a stream and publishes an immutable set of rules.
//! Queries search those sets without a lock.
//!
//! | Module | Contents |
//! |---|---|
//! | `directive`, `validate` | The `blocklist` directive |
//! | `plugin`, `service` | The life cycle, and the switch on reload |
//! | `console`, `command` | The API, the page, explanations and the commands |
//! | `status`, `explanation` | What the service reports |
//! | `policy`, `filter` | The decision about a query or an answer |
//! | `preview` | That decision without a running server |
//! | `index` | The household's settings in the form that queries search |
//! | `safe_search` | The built-in aliases |
//! | `list`, `update`, `store` | The state of a list, its task, and its stored copy |
//! | `budget`, `read_queue`, `upstreams` | The limits and services that the tasks share |
//! | `lines`, `rule`, `load`, `service_catalog` | The formats of lists, and of the catalog of services |
//! | `rule_set`, `subject` | The compact form of a list, and the name that is searched in it |

#![forbid(unsafe_code)]

mod budget;
mod command;
mod console;
pub mod directive;
mod effect;
mod explanation;
mod filter;
#[cfg(any(test, fuzzing))]
mod fuzz;
mod index;
mod lines;
mod list;
mod load;
mod metrics;
mod plugin;
mod policy;
mod preview;
mod problems;
mod read_queue;
mod rule;
mod rule_set;
mod safe_search;
mod service;
mod service_catalog;
mod status;
mod store;
mod subject;
mod update;
mod upstreams;
mod validate;

use portolan_cli::{CommandDefinition, PluginDefinition};

#[cfg(any(test, fuzzing))]
pub use self::fuzz::check as fuzz_list;
pub use self::lines::MAX_LINE_BYTES;
pub use self::preview::RulePreview;
pub use self::rule::{GlobPattern, NameScope, RuleTarget, SkipReason};
pub use self::safe_search::safe_search_alias;
pub use self::service::{BlocklistDependencies, BlocklistPlan, BlocklistService};
pub use self::upstreams::BlockUpstreams;

/// The entry for the list of plugins.
pub const DEFINITION: PluginDefinition = PluginDefinition::of::<plugin::BlocklistPlugin>(&[
    CommandDefinition::of::<command::BlockArgs>(),
    CommandDefinition::of::<command::ClientArgs>(),
    CommandDefinition::of::<command::GroupArgs>(),
]);
