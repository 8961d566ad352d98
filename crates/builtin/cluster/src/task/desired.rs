//! Passes this server's desired records to other members, and theirs to this server's publishers.

use std::sync::Arc;

use portolan_replication::{MISSING_GRACE, MemberId};
use portolan_table::{
    DesiredRecordStore, DesiredRecordsBySource, RecordSource, RemoteSourceDescription, SourceOrigin,
};
use tokio::sync::watch;

use super::{ClusterTask, now};
use crate::attachment::TableAttachmentStage;

/// The records that this server's sources want published to external DNS servers, with a cached
/// form for other members.
pub(super) struct LocalDesiredRecords {
    /// The records as the sources report them.
    wanted: watch::Receiver<DesiredRecordsBySource>,
    /// The cached form that is sent to other members, or `None` after a change.
    announced: Option<Arc<DesiredRecordsBySource>>,
}

impl LocalDesiredRecords {
    pub(super) fn new() -> Self {
        Self {
            wanted: DesiredRecordStore::default().subscribe(),
            announced: None,
        }
    }

    /// Switches to watching `desired`, the records to publish of another `TableAttachment`.
    pub(super) fn follow(&mut self, desired: &DesiredRecordStore) {
        self.wanted = desired.subscribe();
        self.announced = None;
    }

    /// Waits until the records to publish change. Cancel safe.
    pub(super) async fn changed(&mut self) {
        if self.wanted.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
        self.announced = None;
    }

    /// Returns the records that we currently want published, with each source described as other
    /// members display it.
    fn for_peers(&mut self, me: &MemberId) -> Arc<DesiredRecordsBySource> {
        let wanted = self.wanted.borrow_and_update();
        self.announced.take_if(|_| wanted.has_changed());
        Arc::clone(self.announced.get_or_insert_with(|| {
            let sources = (0..).zip(wanted.iter()).map(|(key, (source, desired))| {
                let caption = RemoteSourceDescription(SourceOrigin::of(source).on_host(me.name()));
                (
                    RecordSource::Remote {
                        member: me.shared(),
                        key,
                        caption,
                    },
                    Arc::clone(desired),
                )
            });
            Arc::new(sources.collect())
        }))
    }
}

impl ClusterTask {
    /// Sends our records to publish and our offers to run `publish` jobs to other members, and
    /// passes theirs to our publishers.
    pub(super) async fn share_desired(&mut self) {
        let is_complete = self
            .published
            .as_ref()
            .is_some_and(|it| it.layer.stage() == TableAttachmentStage::Complete);
        let wanted = is_complete.then(|| self.local_desired.for_peers(&self.discovery.me));
        let mut offers = self.shared.election.offers.borrow().clone();
        // Make no offers during start-up, when this member may only seem to be alone.
        offers.retain(|_, _| self.start.is_over);
        let now = now();
        let actions = self.replication.set_desired(wanted, offers, now);
        let mut others = self.replication.others(now);
        self.perform(actions).await;
        let seeds = self.settings.borrow().seeds.len();
        if self.start.began.elapsed() < MISSING_GRACE && !self.joiner.has_met_seeds(seeds) {
            others.incomplete_reason.get_or_insert_with(|| {
                "a seed has not been reached yet (for up to an hour)".to_owned()
            });
        }
        self.shared
            .election
            .others
            .send_if_modified(|known| std::mem::replace(known, others) != *known);
    }
}
