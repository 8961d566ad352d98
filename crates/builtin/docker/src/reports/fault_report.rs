//! Keeps the problem registry in step with the faults that an inventory has found.

use std::collections::BTreeSet;

use portolan_problems::{Problem, ProblemReporter};

use crate::escape::escape_for_log;
use crate::facts::WorkloadKind;
use crate::inventory::faults::ContainerProblem;
use crate::naming::labels::{IgnoredLabelValues, MisspelledTargetLabel};
use crate::reports::problems::{
    PLUGIN, {self},
};
use crate::source::metrics::DockerMetrics;
use crate::verdict::location::ContainerAddressProblem;

/// Maximum number of container faults that are remembered as already logged.
const MAX_LOGGED: usize = 4_096;

/// The faults of one engine's containers and services that are currently raised in the problem
/// registry.
#[derive(Debug, Default)]
pub(crate) struct ContainerProblemReporter {
    reporter: ProblemReporter,
    raised: BTreeSet<ContainerProblem>,
    /// The problems that have been logged, so that a container that keeps restarting is logged and
    /// counted only once.
    logged: BTreeSet<ContainerProblem>,
}

/// Writes the log lines of one problem.
struct ContainerProblemLogger<'a> {
    endpoint: &'a str,
    problem: &'a Problem,
    metrics: &'a DockerMetrics,
}

impl ContainerProblemReporter {
    /// Raises the new container problems in the problem registry, and clears those that are gone.
    pub(crate) fn update(
        &mut self,
        faults: BTreeSet<ContainerProblem>,
        endpoint: &str,
        metrics: &DockerMetrics,
    ) {
        let describe = |fault| (fault, problems::from_fault(fault, endpoint));
        let new: Vec<_> = faults.difference(&self.raised).map(describe).collect();
        // A problem whose text stays the same is updated in place, and so is not logged again.
        let new_texts: BTreeSet<_> = new
            .iter()
            .map(|(_, problem)| (&problem.subject, &problem.detail))
            .collect();
        for (_, resolved) in self.raised.difference(&faults).map(describe) {
            if !new_texts.contains(&(&resolved.subject, &resolved.detail)) {
                self.reporter.clear(resolved.kind, &resolved.subject);
            }
        }
        for (fault, problem) in new {
            self.reporter.raise_with(problem, |problem| {
                if self.logged.len() >= MAX_LOGGED {
                    self.logged.clear();
                }
                let is_logged_once = matches!(
                    fault,
                    ContainerProblem::Labels {
                        kind: WorkloadKind::Container,
                        ..
                    } | ContainerProblem::Name {
                        kind: WorkloadKind::Container,
                        ..
                    } | ContainerProblem::Address { .. }
                );
                if !is_logged_once || self.logged.insert(fault.clone()) {
                    ContainerProblemLogger {
                        endpoint,
                        problem,
                        metrics,
                    }
                    .write(fault);
                }
            });
        }
        self.raised = faults;
    }
}

impl ContainerProblemLogger<'_> {
    fn write(&self, fault: &ContainerProblem) {
        match fault {
            ContainerProblem::Labels {
                kind, name, faults, ..
            } => {
                if let Some(MisspelledTargetLabel { word, meant }) = &faults.misspelt {
                    let message = format!(
                        "names of {kind} {} are aliases of the name {word}, as its label \
                         portolan.target says: write {meant} if you mean that, or {word}. with \
                         a dot",
                        escape_for_log(name)
                    );
                    self.warn(None, &message);
                }
                if faults.ignored.count > 0 {
                    self.ignored(*kind, name, &faults.ignored);
                }
            }
            ContainerProblem::Address {
                name,
                fault: ContainerAddressProblem::NotInNetwork(label),
                ..
            } => {
                self.ignored(WorkloadKind::Container, name, label);
            }
            ContainerProblem::Address { name, .. } => self.warn(
                None,
                &format!(
                    "the engine knows no address of container {}, whose names point to this host \
                 now: write the address into its label portolan.target",
                    escape_for_log(name)
                ),
            ),
            ContainerProblem::Name { .. } => {
                let Problem { title, detail, .. } = self.problem;
                self.warn(None, &format!("{title} {detail}"));
            }
            ContainerProblem::Inspection { .. } | ContainerProblem::ImageInspection { .. } => {
                self.warn(None, &self.problem.title);
            }
            ContainerProblem::UnknownNetwork {
                wanted,
                name,
                networks,
            } => self.warn(
                None,
                &format!(
                    "no container is in the network {wanted} that target names: container {}, for \
                 one, is in {networks}, and its names point to this host",
                    escape_for_log(name)
                ),
            ),
            ContainerProblem::Clash {
                name,
                projects: [one, other],
                instead,
            } => self.warn(
                None,
                &format!(
                    "services of the projects {} and {} are both called {name}, and clients reach \
                 one or the other: write names {instead}",
                    escape_for_log(one),
                    escape_for_log(other)
                ),
            ),
            ContainerProblem::NoMemory { name, .. } => {
                let name = escape_for_log(name);
                self.warn(None, &format!("not enough memory, ignoring {name}"));
            }
            ContainerProblem::TooMany { kind, name } => {
                let name = escape_for_log(name);
                let message = match kind {
                    WorkloadKind::Container => format!("too many containers, ignoring {name}"),
                    WorkloadKind::Service => {
                        format!("too many services, ignoring {name} and those after it")
                    }
                };
                self.warn(None, &message);
            }
        }
    }

    fn ignored(&self, kind: WorkloadKind, name: &str, ignored: &IgnoredLabelValues) {
        self.metrics.invalid_names.inc_by(ignored.count);
        let name = escape_for_log(name);
        if ignored
            .descriptions
            .iter()
            .any(|it| it.contains("external-dns.io/"))
        {
            // Filters that were written for external-dns-docker look for these words.
            tracing::warn!(
                plugin = "publish",
                container = %name,
                "container has invalid labels of external-dns"
            );
        }
        let fault = if ignored.are_all_variables() {
            "has variables that cannot be used, ignoring"
        } else {
            "has labels that cannot be used, ignoring"
        };
        let message = format!("{kind} {name} {fault}: {}", ignored.descriptions.join("; "));
        self.warn(Some(ignored.count), &message);
    }

    fn warn(&self, ignored: Option<u64>, message: &str) {
        let Self {
            endpoint, problem, ..
        } = *self;
        tracing::warn!(
            plugin = PLUGIN,
            endpoint,
            ignored,
            problem = problem.kind.code,
            hint = problem.remedy,
            "{message}"
        );
    }
}
