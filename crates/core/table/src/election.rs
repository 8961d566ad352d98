//! The channels between this server's publishers and the cluster, for electing the member that runs
//! each publishing job.

use std::collections::BTreeMap;
use std::sync::Arc;

use portolan_proto::Name;
use tokio::sync::watch;

use crate::desired::DesiredRecordsBySource;

/// The channels through which publishers and the cluster elect a leader for each publishing job.
/// Clones share the channels.
#[derive(Clone, Debug, Default)]
pub struct PublisherElection {
    /// The publishing jobs that this server can run, written by its publishers.
    pub offers: watch::Sender<PublishJobOffers>,
    /// The state of the other members, written by the cluster.
    pub others: watch::Sender<PeerPublishState>,
}

/// The publishing jobs that a cluster member can run, and whether each can reach its DNS provider.
/// The key is a digest of the job's name, provider, address, zones and owner.
pub type PublishJobOffers = BTreeMap<u64, bool>;

/// The cluster state that publishers need: the other members' desired records and the leader of
/// each job.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerPublishState {
    /// The records that each other cluster member wants published.
    pub wanted: Vec<Arc<DesiredRecordsBySource>>,
    /// The records that members whose server is down wanted published. They yield to the records
    /// of live members.
    pub held: Vec<Arc<DesiredRecordsBySource>>,
    /// The zones in which other members' desired records are accepted; empty means all.
    pub zones: Vec<Name>,
    /// The cluster member elected to run each publishing job that this server offers, once it is
    /// known.
    pub leaders: BTreeMap<u64, PublishJobLeader>,
    /// The reason that the desired records may be incomplete. While it is set, no name may be
    /// deleted.
    pub incomplete_reason: Option<String>,
}

/// The cluster member that is elected to run a publishing job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PublishJobLeader {
    /// This server runs the publishing job.
    ThisMember,
    /// The cluster member with this name runs the publishing job.
    OtherMember(String),
}
