//! The state of one list, which its task updates and queries read.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, SystemTime};

use arc_swap::ArcSwap;
use parking_lot::{Mutex, MutexGuard};
use portolan_household::ListLocation;
use portolan_household::service::ServiceId;
use portolan_server::UnlistedCause;
use tokio::sync::{Notify, watch};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::load::{ListFormat, SkippedLine};
use crate::metrics::{BlocklistMetrics, ListMetrics};
use crate::rule_set::{RuleId, RuleSet};
use crate::upstreams::ListHostLookup;

/// One list. All directives that name the same file or URL share it, also across reloads.
#[derive(Debug)]
pub struct SharedList {
    /// The file or URL.
    pub location: ListLocation,
    /// The format in which the text is parsed.
    pub format: ListFormat,
    /// The name that tells the list from the others, which changes with those.
    name: ArcSwap<Arc<str>>,
    /// The rules in use. They are empty until a copy has loaded.
    pub rules: ArcSwap<RuleSet>,
    /// Whether `rules` contains addresses, which is cheaper to read than the set.
    has_addresses: AtomicBool,
    /// Whether `rules` contains `$badfilter` rules, likewise.
    has_badfilters: AtomicBool,
    /// Whether the list is used only to allow names, so that it may be empty or match anything.
    pub is_allowlist: AtomicBool,
    /// Whether the first attempt to get a copy is still under way.
    is_loading: AtomicBool,
    /// Cancelled once `progress` has the result of the first attempt. Reading it takes a lock.
    pub first_attempt_done: CancellationToken,
    /// Cancelled once the file or the stored copy has been read, or has turned out to be missing.
    pub local_read_done: CancellationToken,
    /// The settings of the active configuration, or `None` until one uses the list.
    pub download_settings: watch::Sender<Option<DownloadSettings>>,
    /// Wakes the task to read or download the list again.
    pub refresh_requested: Notify,
    /// The series that have this list as their label.
    pub metrics: ListMetrics,
    progress: Mutex<ListProgress>,
}

/// A list with its task and its metrics, which end when this is dropped.
#[derive(Debug)]
pub struct RunningList {
    /// The state that the task updates.
    pub list: Arc<SharedList>,
    metrics: BlocklistMetrics,
    _task: DropGuard,
}

/// How a list is downloaded.
#[derive(Clone, Debug)]
pub struct DownloadSettings {
    /// The interval between downloads.
    pub refresh: Duration,
    /// The configured `store`, or `None` for the default.
    pub store: Option<PathBuf>,
    /// The servers that resolve the host of the URL.
    pub hosts: ListHostLookup,
}

/// The details of the copy in use and of the last attempt.
#[derive(Debug, Default)]
pub struct ListProgress {
    /// The text of the copy in use, if it was kept.
    pub text: Option<ListText>,
    /// The number of lines that were not understood.
    pub skipped_lines: usize,
    /// The first lines that were not understood.
    pub first_skipped: Vec<SkippedLine>,
    /// The time at which the copy was last read or confirmed.
    pub last_success: Option<SystemTime>,
    /// The reason why the last attempt failed, if it did.
    pub error: Option<String>,
}

/// The place where the text of a loaded list can be read again.
#[derive(Clone, Debug)]
pub enum ListText {
    /// A file that the user maintains.
    File(PathBuf),
    /// A stored copy.
    Stored(PathBuf),
    /// A download that could not be stored.
    Memory(Arc<[u8]>),
}

impl SharedList {
    /// Creates a list that has no rules and is loading.
    pub fn new(location: ListLocation, format: ListFormat, metrics: &BlocklistMetrics) -> Self {
        Self {
            name: ArcSwap::from_pointee(location.name().into()),
            metrics: metrics.add_list(&location.to_string()),
            location,
            format,
            rules: ArcSwap::default(),
            has_addresses: AtomicBool::new(false),
            has_badfilters: AtomicBool::new(false),
            is_allowlist: AtomicBool::new(false),
            is_loading: AtomicBool::new(true),
            first_attempt_done: CancellationToken::new(),
            local_read_done: CancellationToken::new(),
            download_settings: watch::Sender::new(None),
            refresh_requested: Notify::new(),
            progress: Mutex::default(),
        }
    }

