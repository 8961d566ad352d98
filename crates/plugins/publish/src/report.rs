//! Status reports on the published names, for the console and the API.

pub(crate) mod problems;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::SystemTime;

use parking_lot::Mutex;
use portolan_problems::ProblemReporter;
use portolan_proto::Name;

use crate::plan::NamePublishStatusKind;

/// The latest report of every publisher on each of its zones. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct PublishReports {
    by_zone: Arc<Mutex<BTreeMap<PublishReportKey, Arc<ZonePublishStatus>>>>,
    /// The reporter of publishing problems. All publishers share it, because a name outside one
    /// publisher's zones is not a problem if another publisher manages its zone.
    reporter: Arc<ProblemReporter>,
}

/// The key of a report: a publisher's name and one of its zones.
pub type PublishReportKey = (Arc<str>, Name);

/// The status of one zone, as reported by its publisher.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ZonePublishStatus {
    /// The status of each name that is desired or skipped.
    pub names: NamePublishStatusList,
    /// The time of the last successful cycle, if any.
    pub success: Option<SystemTime>,
    /// The current error and a hint on how to fix it, if the last cycle failed.
    pub failure: Option<(String, &'static str)>,
    /// The cluster member that publishes the zone, or `None` if no other member does. Only the
    /// publishing member reports the names.
    pub elsewhere: Option<String>,
    /// The number of RRsets whose ownership records the provider accepted but did not store.
    pub(crate) dropped_ownership_records: usize,
}

/// The publishing status of each name in a zone, sorted by name. A map would use twice the memory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NamePublishStatusList(pub(crate) Vec<(Name, NamePublishStatus)>);

/// The publishing status of one name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamePublishStatus {
    /// Whether the name is published, or the category of the reason why not.
    pub state: NamePublishStatusKind,
    /// A human-readable explanation; empty for a published name.
    pub why: String,
    /// The time at which the name entered this state.
    pub since: SystemTime,
    /// The record sources, such as containers, that want the name published.
    pub sources: Arc<Vec<String>>,
    /// Advice on how to fix the problem, or `None` if no action is needed.
    pub remedy: Option<Cow<'static, str>>,
    /// Whether the user could publish the name by taking over the existing records that block it.
    pub is_claimable: bool,
}

impl NamePublishStatusList {
    /// Returns the status of `name`, if it is listed.
    pub fn get(&self, name: &Name) -> Option<&NamePublishStatus> {
        let index = self.0.binary_search_by(|(it, _)| it.cmp(name)).ok()?;
        self.0.get(index).map(|(_, entry)| entry)
    }

    /// Returns all names with their status.
    pub fn all(&self) -> &[(Name, NamePublishStatus)] {
        &self.0
    }

    /// Returns the status of every name.
    pub fn values(&self) -> impl Iterator<Item = &NamePublishStatus> {
        self.0.iter().map(|(_, entry)| entry)
    }
}

impl PublishReports {
    /// Returns the latest report of every publisher on each of its zones.
    pub fn all(&self) -> BTreeMap<PublishReportKey, Arc<ZonePublishStatus>> {
        self.by_zone.lock().clone()
    }

    /// Stores a publisher's status report on one zone, replacing the previous one.
    pub(crate) fn put(&self, key: PublishReportKey, report: Arc<ZonePublishStatus>) {
        self.change(|all| drop(all.insert(key, report)));
    }

    /// Removes a publisher's report on one zone.
    pub(crate) fn forget(&self, key: &PublishReportKey) {
        self.change(|all| drop(all.remove(key)));
    }

    /// Removes all reports of a publisher.
    pub(crate) fn remove(&self, publisher: &str) {
        self.change(|all| all.retain(|(name, _), _| **name != *publisher));
    }

    fn change(&self, change: impl FnOnce(&mut BTreeMap<PublishReportKey, Arc<ZonePublishStatus>>)) {
        let mut all = self.by_zone.lock();
        change(&mut all);
        problems::update(&self.reporter, &all);
    }
}
