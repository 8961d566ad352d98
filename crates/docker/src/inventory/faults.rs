//! What is currently wrong with containers and services.

use std::collections::BTreeSet;
use std::sync::Arc;

use portolan_proto::Name;

use super::Inventory;
use crate::flagged::Flagged;
use crate::labels::{Misspelt, Problems, Request};
use crate::model::{Id, Kind};
use crate::reasons::witness::{Reason, Witness};

/// How many flagged names of one container or service are reported as problems.
const MAX_FLAGGED: usize = 5;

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
    /// A name is left out, or is served although it is sensitive.
    Name {
        kind: Kind,
        id: Id,
        name: Arc<str>,
        flagged: Flagged,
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

/// A running container or service whose labels have faults.
#[derive(Clone, Debug)]
pub(super) struct Offender {
    pub(super) kind: Kind,
    pub(super) id: Id,
    pub(super) name: Arc<str>,
    pub(super) faults: Arc<LabelFaults>,
}

/// What is wrong with the labels of one container or service.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LabelFaults {
    pub(crate) ignored: Problems,
    pub(crate) misspelt: Option<Misspelt>,
    pub(crate) flagged: Vec<Flagged>,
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

// === impl Offender ===

impl Offender {
    fn into_faults(self) -> Vec<Fault> {
        let Self {
            kind,
            id,
            name,
            faults,
        } = self;
        let flagged = faults.flagged.iter().take(MAX_FLAGGED);
        let names = flagged.map(|flagged| Fault::Name {
            kind,
            id: Arc::clone(&id),
            name: Arc::clone(&name),
            flagged: flagged.clone(),
        });
        let mut all: Vec<Fault> = names.collect();
        if faults.ignored.count > 0 || faults.misspelt.is_some() {
            all.push(Fault::Labels {
                kind,
                id,
                name,
                faults,
            });
        }
        all
    }

    /// Returns a witness if `name` is left out of this container or service.
    fn witness(&self, name: &Name) -> Option<Witness> {
        let mut covering = self.faults.flagged.iter().filter(|it| it.covers(name));
        let reason = covering.find_map(|flagged| {
            let (cause, remedy) = flagged.verdict.refusal()?;
            let why = format!("{} is rejected because {cause}", flagged.text());
            Some(Reason::NotAllowed { why, remedy })
        })?;
        Some(Witness {
            kind: self.kind,
            id: Arc::clone(&self.id),
            container: self.name.to_string(),
            reason,
            unpublished: None,
        })
    }
}

// === impl LabelFaults ===

impl LabelFaults {
    /// Returns what is wrong with a request, if anything.
    pub(super) fn of(request: Request) -> Option<Arc<Self>> {
        let is_malformed = request.problems.count > 0 || request.misspelt.is_some();
        (is_malformed || !request.flagged.is_empty()).then(|| {
            Arc::new(Self {
                ignored: request.problems,
                misspelt: request.misspelt,
                flagged: request.flagged,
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
        self.offenders()
            .flat_map(Offender::into_faults)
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

    /// Returns the running containers and services that ask for a name and are not allowed it.
    pub(crate) fn left_out(&self, name: &Name) -> impl Iterator<Item = Witness> {
        self.offenders().filter_map(|it| it.witness(name))
    }

    fn offenders(&self) -> impl Iterator<Item = Offender> {
        let services = self.services.offenders().iter().cloned();
        self.mislabeled.offenders().chain(services)
    }
}