    /// Returns the name that tells the list from the others.
    pub fn name(&self) -> Arc<str> {
        Arc::clone(&self.name.load())
    }

    /// Returns the name to which blocked queries are attributed, which no other cause has.
    pub(crate) fn name_as_cause(&self) -> Arc<str> {
        let name = self.name();
        if UnlistedCause::named(&name).is_some() || name.starts_with(ServiceId::PREFIX) {
            format!("{name} (list)").into()
        } else {
            name
        }
    }

    /// Sets what the configuration or the settings say about the list.
    pub fn set_use(&self, name: Arc<str>, is_allowlist: bool) {
        self.is_allowlist.store(is_allowlist, Ordering::Relaxed);
        self.name.store(Arc::new(name));
    }

    /// Makes queries use a new version of the list. Returns the previous one, for which the caller
    /// must wait before it [compacts](Self::compact_step) the new one.
    pub fn publish(&self, rules: RuleSet) -> Weak<RuleSet> {
        let has_addresses = rules.has_addresses();
        let has_badfilters = rules.has_badfilters();
        let previous = self.rules.swap(Arc::new(rules));
        self.has_addresses.store(has_addresses, Ordering::Relaxed);
        self.has_badfilters.store(has_badfilters, Ordering::Relaxed);
        self.is_loading.store(false, Ordering::Relaxed);
        Arc::downgrade(&previous)
    }

    /// Rewrites a part of the rules without what is left of their previous version. Returns the rules
    /// that this replaces, which take extra memory until they are dropped, or `None` if nothing was left.
    /// Blocks.
    pub fn compact_step(&self) -> Option<Weak<RuleSet>> {
        let current = self.rules.load_full();
        let compacted = Arc::new(current.compact_step()?);
        self.rules.compare_and_swap(&current, compacted);
        Some(Arc::downgrade(&current))
    }

    #[inline]
    pub(crate) fn has_addresses(&self) -> bool {
        self.has_addresses.load(Ordering::Relaxed)
    }

    /// Returns whether the list cancels a rule with `$badfilter`.
    pub(crate) fn cancels(&self, id: RuleId) -> bool {
        self.has_badfilters.load(Ordering::Relaxed) && self.rules.load().cancels(id)
    }

    #[inline]
    pub(crate) fn is_loading(&self) -> bool {
        self.is_loading.load(Ordering::Relaxed)
    }

    /// Wakes those who wait for the first attempt. They read its result, so record that first.
    pub fn finish_loading(&self) {
        self.is_loading.store(false, Ordering::Relaxed);
        self.first_attempt_done.cancel();
    }

    /// Locks the details. Queries never call this.
    pub fn progress(&self) -> MutexGuard<'_, ListProgress> {
        self.progress.lock()
    }
}

impl RunningList {
    /// Ties a list to the guard that cancels its task.
    pub fn new(list: Arc<SharedList>, metrics: BlocklistMetrics, task: DropGuard) -> Self {
        Self {
            list,
            metrics,
            _task: task,
        }
    }
}

impl Drop for RunningList {
    fn drop(&mut self) {
        self.metrics.remove_list(&self.list.location.to_string());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_rules_do_not_end_the_first_attempt_before_its_result_is_recorded() {
        let location = ListLocation::File("ads.txt".into());
        let metrics = BlocklistMetrics::register(&prometheus::Registry::new()).unwrap();
        let list = SharedList::new(location, ListFormat::Rules, &metrics);
        list.publish(RuleSet::default());
        assert!(!list.is_loading());
        assert!(!list.first_attempt_done.is_cancelled());
    }
}
