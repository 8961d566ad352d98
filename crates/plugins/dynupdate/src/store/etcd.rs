//! The store in etcd, which several hosts share.
//!
//! A mirror keeps a copy of the zone's keys. Before the writer plans, the store reads the zone's
//! head linearizably and waits until the copy includes it. A commit is one transaction that
//! requires the head to be unchanged, so all hosts' commits form a single sequence.

mod commit;
mod copy;
mod layout;
mod marker;
mod serials;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use portolan_etcd_client::{
    EtcdClient, EtcdError, Mirror, MirrorHandle, MirrorLimits, Transaction,
};
use portolan_proto::Name;
use portolan_runtime::Tasks;
use portolan_server::SharedSerials;
use portolan_state::StateDirectory;
use portolan_zone::{MAX_OCTETS, MAX_RECORDS};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_util::sync::DropGuard;

use self::copy::{CopyWriter, SeenHead, ZoneCopy};
use self::layout::{FORMAT, ZoneHead, ZoneKeys};
use self::marker::ZoneMarker;
use self::serials::EtcdSerials;
use super::{
    CommitOutcome, StoreChanges, StoreError, StoreFuture, StoreHistory, StoreProperties,
    StoredContent, ZoneCommit, ZoneStore,
};
use crate::directive::EtcdStoreSettings;

/// The timeout of a request to one member. It is short enough for an update to try another member.
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(900);
/// The pause before a request is repeated.
const RETRY_DELAY: Duration = Duration::from_millis(25);
/// The time for which a failure is retried before it is reported, if no update is waiting. It
/// covers the election of a leader.
const BACKGROUND_TIMEOUT: Duration = Duration::from_secs(3);
/// The space in a transaction for the head and the conditions, without the prefix of their keys.
const HEAD_BYTES: usize = 2048;
/// The bytes that a write takes in a transaction in addition to its key and value.
const WRITE_OVERHEAD: usize = 16;

/// The limits of the mirror, which the stored form of the largest possible zone does not reach.
const MIRROR_LIMITS: MirrorLimits = MirrorLimits {
    keys: 2 * MAX_RECORDS,
    bytes: MAX_OCTETS
        .saturating_mul(3)
        .saturating_add(MAX_RECORDS.saturating_mul(512)),
};

/// The store of one zone in etcd.
pub(crate) struct EtcdStore {
    keys: ZoneKeys,
    client: EtcdClient,
    copy: watch::Sender<ZoneCopy>,
    mirror: MirrorHandle,
    seen: SeenHead,
    /// The [number](ZoneHead::recovered) of the last recovery that this host has seen.
    recovered: Option<u64>,
    marker: ZoneMarker,
    /// The revision at which the format key was written, 0 if it is absent, or `None` if it has to
    /// be read again.
    format_revision: Option<i64>,
    /// Whether the store has failed and [`ZoneStore::changed`] has not yet reported a recovery.
    has_failed: bool,
    _stop_mirror: DropGuard,
}

impl EtcdStore {
    /// Creates the store of the zone `apex`. Its mirror runs in `tasks` until the store is dropped.
    pub(crate) fn new(
        apex: &Name,
        settings: &EtcdStoreSettings,
        state_directory: StateDirectory,
        tasks: &Tasks,
    ) -> Self {
        let keys = ZoneKeys::new(&settings.path, apex.clone());
        let marker = ZoneMarker::new(apex, settings, state_directory, tasks.clone());
        // The writer still needs etcd for its last updates at shutdown.
        let tasks = tasks.detached();
        let client = EtcdClient::new(&settings.connection, &tasks);
        let mirror = Mirror::new(client.clone(), &keys.prefix, MIRROR_LIMITS);
        let store = Self {
            keys,
            client,
            copy: watch::Sender::default(),
            mirror: mirror.handle(),
            seen: SeenHead::default(),
            recovered: None,
            marker,
            format_revision: None,
            has_failed: false,
            _stop_mirror: tasks.cancel_on_drop(),
        };
        let writer = CopyWriter::new(store.keys.clone(), store.copy.clone(), mirror.handle());
        tasks.spawn(mirror.run(writer));
        store
    }

    /// Returns the source of the serials with which the zone is transferred.
    pub(crate) fn serials(&self) -> Arc<dyn SharedSerials> {
        Arc::new(EtcdSerials::new(self.keys.clone(), &self.client))
    }

    /// Returns the changes up to the head that etcd has now.
    async fn synchronize(&mut self, deadline: Instant) -> Result<Option<StoreChanges>, StoreError> {
        // It stays set if this future is dropped, so that `changed` tries again.
        self.has_failed = true;
        if self.format_revision.is_none() {
            self.format_revision = Some(self.read_format(deadline).await?);
        }
        self.wait_for_head(deadline).await?;
        Ok(self.take_changes())
    }

