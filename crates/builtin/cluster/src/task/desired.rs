//! Passes this server's desired records to other members, and theirs to this server's publishers.

use std::sync::Arc;
use std::time::Instant;

use portolan_replication::{MemberId, OwnDesiredRecords};
use portolan_runtime::wait_for_any;
use portolan_table::{
    Annotation, DesiredRecords, DesiredRecordsBySource, RecordSource, SourceOrigin,
};
use tokio::sync::watch;

use super::ClusterTask;
use crate::attachment::{TableAttachmentStage, TableAttachmentState};
use crate::known_hosts::MISSING_GRACE;

/// The records that this server's sources want published to external DNS servers, with a cached
/// form for other members.
pub(super) struct LocalDesiredRecords {
    /// The attachments that are served. Server blocks that differ in their publishers have one each.
    attachments: Vec<FollowedAttachment>,
    /// The records when all sources were last complete. A reload must not withdraw those of a source that
    /// has yet to load again.
    last_complete: DesiredRecordsBySource,
    /// The cached form that is sent to other members, or `None` after a change.
    announced: Option<OwnDesiredRecords>,
}

/// An attachment, and the records as its sources report them.
struct FollowedAttachment {
    state: Arc<TableAttachmentState>,
    wanted: watch::Receiver<DesiredRecords>,
}

impl LocalDesiredRecords {
    pub(super) fn new() -> Self {
        Self {
            attachments: Vec::new(),
            last_complete: DesiredRecordsBySource::new(),
            announced: None,
        }
    }

    /// Watches the desired records of each attachment that has reached the stage `Published`.
    pub(super) fn follow(&mut self, attachments: &[Arc<TableAttachmentState>]) {
        let published: Vec<_> = attachments
            .iter()
            .filter(|state| state.stage() >= TableAttachmentStage::Published)
            .collect();
        let followed = self
            .attachments
            .iter()
            .map(|known| Arc::as_ptr(&known.state));
        if followed.eq(published.iter().map(|state| Arc::as_ptr(state))) {
            return;
        }
        self.attachments = published
            .into_iter()
            .map(|state| FollowedAttachment {
                state: Arc::clone(state),
                wanted: state.desired.subscribe(),
            })
            .collect();
        self.announced = None;
    }

    /// Waits until the records to publish change. Cancel safe.
    pub(super) async fn changed(&mut self) {
        let changes = self
            .attachments
            .iter_mut()
            .map(|attachment| attachment.wanted.changed())
            .collect();
        // Each attachment holds its sender, so no channel closes.
        wait_for_any(changes).await;
        self.announced = None;
    }

    /// Returns the records that we currently want published. They are incomplete until all engines have
    /// listed their containers.
    fn for_peers(&mut self, me: &MemberId) -> OwnDesiredRecords {
        // The stages are read first, so that a complete attachment is seen with all its records.
        let are_containers_listed = !self.attachments.is_empty()
            && self
                .attachments
                .iter()
                .all(|attachment| attachment.state.stage() == TableAttachmentStage::Complete);
        let current: Vec<_> = self
            .attachments
            .iter_mut()
            .map(|attachment| attachment.wanted.borrow_and_update())
            .collect();
        let is_complete =
            are_containers_listed && current.iter().all(|part| part.missing_source.is_none());
        if let Some(announced) = &self.announced
            && announced.is_complete == is_complete
            && !current.iter().any(watch::Ref::has_changed)
        {
            return announced.clone();
        }

        let current = merge(current.iter().map(|part| &part.by_source));
        let wanted = if is_complete {
            self.last_complete.clone_from(&current);
            current
        } else {
            // A source that is missing for now keeps the records that it had.
            let mut wanted = self.last_complete.clone();
            wanted.extend(current);
            wanted
        };
        let announced = OwnDesiredRecords {
            wanted: Arc::new(as_remote(wanted, me)),
            is_complete,
        };
        self.announced.insert(announced).clone()
    }
}

/// Returns the records of all `parts`. Several may have the same record of a source.
fn merge<'a>(parts: impl Iterator<Item = &'a DesiredRecordsBySource>) -> DesiredRecordsBySource {
    let mut merged = DesiredRecordsBySource::new();
    for (source, records) in parts.flatten() {
        let known = merged
            .entry(source.clone())
            .or_insert_with(|| Arc::clone(records));
        if known != records {
            let mut all: Vec<_> = known.iter().chain(records.iter()).collect();
            all.sort_by_key(|record| &record.name);
            let mut distinct = Vec::new();
            for same_name in all.chunk_by(|one, other| one.name == other.name) {
                let start = distinct.len();
                for &record in same_name {
                    if !distinct[start..].contains(record) {
                        distinct.push(record.clone());
                    }
                }
            }
            *known = distinct.into();
        }
    }
    merged
}

/// Describes each source as other members display it.
fn as_remote(wanted: DesiredRecordsBySource, me: &MemberId) -> DesiredRecordsBySource {
    let sources = (0..).zip(wanted).map(|(key, (source, desired))| {
        let remote = RecordSource::Remote {
            member: me.shared(),
            key,
            origin: Annotation(SourceOrigin::of(&source).on_host(me.name())),
        };
        (remote, desired)
    });
    sources.collect()
}

impl ClusterTask {
    /// Sends our records to publish and our offers to run `publish` jobs to other members, and
    /// passes theirs to our publishers.
    pub(super) async fn share_desired(&mut self, now: Instant) {
        let wanted = self.tables.desired.for_peers(&self.me);
        let mut offers = self.shared.election.offers.borrow().clone();
        // Make no offers during start-up, when this member may only seem to be alone.
        if !self.start.is_over {
            offers.clear();
        }
        let missing = self.hosts.known.missing().map(|host| host.id.clone());
        let actions = self.replication.set_desired(wanted, offers, missing, now);
        let mut others = self.replication.peer_publish_state(now);
        self.perform(actions).await;

        if self.is_waiting_for_seed() {
            others.incomplete_reason.get_or_insert_with(|| {
                "a seed has not been reached yet (for up to an hour)".to_owned()
            });
        }
        self.shared
            .election
            .others
            .send_if_modified(|known| std::mem::replace(known, others) != *known);
    }

    /// Returns whether a seed that has not been reached yet may have published names, which must stay.
    fn is_waiting_for_seed(&mut self) -> bool {
        if !self.hosts.awaits_seeds || self.start.began.elapsed() >= MISSING_GRACE {
            return false;
        }
        let seed_count = self.settings.borrow().seeds.len();
        !self.search.scheduler.has_met_seeds(seed_count)
    }
}
