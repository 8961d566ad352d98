//! Keeps the problem registry in step with the faults that an inventory has found.

use std::collections::BTreeSet;

use portolan_problems::{Problem, Reporter};

use crate::inventory::{AddressFault, Fault};
use crate::labels::{Misspelt, Problems};
use crate::metrics::Families;
use crate::model::Kind;
use crate::problems::{self, PLUGIN};
use crate::shown::shown;

/// How many faults of containers are remembered as logged.
const MAX_LOGGED: usize = 4_096;

/// The faults of one engine's containers and services, as the registry has them.
#[derive(Debug, Default)]
pub(crate) struct FaultReport {
    reporter: Reporter,
    raised: BTreeSet<Fault>,
    /// A container that keeps restarting is logged and counted only once.
    logged: BTreeSet<Fault>,
}

/// Writes the log lines of one problem.
struct Lines<'a> {
    endpoint: &'a str,
    problem: &'a Problem,
    metrics: &'a Families,
}

// === impl FaultReport ===

impl FaultReport {
    /// Raises the faults that are new, and clears those that are gone.
    pub(crate) fn update(&mut self, faults: BTreeSet<Fault>, endpoint: &str, metrics: &Families) {
        let describe = |fault| (fault, problems::of_fault(fault, endpoint));
        let new: Vec<_> = faults.difference(&self.raised).map(describe).collect();
        // A problem whose text stays the same is updated in place, and so is not logged again.
        let texts: BTreeSet<_> = new
            .iter()
            .map(|(_, it)| (&it.subject, &it.detail))
            .collect();
        for (_, gone) in self.raised.difference(&faults).map(describe) {
            if !texts.contains(&(&gone.subject, &gone.detail)) {
                self.reporter.clear(gone.kind, &gone.subject);
            }
        }
        for (fault, problem) in new {
            self.reporter.raise_with(problem, |problem| {
                if self.logged.len() >= MAX_LOGGED {
                    self.logged.clear();
                }
                let may_repeat = matches!(
                    fault,
                    Fault::Labels {
                        kind: Kind::Container,
                        ..
                    } | Fault::Name {
                        kind: Kind::Container,
                        ..
                    } | Fault::Address { .. }
                );
                if !may_repeat || self.logged.insert(fault.clone()) {
                    Lines {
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

// === impl Lines ===

impl Lines<'_> {
    fn write(&self, fault: &Fault) {
        match fault {
            Fault::Labels {
                kind, name, faults, ..
            } => {
                if let Some(Misspelt { word, meant }) = &faults.misspelt {
                    self.warn(None, &format!(
                        "names of {kind} {} are aliases of the name {word}, as its label \
                         portolan.target says: write {meant} if you mean that, or {word}. with a dot",
                        shown(name)
                    ));
                }
                if faults.ignored.count > 0 {
                    self.ignored(*kind, name, &faults.ignored);
                }
            }
            Fault::Address {
                name,
                fault: AddressFault::NotInNetwork(label),
                ..
            } => {
                self.ignored(Kind::Container, name, label);
            }
            Fault::Address { name, .. } => self.warn(
                None,
                &format!(
                    "the engine knows no address of container {}, whose names point to this host \
                 now: write the address into its label portolan.target",
                    shown(name)
                ),
            ),
            Fault::Name { .. } => {
                let Problem { title, detail, .. } = self.problem;
                self.warn(None, &format!("{title} {detail}"));
            }
            Fault::Inspection { .. } => self.warn(None, &self.problem.title),
            Fault::UnknownNetwork {
                wanted,
                name,
                networks,
            } => self.warn(
                None,
                &format!(
                    "no container is in the network {wanted} that target names: container {}, for \
                 one, is in {networks}, and its names point to this host",
                    shown(name)
                ),
            ),
            Fault::Clash {
                name,
                projects: [one, other],
                instead,
            } => self.warn(
                None,
                &format!(
                    "services of the projects {} and {} are both called {name}, and clients reach \
                 one or the other: write names {instead}",
                    shown(one),
                    shown(other)
                ),
            ),
            Fault::TooMany { kind, name } => {
                let name = shown(name);
                let message = match kind {
                    Kind::Container => format!("too many containers, ignoring {name}"),
                    Kind::Service => {
                        format!("too many services, ignoring {name} and those after it")
                    }
                };
                self.warn(None, &message);
            }
        }
    }

    fn ignored(&self, kind: Kind, name: &str, ignored: &Problems) {
        self.metrics.invalid_names.inc_by(ignored.count);
        let name = shown(name);
        if ignored
            .shown
            .iter()
            .any(|it| it.contains("external-dns.io/"))
        {
            // Filters that were written for external-dns-docker look for these words.
            tracing::warn!(plugin = "publish", container = %name, "container has invalid labels of external-dns");
        }
        let fault = match ignored.are_of_variables() {
            true => "has variables that cannot be used, ignoring",
            false => "has labels that cannot be used, ignoring",
        };
        let message = format!("{kind} {name} {fault}: {}", ignored.shown.join("; "));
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