    /// Checks the version of the layout, and returns the revision of its key.
    async fn read_format(&self, deadline: Instant) -> Result<i64, StoreError> {
        let key = &self.keys.format;
        let read = self.retry(deadline, |client| async move { client.get(key).await });
        let Some(entry) = read.await.map_err(|it| self.error("read", &it))?.entry else {
            return Ok(0);
        };
        if entry.value.trim_ascii() == FORMAT.as_bytes() {
            return Ok(entry.mod_revision);
        }
        let version: String = String::from_utf8_lossy(&entry.value)
            .chars()
            .take(20)
            .collect();
        Err(StoreError::new(
            format!(
                "the etcd key {key} has the format {version:?}, but this release reads {FORMAT}"
            ),
            "Run the release that wrote the keys, or choose another path in 'store etcd'.",
        ))
    }

    /// Waits until the copy includes every commit that has been acknowledged.
    async fn wait_for_head(&self, deadline: Instant) -> Result<(), StoreError> {
        let mut copy = self.copy.subscribe();
        let before = copy.borrow().revision;
        let key = &self.keys.head;
        let read = self
            .retry(deadline, |client| async move { client.get(key).await })
            .await
            .map_err(|it| self.error("read", &it))?;
        let written = read.entry.as_ref().map_or(0, |entry| entry.mod_revision);
        let head = read
            .entry
            .and_then(|entry| ZoneHead::decode(&entry.value).ok());
        let has_head = |copy: &ZoneCopy| copy.head_revision == written && copy.head == head;
        // A copy that contradicts the head was made before etcd was restored from a backup.
        let is_outdated = {
            let copy = copy.borrow();
            let must_have_head = written != 0 && (written..=read.revision).contains(&copy.revision);
            before > read.revision || (must_have_head && !has_head(&copy))
        };
        if is_outdated {
            self.mirror.request_reload();
        }
        let includes_head = |copy: &ZoneCopy| {
            let is_newer = !is_outdated && copy.revision > read.revision;
            copy.revision != 0 && (has_head(copy) || is_newer)
        };
        if timeout_at(deadline, copy.wait_for(includes_head))
            .await
            .is_ok()
        {
            return Ok(());
        }
        let error = self.copy.borrow().mirror_error.clone();
        if error.is_none() && before != 0 && self.copy.borrow().revision == before {
            // Reads work but the watch is silent, so only a new one can catch up.
            self.mirror.request_reload();
        }
        let error = error.unwrap_or_else(|| self.timed_out("the watch is behind"));
        Err(self.error("watch", &error))
    }

    /// Takes the changes that the writer has not seen from the copy.
    fn take_changes(&mut self) -> Option<StoreChanges> {
        let mut taken = None;
        self.copy.send_if_modified(|copy| {
            taken = copy.take(&self.keys);
            false
        });
        self.has_failed = false;
        let (content, seen) = taken?;
        if matches!(content, StoredContent::Whole(_)) && self.seen.revision != 0 {
            // The etcd that was read again may have lost the format key too.
            self.format_revision = None;
        }
        let has_names = matches!(&content, StoredContent::Whole(it) if !it.tree().is_empty());
        let history = match (&seen.head, &self.seen.head) {
            (Some(head), _) if head.recovered > self.recovered => {
                StoreHistory::Recovered(head.restored_commits)
            }
            (Some(head), Some(earlier)) if !head.descends_from(earlier) => StoreHistory::Broken,
            (None, _) if has_names || seen.revision != 0 || self.marker.is_set() => {
                StoreHistory::Broken
            }
            _ => StoreHistory::Continued,
        };
        self.set_seen(seen);
        Some(StoreChanges { content, history })
    }

    fn set_seen(&mut self, seen: SeenHead) {
        if let Some(head) = &seen.head {
            self.recovered = self.recovered.max(head.recovered);
            self.marker.set();
        }
        self.seen = seen;
    }

