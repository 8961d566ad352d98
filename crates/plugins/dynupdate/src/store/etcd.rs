//! The store in etcd, which several hosts share.
//!
//! A mirror keeps a copy of the zone's keys. Before the writer plans, the store reads the zone's
//! head linearizably and waits until the copy includes it. A commit is one transaction that
//! requires the head to be unchanged, so all hosts' commits form a single sequence.

mod commit;
mod copy;
mod layout;

use std::time::Duration;

use portolan_etcd_client::{
    ConnectionSettings, EtcdClient, EtcdError, Mirror, MirrorHandle, MirrorLimits, Transaction,
};
use portolan_proto::Name;
use portolan_runtime::Tasks;
use portolan_zone::{MAX_OCTETS, MAX_RECORDS};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_util::sync::DropGuard;

use self::copy::{CopyWriter, SeenHead, ZoneCopy};
use self::layout::{FORMAT, ZoneHead, ZoneKeys};
use super::{CommitOutcome, StoreError, StoreFuture, StoreProperties, ZoneCommit, ZoneStore};
use crate::records::ZoneChange;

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
    /// The revision at which the format key was written, 0 if it is absent, or `None` if it has to
    /// be read again.
    format_revision: Option<i64>,
    /// Whether the store has failed and [`ZoneStore::changed`] has not yet reported a recovery.
    has_failed: bool,
    _stop_mirror: DropGuard,
}

impl EtcdStore {
    /// Creates the store of the zone `apex` below `path`. Its mirror runs in `tasks` until the
    /// store is dropped.
    pub(crate) fn new(
        apex: Name,
        path: &str,
        settings: &ConnectionSettings,
        tasks: &Tasks,
    ) -> Self {
        let keys = ZoneKeys::new(path, apex);
        // The writer still needs etcd for its last updates at shutdown.
        let tasks = tasks.detached();
        let client = EtcdClient::new(settings, &tasks);
        let mirror = Mirror::new(client.clone(), &keys.prefix, MIRROR_LIMITS);
        let store = Self {
            keys,
            client,
            copy: watch::Sender::default(),
            mirror: mirror.handle(),
            seen: SeenHead::default(),
            format_revision: None,
            has_failed: false,
            _stop_mirror: tasks.cancel_on_drop(),
        };
        let writer = CopyWriter {
            keys: store.keys.clone(),
            copy: store.copy.clone(),
            mirror: mirror.handle(),
            awaits_reload: false,
        };
        tasks.spawn(mirror.run(writer));
        store
    }

    /// Returns the changes up to the head that etcd has now.
    async fn synchronize(&mut self, deadline: Instant) -> Result<Vec<ZoneChange>, StoreError> {
        // It stays set if this future is dropped, so that `changed` tries again.
        self.has_failed = true;
        if self.format_revision.is_none() {
            self.format_revision = Some(self.read_format(deadline).await?);
        }
        self.wait_for_head(deadline).await?;
        self.take_changes()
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
        let read = self.retry(deadline, |client| async move { client.get(key).await });
        let read = read.await.map_err(|it| self.error("read", &it))?;
        let written = read.entry.as_ref().map_or(0, |entry| entry.mod_revision);
        let head = read
            .entry
            .and_then(|entry| ZoneHead::decode(&entry.value).ok());
        let has_head = |copy: &ZoneCopy| {
            copy.head_revision == written && head.as_ref().is_none_or(|head| *head == copy.head)
        };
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

    /// Takes the changes that the writer has not seen from the copy, unless the copy is invalid.
    fn take_changes(&mut self) -> Result<Vec<ZoneChange>, StoreError> {
        let mut taken = Ok(None);
        self.copy.send_if_modified(|copy| {
            taken = copy.check(&self.keys).map(|()| copy.take_change());
            false
        });
        self.has_failed = taken.is_err();
        let Some((change, seen)) = taken? else {
            return Ok(Vec::new());
        };
        self.seen = seen;
        Ok(vec![change])
    }

    async fn wait_for_changes(&mut self) -> Result<Vec<ZoneChange>, StoreError> {
        let mut copy = self.copy.subscribe();
        loop {
            let (is_failing, has_news, is_behind) = {
                let copy = copy.borrow_and_update();
                let has_news = copy.has_unseen_changes() || copy.check(&self.keys).is_err();
                let is_behind = copy.head_revision < self.seen.revision;
                (copy.mirror_error.is_some(), has_news, is_behind)
            };
            // A copy that is behind this host's last commit would undo it.
            if self.has_failed || is_failing || (has_news && is_behind) {
                let changes = self
                    .synchronize(Instant::now() + BACKGROUND_TIMEOUT)
                    .await?;
                if !changes.is_empty() || !is_failing {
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
            } else if has_news {
                return self.take_changes();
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
        let key_bytes = Transaction::MAX_WRITES * (self.keys.names.len() + WRITE_OVERHEAD);
        StoreProperties {
            is_shared: true,
            // The remaining write is that of the head.
            max_names: Transaction::MAX_WRITES - 1,
            max_bytes: Transaction::MAX_BYTES.saturating_sub(2 * key_bytes + HEAD_BYTES),
        }
    }

    fn open(&mut self) -> StoreFuture<'_, ZoneChange> {
        Box::pin(async move {
            // The first load has no time limit, but its failures are reported.
            let mut copy = self.copy.subscribe();
            drop(
                copy.wait_for(|it| it.revision != 0 || it.mirror_error.is_some())
                    .await,
            );
            self.copy.send_modify(ZoneCopy::mark_all_unseen);
            let mut changes = self
                .synchronize(Instant::now() + BACKGROUND_TIMEOUT)
                .await?;
            Ok(changes.pop().unwrap_or_default())
        })
    }

    fn catch_up(&mut self, deadline: Instant) -> StoreFuture<'_, Vec<ZoneChange>> {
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

    fn changed(&mut self) -> StoreFuture<'_, Vec<ZoneChange>> {
        Box::pin(self.wait_for_changes())
    }
}
