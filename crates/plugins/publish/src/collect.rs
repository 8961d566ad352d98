//! Watches whether the sources of a block's publishers are complete. For `names all` and
//! `publish_only`, also merges their records into the block's desired state.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use portolan_proto::{Name, Rtype};
use portolan_runtime::Tasks;
use portolan_table::{
    DesiredRecord, DesiredRecordStore, DesiredRecords, DesiredRecordsBySource, LoadState,
    PublishPrecedence, PublishedRecordSource, RecordChangeFeed, RecordFeedSubscription,
    RecordPriority, RecordRow, SourceLoad, all_named,
};
use tokio::sync::{Notify, watch};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::report::problems::{WAITS, WAITS_REMEDY};

/// The task that keeps the desired state of a server block's publishers current.
pub struct DesiredRecordCollector {
    /// The desired state, which belongs to the block's primary source.
    pub desired: DesiredRecordStore,
    /// The sources to merge, in lookup order. Empty if the engines write to `desired` themselves.
    pub sources: Vec<PublishedRecordSource>,
    /// The inputs whose names are published.
    pub loads: Vec<SourceLoad>,
    /// The time for which the first result waits for all inputs.
    pub grace: Duration,
    /// The zones of the block.
    pub zones: Vec<Name>,
    /// The name and configured zones of each publisher with `names all`.
    pub publishers: Vec<(Arc<str>, Vec<Name>)>,
}

/// The delay that batches changes into one merge.
const DEBOUNCE: Duration = Duration::from_millis(100);

impl DesiredRecordCollector {
    /// Spawns this collector once that of the previous configuration has been cancelled. The old
    /// result covers other zones and sources, so new publishers wait for this collector's.
    pub(crate) fn spawn(self, tasks: &Tasks) {
        self.desired.is_collected().send_replace(false);
        tasks.spawn(self.run(tasks.token().clone()));
    }

    /// Gives the sources time to load, and then updates the desired state after each change.
    async fn run(self, stop: CancellationToken) {
        drop(timeout(self.grace, all_named(&self.loads, None)).await);
        if let Some(late) = first_incomplete(&self.loads)
            && !self.publishers.is_empty()
        {
            tracing::warn!(
                plugin = "publish",
                source = &*late.subject,
                problem = WAITS.code,
                hint = WAITS_REMEDY,
                "'names all' waits for an engine, or a file that is missing, cannot be read or has \
                 names without an address, or for a kind of Kubernetes object"
            );
        }
        let changed = Arc::new(Notify::new());
        let listen = |it: &PublishedRecordSource| {
            let subscribe = |feed: &RecordChangeFeed| feed.subscribe(Arc::clone(&changed));
            (
                it.feeds.iter().map(subscribe).collect::<Vec<_>>(),
                DesiredRecordsBySource::new(),
                it.follows_public_address,
            )
        };
        let mut feeds: Vec<_> = self.sources.iter().map(listen).collect();
        let mut own: Vec<_> = self.sources.iter().map(|it| it.own.subscribe()).collect();
        loop {
            // An input becomes complete after its records have arrived, so this is read first.
            let missing = first_incomplete(&self.loads);
            let layers = feeds.iter_mut().zip(&mut own).map(
                |((subscriptions, rows, follows_public_address), own)| {
                    for subscription in subscriptions {
                        update(rows, subscription, *follows_public_address);
                    }
                    let mut wanted = own.borrow_and_update().by_source.clone();
                    wanted.extend(rows.clone());
                    wanted
                },
            );
            let merged = self.merge(&layers.collect::<Vec<_>>());
            self.store(merged, missing, &stop);
            tokio::select! {
                () = changed.notified() => {}
                () = any_change(&mut own) => {}
                () = until_complete(missing) => {}
            }
            tokio::time::sleep(DEBOUNCE).await;
        }
    }

    fn store(
        &self,
        merged: DesiredRecordsBySource,
        missing: Option<&SourceLoad>,
        stop: &CancellationToken,
    ) {
        // Check under the flag's lock, so that a cancelled collector cannot overwrite its
        // successor's result.
        self.desired.is_collected().send_modify(|is_collected| {
            if stop.is_cancelled() {
                return;
            }
            self.desired.update(|desired| {
                if !self.sources.is_empty() {
                    desired.by_source = merged;
                }
                desired.missing_source = missing.map(|load| Arc::clone(&load.subject));
            });
            *is_collected = true;
        });
    }

