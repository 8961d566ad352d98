//! What people are told of the names that are published.

pub(crate) mod problems;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;
use std::time::SystemTime;

use portolan_problems::Reporter;
use portolan_proto::Name;

use crate::plan::State;

/// What publishers say of their zones. Clones are the same.
#[derive(Clone, Debug, Default)]
pub struct Reports {
    by_place: Arc<Mutex<BTreeMap<Place, Arc<Report>>>>,
    /// Shared by all publishers, because a name outside the zones of one is no problem if
    /// another one has its zone.
    reporter: Arc<Reporter>,
}

/// A publisher by name, and one of its zones.
pub type Place = (Arc<str>, Name);

/// What a publisher says of a zone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The names that are wanted or left alone.
    pub names: Entries,
    /// When all was last as it should be.
    pub success: Option<SystemTime>,
    /// What is wrong, and what to do about it.
    pub failure: Option<(String, &'static str)>,
    /// The member of the cluster that publishes, if it is not this one: that has the names.
    pub elsewhere: Option<String>,
    /// The number of RRsets whose marks the provider accepted but did not store.
    pub(crate) dropped_marks: usize,
}

/// What becomes of names, in their order. A map would take twice the memory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Entries(pub(crate) Vec<(Name, Entry)>);

/// What becomes of a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// In a word.
    pub state: State,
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

impl Entries {
    /// That of a name.
    pub fn get(&self, name: &Name) -> Option<&Entry> {
        let index = self.0.binary_search_by(|(it, _)| it.cmp(name)).ok()?;
        self.0.get(index).map(|(_, entry)| entry)
    }

    /// All, with their names.
    pub fn all(&self) -> &[(Name, Entry)] {
        &self.0
    }

    /// All, without their names.
    pub fn values(&self) -> impl Iterator<Item = &Entry> {
        self.0.iter().map(|(_, entry)| entry)
    }
}

// === impl Reports ===

impl Reports {
    /// What each publisher says of each zone.
    pub fn all(&self) -> BTreeMap<Place, Arc<Report>> {
        self.lock().clone()
    }

    /// What a publisher says from now on.
    pub(crate) fn put(&self, place: Place, report: Arc<Report>) {
        self.change(|all| drop(all.insert(place, report)));
    }

    /// A publisher says nothing of a zone any more.
    pub(crate) fn forget(&self, place: &Place) {
        self.change(|all| drop(all.remove(place)));
    }

    /// A publisher says nothing any more.
    pub(crate) fn remove(&self, publisher: &Arc<str>) {
        self.change(|all| all.retain(|(name, _), _| name != publisher));
    }

    fn change(&self, change: impl FnOnce(&mut BTreeMap<Place, Arc<Report>>)) {
        let mut all = self.lock();
        change(&mut all);
        problems::update(&self.reporter, &all);
    }

    /// The reports, locked. A panic elsewhere leaves them as good as they were.
    fn lock(&self) -> MutexGuard<'_, BTreeMap<Place, Arc<Report>>> {
        self.by_place.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
