//! The `etcd` directive: names from SkyDNS keys.
//!
//! ```text
//! etcd --watch--> source --> copy --+--> stage: queries by the rules of SkyDNS
//!                                   +--> exact: records for zones
//! ```
//!
//! A query never waits for etcd. It reads an immutable version of the copy through an atomic
//! pointer, and a change publishes a new version that shares nearly all memory with the old one.
//!
//! | Module | Contents |
//! |---|---|
//! | `directive` | The syntax and the settings |
//! | `service` | The life cycle, and the sources that reloads keep |
//! | `console` | The status, the records and explanations |
//! | `source` | The watch of one path, and the lookup of its leases |
//! | `key`, `value`, `entry` | The format of keys and values |
//! | `copy`, `select` | The keys in memory, and the selection of those for a name |
//! | `records`, `answer`, `stage` | The records of the selected keys, and the response to a query |
//! | `exact` | The records that `exact` adds to a zone |
//! | `inspect`, `problems`, `metrics` | Reports for operators |

#![forbid(unsafe_code)]

mod answer;
mod console;
mod copy;
pub mod directive;
mod entry;
mod exact;
mod inspect;
mod key;
mod metrics;
mod problems;
mod records;
mod select;
mod service;
mod source;
mod stage;
#[cfg(test)]
mod testing;
mod validate;
mod value;

use portolan_cli::PluginDefinition;

pub use self::inspect::{EtcdExplanation, EtcdKey, EtcdRecord, EtcdStatus};
pub use self::service::{EtcdService, RunningEtcd};

/// The entry for the list of plugins.
pub const DEFINITION: PluginDefinition = PluginDefinition::of::<EtcdService>(&[]);
