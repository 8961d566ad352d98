//! What people are told of the names that are published.

pub(crate) mod problems;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;
use std::time::SystemTime;

use portolan_problems::ProblemReporter;
use portolan_proto::Name;

use crate::plan::NameState;

/// What publishers say of their zones. Clones are the same.
#[derive(Clone, Debug, Default)]
pub struct PublishReports {
    by_zone: Arc<Mutex<BTreeMap<ReportKey, Arc<ZoneStatus>>>>,
    /// Shared by all publishers, because a name outside the zones of one is no problem if
    /// another one has its zone.
    reporter: Arc<ProblemReporter>,
}

/// A publisher by name, and one of its zones.
pub type ReportKey = (Arc<str>, Name);

/// What a publisher says of a zone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ZoneStatus {
    /// The names that are wanted or left alone.
    pub names: NameStatusList,
    /// When all was last as it should be.
    pub success: Option<SystemTime>,
    /// What is wrong, and what to do about it.
    pub failure: Option<(String, &'static str)>,
    /// The member of the cluster that publishes, if it is not this one: that has the names.
    pub elsewhere: Option<String>,
    /// The number of RRsets whose marks the provider accepted but did not store.
    pub(crate) dropped_ownership_records: usize,
}

/// What becomes of names, in their order. A map would take twice the memory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NameStatusList(pub(crate) Vec<(Name, NameStatus)>);

/// What becomes of a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NameStatus {
    /// In a word.
    pub state: NameState,
    /// In a sentence; nothing for one that is published.
    pub why: String,
    /// Since when.
    pub since: SystemTime,
    /// Who wants it.
    pub sources: Arc<Vec<String>>,
    /// What to do, if the name is a problem.
    pub remedy: Option<Cow<'static, str>>,
    /// Whether a takeover would replace the records that block it.
    pub is_claimable: bool,
}

// === impl Entries ===

impl NameStatusList {
    /// That of a name.
    pub fn get(&self, name: &Name) -> Option<&NameStatus> {
        let index = self.0.binary_search_by(|(it, _)| it.cmp(name)).ok()?;
        self.0.get(index).map(|(_, entry)| entry)
    }

    /// All, with their names.
    pub fn all(&self) -> &[(Name, NameStatus)] {
        &self.0
    }

    /// All, without their names.
    pub fn values(&self) -> impl Iterator<Item = &NameStatus> {
        self.0.iter().map(|(_, entry)| entry)
    }
}

// === impl Reports ===

impl PublishReports {
    /// What each publisher says of each zone.
    pub fn all(&self) -> BTreeMap<ReportKey, Arc<ZoneStatus>> {
        self.lock().clone()
    }

    /// What a publisher says from now on.
    pub(crate) fn put(&self, key: ReportKey, report: Arc<ZoneStatus>) {
        self.change(|all| drop(all.insert(key, report)));
    }

    /// A publisher says nothing of a zone any more.
    pub(crate) fn forget(&self, key: &ReportKey) {
        self.change(|all| drop(all.remove(key)));
    }

    /// A publisher says nothing any more.
    pub(crate) fn remove(&self, publisher: &Arc<str>) {
        self.change(|all| all.retain(|(name, _), _| name != publisher));
    }

    fn change(&self, change: impl FnOnce(&mut BTreeMap<ReportKey, Arc<ZoneStatus>>)) {
        let mut all = self.lock();
        change(&mut all);
        problems::update(&self.reporter, &all);
    }

    /// The reports, locked. A panic elsewhere leaves them as good as they were.
    fn lock(&self) -> MutexGuard<'_, BTreeMap<ReportKey, Arc<ZoneStatus>>> {
        self.by_zone.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
