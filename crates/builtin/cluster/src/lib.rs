//! Shares DNS records between the members of a cluster.
//!
//! Every server watches its own containers and answers for those of all members.
//!
//! [`portolan_replication`] is the protocol, and this crate connects it to the network. [`gossip`]
//! provides SWIM membership (the memberlist crate, over a guarded transport). [`seeds`] and
//! [`discovery`] find members, [`known_hosts`] remembers them, and [`task`] joins them, on a separate
//! runtime that no query waits for. [`admission`] decides which hosts may take part.
//!
//! Besides records, members exchange the [`versions`] of their zones and their desired records for
//! external DNS servers. [`messaging`] carries the shared settings, and requests
//! such as a search of the query log.
//!
//! The crate knows nothing about Docker, zone contents or how the table answers queries.

#![forbid(unsafe_code)]

mod absent;
mod active;
mod admission;
mod advertise;
mod attachment;
mod cluster;
mod collisions;
mod config;
pub mod directive;
mod discovery;
mod gossip;
mod join_errors;
mod joined;
mod joiner;
mod known_hosts;
mod local_sources;
mod messaging;
mod metrics;
mod notice_reporter;
mod problems;
mod secret;
mod seeds;
mod shared;
mod shared_layers;
mod shared_names;
mod start_error;
mod task;
#[cfg(test)]
mod testing;
mod versions;

pub use absent::{Absence, AbsentHost};
pub use active::ActiveClusters;
pub use advertise::AdvertiseError;
pub use attachment::{TableAttachment, TableLayerFeed};
pub use cluster::ClusterHandle;
pub use config::{ClusterAddress, ClusterConfig, ClusterSecret, ClusterSettings, SeedAddress};
pub use joined::ReceivingLayers;
pub use messaging::MemberServices;
pub use metrics::ClusterMetrics;
pub use portolan_replication::{
    HOLD_LIMIT, MemberState, MemberStatus, ReplicationRules, ZoneVersion,
};
pub use problems::{
    MEMBER_ABSENT, MEMBER_FAILED, MEMBER_MISSING, MEMBER_OFF, OUT_OF_SYNC, SETTINGS_DIFFER,
    SETTINGS_NOT_SHARED,
};
pub use shared_layers::{SharedLayer, SharedLayers};
pub use start_error::ClusterStartError;
pub use versions::ZoneVersionExchange;
