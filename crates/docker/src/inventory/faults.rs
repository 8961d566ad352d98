//! What is currently wrong with containers and services.

use std::collections::BTreeSet;
use std::sync::Arc;

use portolan_proto::Name;

use super::Inventory;
use crate::labels::{Misspelt, Problems, Request};
use crate::model::{Id, Kind};

/// A lasting state that an operator should know about. `name` is that of a container or service
/// unless it is a DNS name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fault {
    Labels {
        kind: Kind,
        id: Id,
        name: Arc<str>,
        faults: Arc<LabelFaults>,
    },
    /// Names point to this host although they should point to the container.
    Address {
        id: Id,
        name: Arc<str>,
        zone: Option<Name>,
        fault: AddressFault,
    },
    /// Inspections of a container keep failing.
    Inspection { name: Arc<str> },
    /// No container is in the networks `wanted`. Container `name` is in `networks` instead.
    UnknownNetwork {
        wanted: String,
        name: Arc<str>,
        networks: String,
    },
    /// A pattern gives services of two projects one name. The pattern `instead` would not.
    Clash {
        name: Name,
        projects: [String; 2],
        instead: String,
    },
    /// The limit is reached, and `name` is the first one that is not followed.
    TooMany { kind: Kind, name: Arc<str> },
}

/// What is wrong with the labels of one container or service.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LabelFaults {
    pub(crate) ignored: Problems,
    pub(crate) misspelt: Option<Misspelt>,
    /// The first usable name.
    pub(crate) zone: Option<Name>,
}

/// Why a container's own address is not known.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum AddressFault {
    /// It is not in the network that its label asks for.
    NotInNetwork(Problems),
    /// The engine does not know it.
    Unknown,
    /// The container whose network it shares is stopped or gone, or has no known address.
    UnknownShared,
}

// === impl LabelFaults ===

impl LabelFaults {
    /// Returns what is wrong with a request, if anything.
    pub(super) fn of(request: Request) -> Option<Arc<Self>> {
        (request.problems.count > 0 || request.misspelt.is_some()).then(|| {
            Arc::new(Self {
                ignored: request.problems,
                misspelt: request.misspelt,
                zone: request.names.into_iter().next(),
            })
        })
    }
}

// === impl Inventory ===

impl Inventory {
    /// Returns all current faults. The cost depends on their number, not on that of the containers.
    pub(crate) fn faults(&self) -> BTreeSet<Fault> {
        let troubled = self.troubled.iter();
        let troubled = troubled.filter_map(|id| self.containers.get(id)?.fault(id));
        let too_many = self.first_ignored.clone().map(|name| Fault::TooMany {
            kind: Kind::Container,
            name,
        });
        self.mislabeled
            .faults()
            .chain(troubled)
            .chain(too_many)
            .chain(self.unseen.fault().cloned())
            .chain(self.clashes.faults().iter().cloned())
            .chain(self.services.faults().iter().cloned())
            .collect()
    }

    /// Returns whether the inspection of some container is still being refused.
    pub(crate) fn has_refusals(&self) -> bool {
        self.refusals.due().is_some()
    }
}
