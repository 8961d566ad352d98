//! Keeps a copy of all keys below a prefix up to date.

mod sizes;
#[cfg(test)]
mod tests;

use std::time::Duration;

use futures_util::FutureExt as _;
use portolan_memory::MemoryBudget;
use portolan_runtime::Backoff;
use portolan_runtime::clock::wall_time;
use tokio::time::sleep;
use tracing::debug;

use self::sizes::KeySizes;
use crate::client::{EtcdClient, RANGE};
use crate::connection::{Connection, REQUEST_TIMEOUT};
use crate::error::{EtcdError, printable};
use crate::messages::{
    Event, KeyValue, RangeRequest, RangeResponse, WatchCreateRequest, WatchResponse, prefix_end,
};
use crate::status::{MirrorHandle, MirrorStatus};

const MIN_RETRY_DELAY: Duration = Duration::from_millis(50);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(5);
/// The delay after the byte limit was exceeded. Each attempt reads up to that limit.
const OVERSIZE_RETRY_DELAY: Duration = Duration::from_secs(30);
/// The interval of the read that shows that the member still responds and has a quorum.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);
/// The number of keys in one page of a full read.
const PAGE_KEYS: i64 = 4096;
const PAGE_TIMEOUT: Duration = Duration::from_secs(30);
/// The number of changes after which no further responses are added to a batch.
const MAX_BATCH_CHANGES: usize = 4096;

/// The receiver of a mirror's keys. The mirror waits for each call.
pub trait MirrorConsumer: Send {
    /// Adds keys to a new copy, which `is_first` starts. The pages come in byte order. Queries must
    /// not see the copy before [`Self::finish_load`].
    fn load_page(
        &mut self,
        entries: Vec<KeyValue>,
        is_first: bool,
    ) -> impl Future<Output = ()> + Send;

    /// Replaces the copy with the new one, which has all keys at `revision`. The revision is lower
    /// than the previous one if etcd was restored from a backup.
    fn finish_load(&mut self, revision: i64) -> impl Future<Output = ()> + Send;

    /// Applies the changes of one or more whole revisions in order, of which `revision` is the
    /// last.
    fn apply(&mut self, revision: i64, changes: Vec<KeyChange>) -> impl Future<Output = ()> + Send;

    /// Reports each failed attempt and each start of a watch. [`MirrorStatus::current_error`] tells
    /// which of the two happened.
    fn status_changed(&mut self, status: &MirrorStatus);
}

/// A change to one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyChange {
    /// The key was created or changed.
    Put(KeyValue),
    /// The key was deleted, or its lease ended.
    Delete(Vec<u8>),
}

/// The limits of a copy. Beyond them, the consumer keeps the last complete copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MirrorLimits {
    /// The maximum number of keys.
    pub keys: usize,
    /// The maximum size of all keys and values.
    pub bytes: usize,
}

/// A task that reads all keys below a prefix, and then watches them.
///
/// Each new watch begins with a full read, because etcd may have been restored from a backup
/// meanwhile. While nothing changes, its only request is a read of one key every five seconds.
#[derive(Debug)]
pub struct Mirror {
    client: EtcdClient,
    prefix: Vec<u8>,
    limits: MirrorLimits,
    handle: MirrorHandle,
    backoff: Backoff,
    /// The position of the consumer's copy, or `None` until the current attempt has read all keys.
    position: Option<CopyPosition>,
}

#[derive(Debug)]
struct CopyPosition {
    revision: i64,
    sizes: KeySizes,
}

impl MirrorLimits {
    /// The limits of 250,000 keys and 128 MiB.
    pub const DEFAULT: Self = Self {
        keys: 250_000,
        bytes: 128 << 20,
    };
}