    /// Merges the records to publish from `layers`, one per directive in lookup order. Drops those
    /// that a container label or an earlier directive overrides.
    fn merge(&self, layers: &[DesiredRecordsBySource]) -> DesiredRecordsBySource {
        let mut all = Vec::new();
        for (index, layer) in layers.iter().enumerate() {
            for (origin, records) in layer {
                all.extend(
                    records
                        .iter()
                        .map(|record| (record, (record.precedence, index), origin)),
                );
            }
        }
        all.sort_by_key(|&(record, rank, _)| (&record.name, rank));
        let mut merged: BTreeMap<_, Vec<DesiredRecord>> = BTreeMap::new();
        for rivals in all.chunk_by(|one, other| one.0.name == other.0.name) {
            for &(record, rank, origin) in rivals {
                let mut record = record.clone();
                if record.precedence != PublishPrecedence::Labelled {
                    let is_in =
                        |zones: &[Name]| zones.iter().any(|zone| record.name.is_within(zone));
                    record.publishers = self
                        .publishers
                        .iter()
                        .filter(|(name, _)| {
                            let first = rivals.iter().find(|(rival, ..)| rival.is_for(name));
                            record.is_for(name)
                                && first.is_some_and(|first| first.1 == rank)
                                && is_in(&self.zones)
                        })
                        .filter(|(_, zones)| zones.is_empty() || is_in(zones))
                        .map(|(name, _)| Arc::clone(name))
                        .collect();
                    if record.publishers.is_empty() {
                        continue;
                    }
                }
                merged.entry(origin).or_default().push(record);
            }
        }
        merged
            .into_iter()
            .map(|(origin, records)| (origin.clone(), records.into()))
            .collect()
    }
}

/// Returns the first input whose names are not all known.
fn first_incomplete(loads: &[SourceLoad]) -> Option<&SourceLoad> {
    loads
        .iter()
        .find(|load| !load.has_reached(LoadState::Named))
}

/// Waits until all names of `load` are known, or for ever if there is none or its task has ended.
async fn until_complete(load: Option<&SourceLoad>) {
    if let Some(load) = load
        && load.reach(LoadState::Named).await
    {
        return;
    }
    std::future::pending::<()>().await;
}

/// Converts the changed rows to desired records. TTLs and reverse records are left to the
/// publishers.
fn update(
    wanted: &mut DesiredRecordsBySource,
    feed: &RecordFeedSubscription,
    follows_public_address: bool,
) {
    let record = |row: &RecordRow| DesiredRecord {
        name: row.owner.clone(),
        data: if row.is_placeholder() {
            Vec::new()
        } else {
            vec![row.rdata.clone()]
        },
        ttl: None,
        proxied: None,
        provider_specific: None,
        publishers: Vec::new(),
        priority: RecordPriority::Active,
        precedence: PublishPrecedence::Explicit,
    };
    for (origin, rows) in feed.take() {
        let mut records: Vec<DesiredRecord> = rows
            .iter()
            .filter(|row| row.rdata.rtype() != Rtype::PTR && row.rdata != RecordRow::public_value())
            .map(record)
            .collect();
        if follows_public_address {
            records
                .iter_mut()
                .for_each(DesiredRecord::mark_other_family_unknown);
        }
        wanted.insert(origin, records.into());
    }
    wanted.retain(|_, records| !records.is_empty());
}

/// Waits until the desired records of any source change. Cancel safe.
async fn any_change(sources: &mut [watch::Receiver<DesiredRecords>]) {
    let mut changes: Vec<_> = sources
        .iter_mut()
        .map(|it| Box::pin(it.changed()))
        .collect();
    std::future::poll_fn(|context| {
        if changes
            .iter_mut()
            .any(|it| it.as_mut().poll(context).is_ready())
        {
            Poll::Ready(())
        } else {
            Poll::Pending
        }
    })
    .await;
}
