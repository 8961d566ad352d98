//! The current faults of containers and services, such as invalid labels or unknown addresses.

use std::collections::BTreeSet;
use std::sync::Arc;

use portolan_proto::Name;

use super::ContainerInventory;
use crate::facts::{ContainerId, WorkloadKind};
use crate::naming::LabelDiagnostics;
use crate::naming::flagged::FlaggedContainerName;
use crate::verdict::location::ContainerAddressProblem;
use crate::verdict::origin::LabelOrigin;
use crate::verdict::{Reason, Verdict};

/// Maximum number of containers and services whose problems are reported.
const MAX_FAULTY: usize = 4_096;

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
    /// Inspections of a container's image keep failing.
    ImageInspection { name: Arc<str> },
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
    /// The container `name` is the first one that does not fit into the memory.
    NoMemory {
        name: Arc<str>,
        limit_mib: u64,
        /// Whether it is stopped, so that only a new connection lists it again.
        is_stopped: bool,
    },
}

impl ContainerInventory {
    /// Returns all current problems of containers and services. The cost depends on the number of
    /// problems, not on that of containers.
    pub(crate) fn faults(&self) -> BTreeSet<ContainerProblem> {
        let faulty = self
            .index
            .faulty
            .iter()
            .take(MAX_FAULTY)
            .filter_map(|id| self.verdicts.get(id));
        let retried = self
            .refused_running
            .as_ref()
            .or(self.refused_service.as_ref());
        let refused = retried.or(self.refused_stopped.as_ref());
        let ignored = self.mirror.first_ignored.iter();
        faulty
            .flat_map(|verdict| of_workload(verdict))
            .chain(ignored.map(|(kind, name)| ContainerProblem::TooMany {
                kind: *kind,
                name: Arc::clone(name),
            }))
            .chain(self.unused_networks.fault().cloned())
            .chain(refused.map(|refusal| ContainerProblem::NoMemory {
                name: Arc::clone(&refusal.name),
                limit_mib: refusal.error.limit_mib,
                is_stopped: retried.is_none(),
            }))
            .chain(self.clashes.faults().cloned())
            .collect()
    }
}

/// Returns the problems of a container or service, which has them only while it runs.
pub(super) fn of_workload(verdict: &Verdict) -> Vec<ContainerProblem> {
    let Some(facts) = verdict.facts.as_ref().filter(|facts| facts.is_running()) else {
        return Vec::new();
    };
    let kind = verdict.kind;
    let id = || Arc::clone(&verdict.id);
    let name = || Arc::clone(&verdict.name);
    let mut problems = Vec::new();
    if let Some(faults) = &verdict.diagnostics {
        for flagged in faults.flagged.iter().take(MAX_FLAGGED).cloned() {
            problems.push(ContainerProblem::Name {
                kind,
                id: id(),
                name: name(),
                flagged,
            });
        }
        if faults.ignored.count > 0 || faults.misspelt.is_some() {
            problems.push(ContainerProblem::Labels {
                kind,
                id: id(),
                name: name(),
                faults: Arc::clone(faults),
            });
        }
    }
    if matches!(
        verdict.origin,
        LabelOrigin::Awaited {
            is_failing: true,
            ..
        }
    ) {
        problems.push(ContainerProblem::ImageInspection { name: name() });
    }
    match verdict.address_fault.as_deref().cloned() {
        _ if verdict.reason == Reason::Unnamed => {}
        _ if facts.is_inspection_failing => {
            problems.push(ContainerProblem::Inspection { name: name() });
        }
        Some(fault) => {
            let zone = verdict
                .records
                .iter()
                .flat_map(|records| records.names().iter())
                .next();
            problems.push(ContainerProblem::Address {
                id: id(),
                name: name(),
                zone,
                fault,
            });
        }
        None => {}
    }
    problems
}
