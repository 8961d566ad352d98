//! The settings of a household: rules, pauses, lists, clients, groups, custom records and upstreams.
//!
//! This is the only crate that knows what a setting means and how it is stored. It does no I/O.
//!
//! ```text
//! stored settings --> Household --+--> queries, pages and backups
//!                                 +--> change --> edits --> stored settings
//! ```
//!
//! | Module | Contents |
//! |---|---|
//! | `rule`, `pause`, `list`, `client`, `group`, `exception`, `record`, `host`, `upstreams` | One type for each kind of setting, with its encoding and its limits |
//! | `audience`, `expression`, `location`, `schedule`, `service`, `time_zone` | The parts of those types |
//! | `catalog` | The lists that can be added by name |
//! | `setting` | The kinds of keys, and a setting of any kind |
//! | `household` | All settings together |
//! | `check`, `conflict` | The check of a whole household, and what it finds |
//! | `change`, `error` | The changes that people ask for, and why one is refused |
//! | `backup`, `merge` | Settings that arrive from a file or from another member |
//! | `offline` | The periods in which a group or a client is offline |
//! | `protection` | What a device loses and gains in another group |

#![forbid(unsafe_code)]

mod audience;
pub mod backup;
pub mod catalog;
pub mod change;
mod check;
pub mod client;
mod conflict;
mod error;
pub mod exception;
pub mod expression;
pub mod group;
pub mod host;
mod household;
pub mod list;
mod location;
pub mod merge;
pub mod offline;
pub mod pause;
pub mod protection;
pub mod record;
#[cfg(test)]
mod round_trip;
pub mod rule;
mod schedule;
pub mod service;
mod setting;
#[cfg(test)]
mod testing;
mod time_zone;
pub mod upstreams;

pub use self::audience::Audience;
pub use self::conflict::Conflict;
pub use self::error::{ChangeError, ChangeErrorKind, Remedy};
pub use self::household::Household;
pub use self::location::{ListLocation, ListUrl, ListUrlError};
pub use self::offline::Moment;
pub use self::schedule::Schedule;
pub use self::setting::{Edit, Setting, SettingKind, Stored, stays_in_doubt};
pub use self::time_zone::{clock_time, time_zone};
