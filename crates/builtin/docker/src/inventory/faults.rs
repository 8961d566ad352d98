//! The current faults of containers and services, such as invalid labels or unknown addresses.

use std::collections::BTreeSet;
use std::sync::Arc;

use portolan_proto::Name;

use super::ContainerInventory;
use crate::facts::{ContainerId, WorkloadKind};
use crate::naming::flagged::FlaggedContainerName;
use crate::naming::labels::{IgnoredLabelValues, MisspelledTargetLabel, ParsedContainerLabels};
use crate::reports::explain::container_match::{ContainerMatchReason, ContainerNameMatch};

/// Maximum number of rejected or sensitive names per container or service that are reported as
/// problems.
const MAX_FLAGGED: usize = 5;

/// A persistent problem of a container or service that an operator should know about. `name` is the
/// container or service name, except in `Clash`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ContainerProblem {
    Labels {
        kind: WorkloadKind,
        id: ContainerId,
        name: Arc<str>,
        faults: Arc<LabelDiagnostics>,
    },
    /// A requested DNS name is rejected, or is served although it is sensitive.
    Name {
        kind: WorkloadKind,
        id: ContainerId,
        name: Arc<str>,
        flagged: FlaggedContainerName,
    },
    /// Names point to this host although they should point to the container.
    Address {
        id: ContainerId,
        name: Arc<str>,
        zone: Option<Name>,
        fault: ContainerAddressProblem,
    },
    /// Inspections of a container keep failing.
    Inspection { name: Arc<str> },
    /// No container is in the networks `wanted`. Container `name` is in `networks` instead.
    UnknownNetwork {
        wanted: String,
        name: Arc<str>,
        networks: String,
    },
    /// A name pattern gives services of two Compose projects the same DNS name. `instead` is a
    /// suggested pattern that avoids the clash.
    Clash {
        name: Name,
        projects: [String; 2],
        instead: String,
    },
    /// The limit on containers or services is reached, and `name` is the first one that is not
    /// tracked.
    TooMany { kind: WorkloadKind, name: Arc<str> },
}

/// A running container or service whose labels have faults.
#[derive(Clone, Debug)]
pub(super) struct MislabeledWorkload {
    pub(super) kind: WorkloadKind,
    pub(super) id: ContainerId,
    pub(super) name: Arc<str>,
    pub(super) faults: Arc<LabelDiagnostics>,
}

/// The problems with the labels of one container or service.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LabelDiagnostics {
    pub(crate) ignored: IgnoredLabelValues,
    pub(crate) misspelt: Option<MisspelledTargetLabel>,
    pub(crate) flagged: Vec<FlaggedContainerName>,
    /// The first valid DNS name that the container or service requests, if any.
    pub(crate) zone: Option<Name>,
}

/// The reason why a container's own address is unknown.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ContainerAddressProblem {
    /// The container is not in the network that its label names.
    NotInNetwork(IgnoredLabelValues),
    /// The engine reports no address.
    Unknown,
    /// The container whose network it shares is stopped or gone, or has no known address.
    UnknownShared,
}

impl MislabeledWorkload {
    fn into_faults(self) -> Vec<ContainerProblem> {
        let Self {
            kind,
            id,
            name,
            faults,
        } = self;
        let flagged = faults.flagged.iter().take(MAX_FLAGGED);
        let names = flagged.map(|flagged| ContainerProblem::Name {
            kind,
            id: Arc::clone(&id),
            name: Arc::clone(&name),
            flagged: flagged.clone(),
        });
        let mut all: Vec<ContainerProblem> = names.collect();
        if faults.ignored.count > 0 || faults.misspelt.is_some() {
            all.push(ContainerProblem::Labels {
                kind,
                id,
                name,
                faults,
            });
        }
        all
    }

    /// Returns a match for `portolan explain` if this container or service requests `name` but is
    /// not allowed to have it.
    fn rejection_match(&self, name: &Name) -> Option<ContainerNameMatch> {
        let mut covering = self.faults.flagged.iter().filter(|it| it.covers(name));
        let reason = covering.find_map(|flagged| {
            let (cause, remedy) = flagged.verdict.refusal()?;
            let why = format!("{} is rejected because {cause}", flagged.text());
            Some(ContainerMatchReason::NotAllowed { why, remedy })
        })?;
        Some(ContainerNameMatch {
            kind: self.kind,
            id: Arc::clone(&self.id),
            container: self.name.to_string(),
            reason,
            unpublished: None,
            lan_address: None,
        })
    }
}

impl LabelDiagnostics {
    /// Collects the problems that were found in parsing a container's labels. Returns `None` if
    /// there are none.
    pub(super) fn from_request(request: ParsedContainerLabels) -> Option<Arc<Self>> {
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

impl ContainerInventory {
    /// Returns all current problems of containers and services. The cost depends on the number of
    /// problems, not on that of containers.
    pub(crate) fn faults(&self) -> BTreeSet<ContainerProblem> {
        let faulty = self.faulty.iter();
        let faulty = faulty.filter_map(|id| self.containers.get(id)?.fault(id));
        let too_many = self
            .first_ignored
            .clone()
            .map(|name| ContainerProblem::TooMany {
                kind: WorkloadKind::Container,
                name,
            });
        self.offenders()
            .flat_map(MislabeledWorkload::into_faults)
            .chain(faulty)
            .chain(too_many)
            .chain(self.unused_networks.fault().cloned())
            .chain(self.clashes.faults().iter().cloned())
            .chain(self.services.faults().iter().cloned())
            .collect()
    }

    /// Returns whether the inspection of some container is still being refused.
    pub(crate) fn has_refusals(&self) -> bool {
        self.refusals.due().is_some()
    }

    /// Returns the running containers and services whose request for `name` was rejected.
    pub(crate) fn rejected_matches(&self, name: &Name) -> impl Iterator<Item = ContainerNameMatch> {
        self.offenders().filter_map(|it| it.rejection_match(name))
    }

    fn offenders(&self) -> impl Iterator<Item = MislabeledWorkload> {
        let services = self.services.offenders().iter().cloned();
        self.mislabeled.offenders().chain(services)
    }
}