    async fn wait_for_changes(&mut self) -> Result<Option<StoreChanges>, StoreError> {
        let mut copy = self.copy.subscribe();
        loop {
            let (is_failing, has_unseen_changes, is_behind) = {
                let copy = copy.borrow_and_update();
                let is_behind = copy.head_revision < self.seen.revision;
                (
                    copy.mirror_error.is_some(),
                    copy.has_unseen_changes,
                    is_behind,
                )
            };
            // A copy that is behind this host's last commit would undo it.
            let would_undo = has_unseen_changes && is_behind;
            if self.has_failed || is_failing || would_undo {
                let changes = self
                    .synchronize(Instant::now() + BACKGROUND_TIMEOUT)
                    .await?;
                if changes.is_some() || !is_failing {
                    return Ok(changes);
                }
                // Reads work, so wait for the watch to recover before reporting an error.
                let recovery = copy.wait_for(|copy| copy.mirror_error.is_none());
                if timeout(BACKGROUND_TIMEOUT, recovery).await.is_ok() {
                    return Ok(changes);
                }
                if let Some(error) = &self.copy.borrow().mirror_error {
                    return Err(self.error("watch", error));
                }
            } else if has_unseen_changes {
                return Ok(self.take_changes());
            } else {
                // The store owns a sender, so the channel cannot close.
                copy.changed().await.ok();
            }
        }
    }

    /// Repeats a request while etcd is unavailable, until `deadline`.
    async fn retry<T, F>(
        &self,
        deadline: Instant,
        mut request: impl FnMut(EtcdClient) -> F,
    ) -> Result<T, EtcdError>
    where
        F: Future<Output = Result<T, EtcdError>>,
    {
        let mut last_error = None;
        while let Ok(result) =
            timeout_at(deadline, request(self.client.with_timeout(ATTEMPT_TIMEOUT))).await
        {
            match result {
                Err(error @ EtcdError::Unavailable { .. }) => last_error = Some(error),
                result => return result,
            }
            if timeout_at(deadline, sleep(RETRY_DELAY)).await.is_err() {
                break;
            }
        }
        Err(last_error.unwrap_or_else(|| self.timed_out("the request timed out")))
    }

    fn timed_out(&self, reason: &str) -> EtcdError {
        EtcdError::Unavailable {
            endpoint: self
                .mirror
                .status()
                .endpoint
                .unwrap_or_else(|| "etcd".to_owned()),
            reason: reason.to_owned(),
        }
    }

    fn error(&self, verb: &str, error: &EtcdError) -> StoreError {
        let remedy = match error {
            EtcdError::Certificates(_) => "Correct the files that 'tls' names.",
            EtcdError::Unauthenticated(_) => "Set 'credentials' to a user and password of etcd.",
            EtcdError::Refused(_) => {
                "Check that etcd's user may read and write the store's path, and that 'etcdctl \
                 alarm list' shows no alarm."
            }
            _ if error.is_over_limit() => "Delete keys below this prefix with etcdctl.",
            _ => "Check 'endpoint' and 'tls', and that more than half of etcd's members run.",
        };
        let prefix = &self.keys.prefix;
        StoreError::new(format!("cannot {verb} {prefix} in etcd: {error}"), remedy)
    }
}

impl ZoneStore for EtcdStore {
    fn properties(&self) -> StoreProperties {
        let name_overhead = self.keys.names.len() + WRITE_OVERHEAD;
        StoreProperties {
            is_shared: true,
            // The remaining write is that of the head.
            max_names: Transaction::MAX_WRITES - 1,
            max_bytes: Transaction::MAX_BYTES.saturating_sub(4 * name_overhead + HEAD_BYTES),
            name_overhead,
        }
    }

    fn open(&mut self) -> StoreFuture<'_, Option<StoreChanges>> {
        Box::pin(async move {
            self.marker.load().await;
            // The first load has no time limit, but its failures are reported.
            let mut copy = self.copy.subscribe();
            drop(
                copy.wait_for(|it| it.revision != 0 || it.mirror_error.is_some())
                    .await,
            );
            self.synchronize(Instant::now() + BACKGROUND_TIMEOUT).await
        })
    }

    fn catch_up(&mut self, deadline: Instant) -> StoreFuture<'_, Option<StoreChanges>> {
        Box::pin(async move {
            let had_failed = self.has_failed;
            // Conflicts may have used up the deadline, which must not count as a failure of etcd.
            let changes = self
                .synchronize(deadline.max(Instant::now() + ATTEMPT_TIMEOUT))
                .await;
            self.has_failed |= had_failed;
            changes
        })
    }

    fn commit(&mut self, commit: ZoneCommit) -> StoreFuture<'_, CommitOutcome> {
        Box::pin(self.write(commit))
    }

    fn changed(&mut self) -> StoreFuture<'_, Option<StoreChanges>> {
        Box::pin(self.wait_for_changes())
    }

    fn commits(&self) -> u64 {
        self.seen.head.as_ref().map_or(0, |head| head.commits)
    }

    fn expects_names(&self) -> bool {
        let has_records = self.seen.head.as_ref().is_some_and(|it| it.records > 0);
        has_records && self.invalid_names().is_empty()
    }

    fn invalid_names(&self) -> BTreeSet<Name> {
        self.copy.borrow().invalid_names(&self.keys).collect()
    }
}