impl Mirror {
    /// Creates a mirror of the keys that start with `prefix`, such as `/skydns/`. The prefix must
    /// not be empty.
    pub fn new(client: EtcdClient, prefix: &str, limits: MirrorLimits) -> Self {
        Self {
            client,
            prefix: prefix.into(),
            limits,
            handle: MirrorHandle::default(),
            backoff: Backoff::new(MIN_RETRY_DELAY, MAX_RETRY_DELAY),
            position: None,
        }
    }

    /// Returns a handle through which other tasks read the mirror's state.
    pub fn handle(&self) -> MirrorHandle {
        self.handle.clone()
    }

    /// Keeps `consumer` current, and retries after every failure. Drop the future to stop.
    pub async fn run(mut self, mut consumer: impl MirrorConsumer) -> ! {
        loop {
            let Err(error) = Box::pin(self.follow(&mut consumer)).await;
            debug!(%error, "the watch of etcd ended");
            let mut delay = self.backoff.next(rand::random());
            let was_watching = self.position.take().is_some();
            match error {
                EtcdError::RevisionUnavailable | EtcdError::ResponseTooLarge if was_watching => {
                    sleep(delay).await;
                    continue;
                }
                EtcdError::TooManyBytes(_) | EtcdError::Memory(_) => delay = OVERSIZE_RETRY_DELAY,
                _ => {}
            }
            {
                let mut status = self.handle.lock();
                status.failing_since.get_or_insert_with(wall_time);
                status.last_error = Some(error);
            }
            consumer.status_changed(&self.handle.status());
            sleep(delay).await;
        }
    }

    /// Brings the copy up to date and watches, until something fails.
    async fn follow(&mut self, consumer: &mut impl MirrorConsumer) -> Result<!, EtcdError> {
        let connection = self.client.connection().await?;
        let (cluster_id, revision) = self.load(&connection, consumer).await?;
        let create = WatchCreateRequest {
            key: self.prefix.clone(),
            range_end: prefix_end(&self.prefix),
            start_revision: revision.saturating_add(1),
        };
        let mut watch = connection.watch(create).await?;
        let handle = self.handle();
        let prefix = self.prefix.clone();
        let heartbeat = heartbeat(&connection, &handle, prefix, cluster_id, revision);
        let changes = async {
            loop {
                let mut response = tokio::select! {
                    response = connection.next_response(&mut watch) => response?,
                    () = handle.reload.notified() => return Err(EtcdError::RevisionUnavailable),
                };
                let mut events = self.accept(response, consumer)?;
                // Under load, one call of the consumer handles all responses that have arrived.
                while events.len() < MAX_BATCH_CHANGES
                    && let Some(next) = connection.next_response(&mut watch).now_or_never()
                {
                    response = next?;
                    events.extend(self.accept(response, consumer)?);
                }
                note_contact(&handle, &connection);
                self.apply(events, consumer).await?;
            }
        };
        // A failed heartbeat closes the connection or requests a reload. It does not interrupt the
        // consumer in the middle of a change.
        tokio::select! {
            result = changes => result,
            never = heartbeat => match never {},
        }
    }

    /// Reads all keys at one revision. Returns the cluster's ID and that revision.
    async fn load(
        &mut self,
        connection: &Connection,
        consumer: &mut impl MirrorConsumer,
    ) -> Result<(u64, i64), EtcdError> {
        // A small request comes first, so a frozen member is noticed before the long page timeout.
        let probe = read_header(connection, self.prefix.clone()).await?;
        note_contact(&self.handle, connection);
        let (_, revision) = probe;
        let mut request = RangeRequest {
            key: self.prefix.clone(),
            range_end: prefix_end(&self.prefix),
            limit: PAGE_KEYS,
            revision,
            count_only: false,
        };
        let mut is_first = true;
        let mut sizes = KeySizes::default();
        let mut memory = MemoryBudget::default();
        loop {
            let page: RangeResponse =
                match connection.call(RANGE, request.clone(), PAGE_TIMEOUT).await {
                    Err(EtcdError::ResponseTooLarge) if request.limit > 1 => {
                        request.limit = (request.limit / 8).max(1);
                        continue;
                    }
                    result => result?,
                };
            if usize::try_from(page.count).is_ok_and(|count| count > self.limits.keys) {
                return Err(EtcdError::TooManyKeys(self.limits.keys));
            }
            page.kvs.iter().for_each(|entry| sizes.insert(entry));
            sizes.check(self.limits)?;
            memory.spend(page.kvs.iter().map(sizes::memory).sum())?;
            let next = page.kvs.last().map(|last| [&last.key[..], &[0]].concat());
            consumer
                .load_page(page.kvs, std::mem::take(&mut is_first))
                .await;
            match next {
                Some(next) if page.more && next > request.key => request.key = next,
                _ => break,
            }
        }
        consumer.finish_load(revision).await;
        let mut status = self.handle.lock();
        status.revision = Some(revision);
        status.keys = sizes.keys();
        self.position = Some(CopyPosition { revision, sizes });
        Ok(probe)
    }

