//! Writes changes to etcd, and creates zones there.

use std::time::Duration;

use portolan_etcd_client::{EtcdError, Transaction};
use portolan_proto::Name;
use portolan_runtime::clock::unix_time;
use tokio::time::{Instant, sleep};

use super::copy::SeenHead;
use super::layout::{FORMAT, ZoneHead};
use super::{ATTEMPT_TIMEOUT, BACKGROUND_TIMEOUT, EtcdStore, WRITE_OVERHEAD};
use crate::records::DynamicRrset;
use crate::store::format::encode_rrsets;
use crate::store::{CommitOutcome, StoreError, StoreErrorKind, StoredContent, ZoneCommit};

/// The time after which the lock of a host that died while it created a zone ends. A seed gets
/// another second for each [`NAMES_PER_LOCK_SECOND`] names.
const LOCK_SECONDS: u32 = 10;
const NAMES_PER_LOCK_SECOND: usize = 1000;
/// The pause after another host was found to be creating the zone.
const LOCKED_DELAY: Duration = Duration::from_millis(100);

impl EtcdStore {
    pub(super) async fn write(&mut self, commit: ZoneCommit) -> Result<CommitOutcome, StoreError> {
        let is_whole = matches!(commit.content, StoredContent::Whole(_));
        let exists = self.seen.revision != 0;
        if exists && is_whole && !commit.is_recovery {
            return Ok(CommitOutcome::Conflict);
        }
        let format_revision = self.ensure_format().await?;
        let head = self.next_head(&commit);
        let mut transaction = Transaction::default();
        transaction.require_revision(&*self.keys.format, format_revision);
        let result = if !is_whole && (exists || commit.is_recovery) {
            transaction.require_revision(&*self.keys.head, self.seen.revision);
            for (name, sets) in commit.content.names() {
                self.write_name(&mut transaction, &name, &sets);
            }
            self.write_head(transaction, &head, commit.deadline).await
        } else {
            self.create(transaction, &commit, &head).await
        };
        match result {
            Ok(Some(revision)) => {
                let head = Some(head);
                self.set_seen(SeenHead { head, revision });
                Ok(CommitOutcome::Done)
            }
            Ok(None) => {
                // The format may be the condition that failed.
                self.format_revision = None;
                Ok(CommitOutcome::Conflict)
            }
            Err(error) => {
                self.has_failed = matches!(error, EtcdError::Unavailable { .. });
                Err(self.write_error(&error))
            }
        }
    }

    fn next_head(&self, commit: &ZoneCommit) -> ZoneHead {
        let seen = self.seen.head.clone().unwrap_or_default();
        let (serial, serial_base) = commit.content.serials();
        let mut head = seen.next(serial.unwrap_or(seen.serial), commit.totals, rand::random());
        head.serial_base = serial_base;
        if commit.is_recovery {
            // Other hosts may have seen later recoveries than this one has.
            let next = self.recovered.map_or(0, |last| last.saturating_add(1));
            head.recovered = Some(next.max(unix_time().as_secs()));
            head.restored_commits = commit.restored_commits;
        }
        head
    }

    fn write_error(&self, error: &EtcdError) -> StoreError {
        let kind = match error {
            EtcdError::Refused(_) => StoreErrorKind::Write,
            _ => StoreErrorKind::Other,
        };
        self.error("write", error).with_kind(kind)
    }

    /// Returns the revision of the format key, after writing the key if it is absent.
    async fn ensure_format(&mut self) -> Result<i64, StoreError> {
        if let Some(revision @ 1..) = self.format_revision {
            return Ok(revision);
        }
        let mut transaction = Transaction::default();
        transaction.require_revision(&*self.keys.format, 0);
        transaction.put(&*self.keys.format, FORMAT);
        let deadline = Instant::now() + BACKGROUND_TIMEOUT;
        let written = self.retry(deadline, |client| {
            let transaction = transaction.clone();
            async move { client.commit(transaction).await }
        });
        written.await.map_err(|error| self.write_error(&error))?;
        let revision = self.read_format(deadline).await?;
        self.format_revision = Some(revision);
        Ok(revision)
    }

