//! What the publishers of this server and its member of a cluster tell each other.

use std::collections::BTreeMap;
use std::sync::Arc;

use portolan_proto::Name;
use tokio::sync::watch;

use crate::desired::DesiredBySource;

/// Connects publishers with a member of a cluster. Clones are the same.
#[derive(Clone, Debug, Default)]
pub struct PublisherElection {
    /// Written by publishers.
    pub offers: watch::Sender<JobOffers>,
    /// Written by the member.
    pub others: watch::Sender<PeerPublishState>,
}

/// The jobs that a member's publishers could do, and whether each reaches its provider. A job
/// is a digest of name, provider, address, zones and owner.
pub type JobOffers = BTreeMap<u64, bool>;

/// What publishers have to know of the other members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerPublishState {
    /// What each of them wants.
    pub wanted: Vec<Arc<DesiredBySource>>,
    /// The zones in which their wishes are heard; all if there are none.
    pub zones: Vec<Name>,
    /// Who does each job that is offered here, once that is known.
    pub leaders: BTreeMap<u64, JobLeader>,
    /// Why more may be wanted than is known, so that no name may be deleted.
    pub incomplete_reason: Option<String>,
}

/// Who does a job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JobLeader {
    /// This member.
    ThisMember,
    /// The member of this name.
    OtherMember(String),
}
