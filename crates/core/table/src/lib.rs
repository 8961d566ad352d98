//! The table of local records: rows, layers, snapshots and lookup.
//!
//! A source asserts [`RecordRow`]s. The [`TableBuilder`], the only writer, merges the rows of all
//! sources and publishes a [`TableSnapshot`]. Readers load it from the [`RecordTable`] and look
//! names up. A snapshot is immutable, so a reader takes no lock and sees each change either
//! completely or not at all.
//!
//! The builder reads no clock and does no I/O. [`writer`] runs it as a task and decides when to
//! publish. Callers decide in which order layers answer, and how a CNAME chain is followed
//! ([`MAX_CHAIN`]). A [`RecordChangeFeed`] passes the rows of local sources on to the cluster and
//! to publishers.

#![forbid(unsafe_code)]

mod builder;
pub mod change_history;
mod change_log;
mod claim;
mod counts;
mod desired;
mod difference;
mod election;
mod explain;
mod facts;
mod feed;
mod history;
mod kind;
mod listing;
mod load;
mod lookup;
mod merge;
mod origin;
mod packed;
mod row;
mod row_marks;
mod row_type;
mod shard;
mod snapshot;
mod source;
mod stats;
mod table;
mod wire;
pub mod writer;

pub use builder::TableBuilder;
pub use change_log::{MAX_NAME_CHANGES, NameChange};
pub use claim::RecordPriority;
pub use counts::{NameCounts, RecordSourceGroup};
pub use desired::{
    DesiredRecord, DesiredRecordStore, DesiredRecords, DesiredRecordsBySource, MAX_PROPERTIES,
    MAX_PROPERTY_LENGTH, ProviderProperties, PublishPrecedence, PublishedRecordSource,
};
pub use election::{PeerPublishState, PublishJobLeader, PublishJobOffers, PublisherElection};
pub use explain::{HiddenRecordReason, RecordServingStatus};
pub use facts::{AddressOrigin, ItemFacts, ItemLink, ItemPlace, ItemState, PageUrl, SitePort};
pub use feed::{RecordChangeFeed, RecordFeedSubscription};
pub use history::{EarlierNames, NameHistory};
pub use kind::{HoldWords, RequiredReach, SourceDetails, SourceGroupKind, SourceKind};
pub use listing::{ListedNameRecords, TableRecordListing};
pub use load::{LoadPolicy, LoadState, SourceLoad, all_named};
pub use lookup::{LayerLookupResult, MAX_CHAIN, WildcardMatch, is_public_rrset};
pub use merge::MAX_VALUES;
pub use origin::{OriginItem, SourceOrigin};
pub use row::{
    HoldReason, LargeSourceUpdate, RecordChangeBatch, RecordRow, RowStanding, RowState, Sharing,
    SourceRecordsUpdate, TableLayerId, TableLayerOptions, WildcardDepth,
};
pub use snapshot::{NameEntries, TableSnapshot};
pub use source::{Annotation, LocalSource, RecordSource};
pub use stats::{TableLayerStats, TableStats};
pub use table::{RecordTable, SnapshotGuard};
