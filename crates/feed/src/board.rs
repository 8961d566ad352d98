//! What the publishers of this server and its member of a cluster tell each other.

use std::collections::BTreeMap;
use std::sync::Arc;

use portolan_proto::Name;
use tokio::sync::watch;

use crate::wishes::Wanted;

/// Connects publishers with a member of a cluster. Clones are the same.
#[derive(Clone, Debug, Default)]
pub struct Board {
    /// Written by publishers.
    pub offers: watch::Sender<Offers>,
    /// Written by the member.
    pub others: watch::Sender<Others>,
}

/// The jobs that a member's publishers could do, and whether each reaches its provider. A job
/// is a digest of name, provider, address, zones and owner.
pub type Offers = BTreeMap<u64, bool>;

/// What publishers have to know of the other members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Others {
    /// What each of them wants.
    pub wanted: Vec<Arc<Wanted>>,
    /// The zones in which their wishes are heard; all if there are none.
    pub zones: Vec<Name>,
    /// Who does each job that is offered here, once that is known.
    pub turns: BTreeMap<u64, Turn>,
    /// Why more may be wanted than is known, so that no name may be deleted.
    pub doubt: Option<String>,
}

/// Who does a job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Turn {
    /// This member.
    Ours,
    /// The member of this name.
    Of(String),
}