    /// Adds the head to a transaction that requires the previous head, and runs it. Returns `None`
    /// after a conflict. Otherwise returns the revision of the commit or, if that is unknown, a
    /// revision that the copy reaches only after the commit.
    async fn write_head(
        &self,
        mut transaction: Transaction,
        head: &ZoneHead,
        deadline: Instant,
    ) -> Result<Option<i64>, EtcdError> {
        transaction.put(&*self.keys.head, head.encode());
        // Giving up early would leave the client in doubt about a change that is then made.
        let deadline = deadline.max(Instant::now() + ATTEMPT_TIMEOUT);
        // The condition lets at most one attempt succeed. An attempt that timed out may still be on
        // its way, so only a failed condition proves that it can no longer be applied.
        let mut attempts = 0;
        let revision = self
            .retry(deadline, |client| {
                attempts += 1;
                let transaction = transaction.clone();
                async move { client.commit(transaction).await }
            })
            .await?;
        if revision.is_some() || attempts == 1 {
            return Ok(revision);
        }

        let key = &self.keys.head;
        let deadline = deadline.max(Instant::now() + ATTEMPT_TIMEOUT);
        let entry = self
            .retry(deadline, |client| async move { client.get(key).await })
            .await?
            .entry;
        let Some(entry) = entry.filter(|it| it.mod_revision != self.seen.revision) else {
            return Ok(None);
        };
        let current = ZoneHead::decode(&entry.value).ok();
        match current.and_then(|current| current.includes(head)) {
            // Later commits of other hosts may be missing from the writer's records, so the next
            // commit must not be based on `entry`.
            Some(true) => Ok(Some(self.seen.revision + 1)),
            Some(false) => Ok(None),
            None => Err(self.timed_out("it is unknown whether the change was made")),
        }
    }

    /// Creates or replaces the zone under its lock, unless it differs from what the writer has seen.
    async fn create(
        &self,
        conditions: Transaction,
        commit: &ZoneCommit,
        head: &ZoneHead,
    ) -> Result<Option<i64>, EtcdError> {
        let extra =
            u32::try_from(commit.totals.records / NAMES_PER_LOCK_SECOND).unwrap_or(u32::MAX);
        let lease = self
            .client
            .grant_lease(LOCK_SECONDS.saturating_add(extra))
            .await?;
        let result = self
            .create_with_lease(conditions, commit, head, lease)
            .await;
        // If this fails, the lease ends by itself.
        self.client
            .with_timeout(ATTEMPT_TIMEOUT)
            .revoke_lease(lease)
            .await
            .ok();
        if result == Ok(None) {
            sleep(LOCKED_DELAY).await;
        }
        result
    }

    async fn create_with_lease(
        &self,
        mut conditions: Transaction,
        commit: &ZoneCommit,
        head: &ZoneHead,
        lease: i64,
    ) -> Result<Option<i64>, EtcdError> {
        let keys = &self.keys;
        let mut acquire = conditions.clone();
        acquire.require_revision(&*keys.head, self.seen.revision);
        acquire.require_revision(&*keys.lock, 0);
        acquire.delete(&*keys.head);
        acquire.put_leased(&*keys.lock, "", lease);
        acquire.put(&*keys.incomplete, "");
        // A host that died while it wrote its seed may have left names behind.
        acquire.delete_prefix(&keys.names);
        let Some(locked) = self.client.commit(acquire).await? else {
            return Ok(None);
        };
        conditions.require_revision(&*keys.head, 0);
        conditions.require_revision(&*keys.lock, locked);
        let mut part = conditions.clone();
        let mut bytes = part.bytes();
        for (name, sets) in commit.content.names().filter(|(_, sets)| !sets.is_empty()) {
            let key = keys.key_of(&name);
            let value = encode_rrsets(&sets);
            let size = key.len() + value.len() + WRITE_OVERHEAD;
            if part.writes() == Transaction::MAX_WRITES || bytes + size > Transaction::MAX_BYTES {
                let full = std::mem::replace(&mut part, conditions.clone());
                if self.client.commit(full).await?.is_none() {
                    return Ok(None);
                }
                bytes = part.bytes();
            }
            part.put(key, value);
            bytes += size;
        }
        if self.client.commit(part).await?.is_none() {
            return Ok(None);
        }
        conditions.delete(&*keys.incomplete);
        let deadline = Instant::now() + BACKGROUND_TIMEOUT;
        self.write_head(conditions, head, deadline).await
    }

    fn write_name(&self, transaction: &mut Transaction, name: &Name, sets: &[DynamicRrset]) {
        let key = self.keys.key_of(name);
        if sets.is_empty() {
            transaction.delete(key);
        } else {
            transaction.put(key, encode_rrsets(sets));
        }
    }
}