    /// Handles the state of the watch in a response, and returns the response's events.
    fn accept(
        &mut self,
        response: WatchResponse,
        consumer: &mut impl MirrorConsumer,
    ) -> Result<Vec<Event>, EtcdError> {
        if response.compact_revision != 0 {
            return Err(EtcdError::RevisionUnavailable);
        }
        if response.canceled {
            let reason = printable(&response.cancel_reason);
            return Err(EtcdError::Refused(format!(
                "etcd canceled the watch: {reason}"
            )));
        }
        if response.created {
            self.backoff.reset();
            self.handle.lock().failing_since = None;
            consumer.status_changed(&self.handle.status());
        }
        Ok(response.events)
    }

    async fn apply(
        &mut self,
        events: Vec<Event>,
        consumer: &mut impl MirrorConsumer,
    ) -> Result<(), EtcdError> {
        if events.is_empty() {
            return Ok(());
        }
        let Some(position) = &mut self.position else {
            return Ok(());
        };
        let mut changes = Vec::with_capacity(events.len());
        for Event { kind, kv } in events {
            let Some(entry) = kv else { continue };
            position.revision = position.revision.max(entry.mod_revision);
            let change = if kind == Event::DELETE {
                KeyChange::Delete(entry.key)
            } else {
                KeyChange::Put(entry)
            };
            position.sizes.apply(&change);
            changes.push(change);
        }
        position.sizes.check(self.limits)?;
        consumer.apply(position.revision, changes).await;
        let mut status = self.handle.lock();
        status.revision = Some(position.revision);
        status.keys = position.sizes.keys();
        Ok(())
    }
}

/// Reads from the member at intervals. Ends the watch if the member does not respond, or if a proxy
/// has begun to pass the requests to another cluster or to a restored one.
async fn heartbeat(
    connection: &Connection,
    handle: &MirrorHandle,
    key: Vec<u8>,
    cluster_id: u64,
    mut revision: i64,
) -> ! {
    loop {
        sleep(HEARTBEAT_INTERVAL).await;
        match read_header(connection, key.clone()).await {
            Ok((id, current)) if id == cluster_id && current >= revision => {
                revision = current;
                note_contact(handle, connection);
            }
            Ok(_) => handle.request_reload(),
            Err(error) => connection.fail(&error),
        }
    }
}

/// Returns the cluster's ID and its current revision.
async fn read_header(connection: &Connection, key: Vec<u8>) -> Result<(u64, i64), EtcdError> {
    let request = RangeRequest {
        key,
        count_only: true,
        ..RangeRequest::default()
    };
    let response: RangeResponse = connection.call(RANGE, request, REQUEST_TIMEOUT).await?;
    let header = response.header.unwrap_or_default();
    Ok((header.cluster_id, header.revision))
}

fn note_contact(handle: &MirrorHandle, connection: &Connection) {
    let mut status = handle.lock();
    status.last_contact = Some(wall_time());
    status.endpoint = Some(connection.url.clone());
}
