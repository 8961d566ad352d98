//! The table of local records: rows, layers, snapshots and lookup.
//!
//! A source asserts [`RecordRow`]s. The [`TableBuilder`], the only writer, merges the rows of all
//! sources and publishes a [`TableSnapshot`]. Readers load it from the [`RecordTable`] and look
//! names up. A snapshot is immutable, so a reader takes no lock and sees each change either
//! completely or not at all.
//!
//! The crate reads no clock, spawns no task and does no I/O. Callers decide when to publish, in
//! which order layers answer, and how a CNAME chain is followed ([`MAX_CHAIN`]).

#![forbid(unsafe_code)]

mod builder;
mod change_log;
mod claim;
mod counts;
mod difference;
mod explain;
mod history;
mod listing;
mod lookup;
mod merge;
mod packed;
mod row;
mod row_type;
mod shard;
mod snapshot;
mod stats;
mod table;
mod wire;

pub use builder::TableBuilder;
pub use change_log::MAX_NAME_CHANGES;
pub use change_log::NameChange;
pub use counts::NameCounts;
pub use counts::SourceGroup;
pub use counts::is_reverse;
pub use explain::HiddenReason;
pub use explain::RowExplanation;
pub use history::NameHistory;
pub use listing::NameRows;
pub use listing::RowListing;
pub use lookup::LayerLookup;
pub use lookup::MAX_CHAIN;
pub use merge::MAX_VALUES;
pub use row::ChangeBatch;
pub use row::LayerId;
pub use row::LayerOptions;
pub use row::RecordRow;
pub use row::RecordSource;
pub use row::SourceCaption;
pub use row::SourceChange;
pub use row::WildcardDepth;
pub use snapshot::NameEntries;
pub use snapshot::TableSnapshot;
pub use stats::LayerStats;
pub use stats::TableStats;
pub use table::RecordTable;
pub use table::SnapshotGuard;
