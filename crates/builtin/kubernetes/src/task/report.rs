//! Raises and clears the problems of one directive.

use std::collections::{BTreeMap, BTreeSet};

use portolan_problems::ProblemReporter;
use portolan_runtime::clock::wall_time;
use tracing::{debug, warn};

use super::KubernetesTask;
use crate::directive::PLUGIN;
use crate::handle::{KubernetesHandle, KubernetesSourceError};
use crate::problems;
use crate::tracker::TrackedKubeObject;
use crate::watcher::WatcherState;

impl KubernetesTask {
    /// Tells the inventory whether requests to the API server fail. The watchers write the log lines.
    pub(super) fn report_outage(&mut self) {
        let cluster = self.handle.cluster();
        let outage = self.handle.errors().iter().find_map(|error| match error {
            KubernetesSourceError::Unreachable(error, hint) => {
                Some(problems::unreachable(cluster, error, hint))
            }
            KubernetesSourceError::Forbidden(_) => None,
        });
        // The first edit serves the stored items. Avoid it while a prompt list may still replace them.
        let was_away = std::mem::replace(&mut self.is_away, outage.is_some());
        if let Some(problem) = outage {
            self.handle
                .inventory
                .edit()
                .unreachable_unlogged(cluster, problem);
        } else if was_away {
            self.handle.inventory.edit().reachable(cluster);
        }
    }

    /// Reports the kinds that this directive needs and cannot list.
    ///
    /// The watchers write the log lines, because several directives share them.
    pub(super) fn report_kinds(&self) {
        let cluster = self.handle.cluster();
        let forbidden = self
            .handle
            .errors()
            .into_iter()
            .filter_map(|error| match error {
                KubernetesSourceError::Forbidden(kind) => Some(problems::forbidden(cluster, kind)),
                KubernetesSourceError::Unreachable(..) => None,
            });
        self.reporter
            .replace_with(problems::FORBIDDEN, forbidden, |_| {});

        let listed = self.handle.config().resources.as_deref();
        let missing = self
            .watches
            .iter()
            .filter(|watch| {
                listed.is_some_and(|kinds| kinds.contains(&watch.kind))
                    && watch.listing.borrow().state == WatcherState::Absent
            })
            .map(|watch| problems::kind_missing(cluster, watch.kind));
        self.reporter
            .replace_with(problems::KIND_MISSING, missing, |_| {});
    }

    /// Reports each unsupported annotation once, however many published objects have it.
    pub(super) fn report_ignored_annotations(&self) {
        let tracker = self.handle.tracker();
        let mut examples = BTreeMap::new();
        let is_published = |entry: &&TrackedKubeObject| {
            !entry.outcome.is_withheld && !entry.outcome.names.is_empty()
        };
        for entry in tracker.entries().iter().filter(is_published) {
            for annotation in &entry.outcome.ignored_annotations {
                examples.entry(*annotation).or_insert_with(|| entry.key());
            }
        }
        let ignored = examples.into_iter().map(|(annotation, object)| {
            problems::annotation_ignored(self.handle.cluster(), annotation, object)
        });
        self.reporter.replace(problems::ANNOTATION_IGNORED, ignored);
    }

    /// Clears the problems of objects that have an address again, or are deleted.
    pub(super) fn clear_lost_addresses(&self) {
        let tracker = self.handle.tracker();
        let subjects: BTreeSet<String> = tracker
            .entries()
            .iter()
            .filter(|entry| entry.lacks_address())
            .map(|entry| problems::subject(self.handle.cluster(), entry.key()))
            .collect();
        self.reporter
            .retain(problems::ADDRESS_LOST, |subject| subjects.contains(subject));
    }
}

/// Reports the lost addresses and the skipped names and values of an object that has changed.
pub(super) fn report_object(
    reporter: &ProblemReporter,
    handle: &KubernetesHandle,
    entry: &mut TrackedKubeObject,
) {
    if std::mem::take(&mut entry.has_lost) {
        entry.was_lost = true;
        let until = wall_time() + handle.config().address_hold;
        let until = humantime::format_rfc3339_seconds(until).to_string();
        let problem = problems::address_lost(handle.cluster(), entry.key(), &until);
        reporter.raise_with(problem, |problem| {
            warn!(
                plugin = PLUGIN,
                object = %entry.key(),
                %until,
                problem = problem.kind.code,
                hint = &*problem.remedy,
                "lost its addresses, keeping the last ones"
            );
        });
    }

    let object = entry.key();
    let omissions = &entry.outcome.omissions;
    let invalid = omissions.iter().find(|it| it.reason.is_error());
    let mut is_new = false;
    if let Some(invalid) = invalid {
        let problem = problems::bad_object(handle.cluster(), object, invalid);
        reporter.raise_with(problem, |_| is_new = !entry.is_reported);
    } else if entry.is_reported {
        let subject = problems::subject(handle.cluster(), object);
        reporter.clear(problems::BAD_OBJECTS, &subject);
    }
    for omission in omissions {
        let reason = omission.reason.label();
        let cause = &*omission.why;
        let hint = omission.remedy;
        if is_new && omission.reason.is_error() {
            let problem = problems::BAD_OBJECTS.code;
            warn!(
                plugin = PLUGIN,
                %object,
                reason,
                cause,
                problem,
                hint,
                "part of an object left out"
            );
        } else {
            debug!(plugin = PLUGIN, %object, reason, cause, hint, "part of an object left out");
        }
    }
    entry.is_reported = invalid.is_some();
}
