//! Connects the configured paths of a reader with the containers of their proxies.

use std::collections::BTreeSet;
use std::time::Duration;

use portolan_runtime::clock;
use portolan_sites::{DirectoryChanges, PathRegistration, ProxyDirectory};

use crate::container::{FactsByPath, ProxyFacts, ProxyTracker};
use crate::findings::OmissionCause;
use crate::listing::DetectedRoot;
use crate::tree::{ConfigRoot, SiteSearch};

/// The proxies of the configured paths.
#[derive(Debug)]
pub(super) struct RootProxies {
    /// One for each path, in their order.
    trackers: Vec<ProxyTracker>,
    /// The connection to the engines, unless the directive does not ask them.
    engines: Option<Engines>,
}

#[derive(Debug)]
struct Engines {
    directory: ProxyDirectory,
    changes: DirectoryChanges,
    _paths: PathRegistration,
}

/// The time for which a first start waits for the engines, so that it serves no name that it has to take back.
const FIRST_ANSWER_WAIT: Duration = Duration::from_secs(2);

impl RootProxies {
    pub(super) fn new(
        directory: Option<ProxyDirectory>,
        roots: &[ConfigRoot],
        earlier: &FactsByPath,
    ) -> Self {
        let paths: Vec<_> = roots
            .iter()
            .map(|root| root.absolute_path.clone())
            .collect();
        let new_tracker = |root: &ConfigRoot| {
            let mut tracker = ProxyTracker::new(root.absolute_path.clone());
            if let Some(facts) = earlier.get(&root.path) {
                tracker.restore(facts, clock::now());
            }
            tracker
        };
        Self {
            trackers: roots.iter().map(new_tracker).collect(),
            engines: directory.map(|directory| Engines {
                changes: directory.state_changes(),
                _paths: directory.register_paths(paths),
                directory,
            }),
        }
    }

    /// Iterates over the facts of the paths, in their order.
    pub(super) fn facts(&self) -> impl Iterator<Item = &ProxyFacts> {
        self.trackers.iter().map(ProxyTracker::facts)
    }

    /// Takes the facts that each path had before the start.
    pub(super) fn restore(&mut self, stored: &[ProxyFacts]) {
        for (tracker, facts) in self.trackers.iter_mut().zip(stored) {
            tracker.restore(facts, clock::now());
        }
    }

    /// Returns whether an engine is about to describe a proxy of which nothing is known.
    pub(super) fn awaits_engines(&self) -> bool {
        self.engines.as_ref().is_some_and(|engines| {
            let state = engines.directory.state();
            self.trackers.iter().any(|tracker| tracker.awaits(&state))
        })
    }

    /// Waits briefly for that description.
    pub(super) async fn wait_for_engines(&mut self) {
        let answered = async {
            while self.awaits_engines() {
                self.wait_for_change().await;
            }
        };
        drop(tokio::time::timeout(FIRST_ANSWER_WAIT, answered).await);
    }

    /// Waits until the containers may have changed. Cancel safe.
    pub(super) async fn wait_for_change(&mut self) {
        match &mut self.engines {
            Some(engines) => engines.changes.changed().await,
            None => std::future::pending().await,
        }
    }

    /// Updates the facts to the running containers. Returns whether the network of a proxy has changed.
    pub(super) fn follow(&mut self, detected: &[DetectedRoot]) -> bool {
        let Some(engines) = &self.engines else {
            return false;
        };
        let state = engines.directory.state();
        let mut has_changed = false;
        for (tracker, detected) in self.trackers.iter_mut().zip(detected) {
            if let Some(layout) = detected.layout_or_guess() {
                let network = tracker.facts().network.clone();
                tracker.follow(&state, layout, clock::now());
                has_changed |= network != tracker.facts().network;
            }
        }
        has_changed
    }

    /// Notes the variables that the names of one root need.
    pub(super) fn want_variables(&mut self, root_index: usize, names: &BTreeSet<String>) {
        if let Some(tracker) = self.trackers.get_mut(root_index) {
            tracker.want(names.iter().map(String::as_str));
        }
    }

    /// Notes the variables that a search has missed.
    pub(super) fn want_variables_of(&mut self, search: &SiteSearch, roots: &[ConfigRoot]) {
        for (index, names) in search.wanted_variables.iter().enumerate() {
            self.want_variables(index, names);
        }
        for (tracker, root) in self.trackers.iter_mut().zip(roots) {
            let lacks_domain = search.omissions.iter().any(|omission| {
                omission.cause == OmissionCause::NoDomain && root.contains(&omission.place.file)
            });
            if lacks_domain {
                tracker.want_domain();
            }
        }
    }

    /// Asks the containers for the variables that they have not been asked for. Returns whether any has changed.
    pub(super) async fn ask_for_variables(&mut self) -> bool {
        let Some(engines) = &self.engines else {
            return false;
        };
        let mut has_changed = false;
        for tracker in &mut self.trackers {
            has_changed |= tracker.ask(&engines.directory, clock::now()).await;
        }
        has_changed
    }
}
