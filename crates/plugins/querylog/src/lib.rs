//! The `querylog` directive: a bounded, searchable history of recent queries.
//!
//! ```text
//! workers --> buffers --> collector thread --> history --snapshot--> searches, segment files
//! ```
//!
//! A query never waits: its worker appends a record to a buffer, or drops it if all buffers are
//! full. One thread owns the history and folds the records into it. Searches and the store work on
//! snapshots, which share the history's immutable chunks.
//!
//! | Module | Contents |
//! |---|---|
//! | `directive` | The syntax, and the settings that all server blocks share |
//! | `service` | The handle that the rest of the server uses, its tasks, and cluster requests |
//! | `plugin`, `console`, `command` | The life cycle; the API and the page; `portolan queries` |
//! | `recording` | The path from a finished query to the history |
//! | `history` | The entries in memory: repeats, compact chunks, and eviction |
//! | `statistics` | Hourly counts, and the most frequent names and clients, which outlast the entries |
//! | `store` | The segment files |
//! | `search` | Filters, scanning, and merging the results of several members |
//! | `entry`, `outcome`, `encoding` | The fields of an entry and their encoded form |
//! | `identity` | The device that the client of an earlier query is today |
//! | `limits` | The division of `max_size` |

#![forbid(unsafe_code)]

mod clock;
mod command;
mod console;
pub mod directive;
mod encoding;
mod entry;
mod history;
mod identity;
mod limits;
mod outcome;
mod plugin;
mod problems;
mod recording;
mod search;
mod service;
mod statistics;
mod store;
#[cfg(test)]
mod testing;

use portolan_cli::{CommandDefinition, PluginDefinition};

pub use self::outcome::RecordedOutcome;
pub use self::recording::recorder::QueryRecorder;
pub use self::search::cursor::SearchCursor;
pub use self::search::filter::{HistoryFilter, MAX_SEARCH_TEXT};
pub use self::search::item::{DnssecStatus, LoggedQuery};
pub use self::search::request::{HistorySearch, HistorySearchResult, MissingMember};
pub use self::search::top::QueryCount;
pub use self::service::clear::HistoryClearReport;
pub use self::service::searches::{HistoryFollower, HistorySearchError};
pub use self::service::{ContainerLookup, QueryHistoryHandles, QueryHistoryService};

/// The entry for the list of plugins.
pub const DEFINITION: PluginDefinition =
    PluginDefinition::of::<QueryHistoryService>(&[CommandDefinition::of::<command::QueriesArgs>()]);
