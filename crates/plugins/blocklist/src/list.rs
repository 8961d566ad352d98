//! The state of one list, which its task updates and queries read.

mod pool;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use arc_swap::ArcSwap;
use parking_lot::{Mutex, MutexGuard};
use portolan_household::ListLocation;
use portolan_household::service::ServiceId;
use portolan_server::UnlistedCause;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

pub(crate) use self::pool::{ListPool, RunningList};
use crate::load::{ListFormat, SkippedLine};
use crate::metrics::{BlocklistMetrics, ListMetrics};
use crate::rule_set::{RuleId, RuleSet};
use crate::status::ListStatus;
use crate::store::ListText;
use crate::upstreams::ListHostLookup;

/// One list. All directives that name the same file or URL share it, also across reloads.
#[derive(Debug)]
pub(crate) struct SharedList {
    pub(crate) location: ListLocation,
    pub(crate) format: ListFormat,
    /// The name that tells the list from the others, which changes with those.
    name: ArcSwap<Arc<str>>,
    /// The rules in use. They are empty until a copy has loaded.
    pub(crate) rules: ArcSwap<RuleSet>,
    /// Whether `rules` contains addresses, which is cheaper to read than the set.
    has_addresses: AtomicBool,
    /// Whether `rules` contains `$badfilter` rules, likewise.
    has_badfilters: AtomicBool,
    /// Whether the list is used only to allow names, so that it may be empty or match anything.
    pub(crate) is_allowlist: AtomicBool,
    /// Whether the first attempt to get a copy is still under way.
    is_loading: AtomicBool,
    /// Cancelled once `progress` has the result of the first attempt. Reading it takes a lock.
    pub(crate) first_attempt_done: CancellationToken,
    /// Cancelled once the file or the stored copy has been read, or has turned out to be missing.
    pub(crate) local_read_done: CancellationToken,
    /// The settings of the active configuration, or `None` until one uses the list.
    pub(crate) download_settings: watch::Sender<Option<DownloadSettings>>,
    pub(crate) refresh_requested: Notify,
    pub(crate) metrics: ListMetrics,
    progress: Mutex<ListProgress>,
}

/// How a list is downloaded.
#[derive(Clone, Debug)]
pub(crate) struct DownloadSettings {
    pub(crate) refresh: Duration,
    /// The configured `store`, or `None` for the default.
    pub(crate) store: Option<PathBuf>,
    pub(crate) hosts: ListHostLookup,
}

/// The details of the copy in use and of the last attempt.
#[derive(Debug, Default)]
pub(crate) struct ListProgress {
    pub(crate) text: Option<ListText>,
    pub(crate) skipped_lines: usize,
    pub(crate) first_skipped: Vec<SkippedLine>,
    pub(crate) last_success: Option<SystemTime>,
    pub(crate) error: Option<String>,
}

impl SharedList {
    pub(crate) fn new(
        location: ListLocation,
        format: ListFormat,
        metrics: &BlocklistMetrics,
    ) -> Self {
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

    pub(crate) fn name(&self) -> Arc<str> {
        Arc::clone(&self.name.load())
    }

    /// Returns the name to which blocked queries are attributed, which no other cause has.
    pub(crate) fn name_as_cause(&self) -> Arc<str> {
        let name = self.name();
        match UnlistedCause::named(&name).is_some() || name.starts_with(ServiceId::PREFIX) {
            true => format!("{name} (list)").into(),
            false => name,
        }
    }

    /// Sets what the configuration or the settings say about the list.
    pub(crate) fn set_use(&self, name: Arc<str>, is_allowlist: bool) {
        self.is_allowlist.store(is_allowlist, Ordering::Relaxed);
        self.name.store(Arc::new(name));
    }

    /// Makes queries use a new version of the list.
    pub(crate) fn publish(&self, rules: RuleSet) {
        let (has_addresses, has_badfilters) = (rules.has_addresses(), rules.has_badfilters());
        self.rules.store(Arc::new(rules));
        self.has_addresses.store(has_addresses, Ordering::Relaxed);
        self.has_badfilters.store(has_badfilters, Ordering::Relaxed);
        self.is_loading.store(false, Ordering::Relaxed);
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
    pub(crate) fn finish_loading(&self) {
        self.is_loading.store(false, Ordering::Relaxed);
        self.first_attempt_done.cancel();
    }

    /// Locks the details. Queries never call this.
    pub(crate) fn progress(&self) -> MutexGuard<'_, ListProgress> {
        self.progress.lock()
    }

    /// Returns the state of the list, without the way in which it is used.
    pub(crate) fn status(&self) -> ListStatus {
        let progress = self.progress();
        ListStatus {
            name: self.name().to_string(),
            source: self.location.to_string(),
            is_file: matches!(self.location, ListLocation::File(_)),
            rules: self.rules.load().len(),
            skipped_lines: progress.skipped_lines,
            first_skipped: progress.first_skipped.clone(),
            last_success: progress.last_success,
            error: progress.error.clone(),
            blocked_queries: self.metrics.blocked.get(),
            ..ListStatus::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_rules_do_not_end_the_first_attempt_before_its_result_is_recorded() {
        let location = ListLocation::File("ads.txt".into());
        let running = RunningList::with_rules(&location, RuleSet::default());
        assert!(!running.list.is_loading());
        assert!(!running.list.first_attempt_done.is_cancelled());
    }
}
