//! Shares the settings with the other members.
//!
//! A member sends each of its own changes to all others at once. To repair what is lost, it also
//! announces checksums, first when it meets a member and then periodically. A member whose
//! checksums differ sends the entries concerned, and asks for the other side's by announcing its
//! own checksums in reply.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use bytes::Bytes;
use portolan_problems::ProblemReporter;
use portolan_replication::MemberId;
use portolan_runtime::clock::now;
use portolan_state::{SettingRecord, SettingsChecksums, SharedSettings};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use super::frame::{ChecksumAnnouncement, DirectMessageContent};
use super::roster::MemberRoster;
use crate::problems;
use crate::problems::PLUGIN;

/// The tasks that share the settings. Each other member has its own, so that a frozen member
/// delays no other.
pub(super) struct SettingsExchange {
    settings: SharedSettings,
    roster: Arc<ArcSwap<MemberRoster>>,
    senders: BTreeMap<MemberId, SettingsSenderHandle>,
    batches: mpsc::Sender<ReceivedSettingsBatch>,
    /// Whether the last announcement of any member had the same checksums as this one.
    is_in_sync: watch::Sender<bool>,
    _tasks: [AbortOnDropHandle<()>; 2],
}

struct SettingsSenderHandle {
    /// Passes the member's announcements to its task.
    announcements: mpsc::Sender<ChecksumAnnouncement>,
    _task: AbortOnDropHandle<()>,
}

/// The task that keeps one other member up to date.
struct SettingsSender {
    member: MemberId,
    settings: SharedSettings,
    roster: Arc<ArcSwap<MemberRoster>>,
    /// The number of the member's announcements that have differed in a row, and the time of the
    /// first one.
    difference: Option<(u32, Instant)>,
    reporter: ProblemReporter,
}

struct ReceivedSettingsBatch {
    from: MemberId,
    lines: Bytes,
}

/// The average time between two announcements of a member. They go to each other member in turn.
const ANNOUNCEMENT_INTERVAL: Duration = Duration::from_millis(500);

/// The number of announcements to a new member that ask for the remaining time of stored pauses.
/// The first ones may arrive before that member knows us.
const ANNOUNCEMENTS_WITHOUT_ESTIMATES: u32 = 5;

/// The number of differing announcements in a row before the difference is reported. It exceeds
/// [`ANNOUNCEMENTS_WITHOUT_ESTIMATES`].
const MIN_DIFFERING_ANNOUNCEMENTS: u32 = 8;

/// The time for which a difference must last before it is reported.
const MIN_DIFFERENCE_DURATION: Duration = Duration::from_secs(15);

/// The time without an announcement after which a member that has just started counts as alone.
const SYNC_TIMEOUT: Duration = Duration::from_secs(10);

/// The maximum size in bytes of the entries in one message.
const MAX_BATCH_BYTES: usize = 256 << 10;

/// The maximum number of messages that wait to be merged. Dropped ones are repaired later.
const MAX_QUEUED_BATCHES: usize = 32;

impl SettingsExchange {
    pub(super) fn start(settings: SharedSettings, roster: Arc<ArcSwap<MemberRoster>>) -> Self {
        let (batches, received) = mpsc::channel(MAX_QUEUED_BATCHES);
        let (is_in_sync, comparisons) = watch::channel(false);
        settings.set_incomplete(true);
        Self {
            _tasks: [
                spawn(merge_batches(settings.clone(), received)),
                spawn(await_first_sync(settings.clone(), comparisons)),
            ],
            is_in_sync,
            settings,
            roster,
            senders: BTreeMap::new(),
            batches,
        }
    }

    /// Starts a task for each new member that can receive settings, and ends those of the members
    /// that are gone.
    pub(super) fn follow_roster(&mut self) {
        let roster = self.roster.load();
        let can_receive = |id: &MemberId| roster.address_of(id).is_ok();
        self.senders.retain(|id, _| can_receive(id));
        for id in roster.live.keys().filter(|id| can_receive(id)) {
            self.senders.entry(id.clone()).or_insert_with(|| {
                let (announcements, received) = mpsc::channel(1);
                let sender = SettingsSender {
                    member: id.clone(),
                    settings: self.settings.clone(),
                    roster: Arc::clone(&self.roster),
                    difference: None,
                    reporter: ProblemReporter::new(),
                };
                SettingsSenderHandle {
                    announcements,
                    _task: spawn(sender.run(received)),
                }
            });
        }
    }

    pub(super) fn on_checksums(&self, from: &MemberId, announcement: ChecksumAnnouncement) {
        if let Some(sender) = self.senders.get(from) {
            let is_equal = *self.settings.snapshot().checksums() == announcement.checksums;
            self.is_in_sync.send_replace(is_equal);
            // If the task is busy, a later announcement has the same effect.
            drop(sender.announcements.try_send(announcement));
        }
    }

    pub(super) fn on_records(&self, from: MemberId, lines: Bytes) {
        if lines.len() <= MAX_BATCH_BYTES {
            drop(self.batches.try_send(ReceivedSettingsBatch { from, lines }));
        }
    }
}

impl Drop for SettingsExchange {
    fn drop(&mut self) {
        self.settings.set_incomplete(false);
    }
}

impl SettingsSender {
    async fn run(mut self, mut announcements: mpsc::Receiver<ChecksumAnnouncement>) {
        let mut snapshots = self.settings.subscribe();
        // The first announcement finds the changes up to this version.
        let mut sent_version = snapshots.borrow_and_update().version();
        let mut next_announcement = Instant::now();
        let mut announcements_sent = 0_u32;
        loop {
            tokio::select! {
                Ok(()) = snapshots.changed() => {
                    let snapshot = Arc::clone(&snapshots.borrow_and_update());
                    let changes = snapshot.local_changes_after(sent_version, now());
                    sent_version = snapshot.version();
                    self.send_records(changes).await;
                }
                Some(announcement) = announcements.recv() => {
                    self.report_difference(&announcement);
                    self.repair(&announcement).await;
                }
                () = tokio::time::sleep_until(next_announcement) => {
                    let snapshot = self.settings.snapshot();
                    let checksums = if announcements_sent < ANNOUNCEMENTS_WITHOUT_ESTIMATES {
                        snapshot.checksums_without_estimates()
                    } else {
                        snapshot.checksums().clone()
                    };
                    announcements_sent = announcements_sent.saturating_add(1);
                    self.announce(checksums, false).await;
                    let members = u32::try_from(self.roster.load().live.len()).unwrap_or(1);
                    next_announcement = Instant::now() + ANNOUNCEMENT_INTERVAL * members.max(1);
                }
            }
        }
    }

    /// Sends the entries that the member may lack, and asks for those that we may lack.
    async fn repair(&self, theirs: &ChecksumAnnouncement) {
        let snapshot = self.settings.snapshot();
        if *snapshot.checksums() == theirs.checksums {
            return;
        }
        if !theirs.is_reply {
            self.announce(snapshot.checksums().clone(), true).await;
        }
        let records = snapshot.differences(&theirs.checksums, now());
        self.send_records(records).await;
    }

    /// Raises a problem while the repairs have no effect.
    fn report_difference(&mut self, theirs: &ChecksumAnnouncement) {
        if *self.settings.snapshot().checksums() == theirs.checksums {
            self.difference = None;
        } else if !theirs.is_reply {
            let (count, _) = self.difference.get_or_insert_with(|| (0, Instant::now()));
            *count = count.saturating_add(1);
        }
        let is_persistent = self.difference.is_some_and(|(count, since)| {
            count >= MIN_DIFFERING_ANNOUNCEMENTS && since.elapsed() >= MIN_DIFFERENCE_DURATION
        });
        let roster = self.roster.load();
        let link = match roster.address_of(&self.member) {
            Ok(address) if is_persistent => {
                Some(roster.gossip.broken_link(self.member.name(), address))
            }
            _ => None,
        };
        self.reporter.replace(
            problems::SETTINGS_DIFFER,
            link.map(problems::settings_differ),
        );
    }

    async fn announce(&self, checksums: SettingsChecksums, is_reply: bool) {
        let announcement = ChecksumAnnouncement {
            checksums,
            is_reply,
        };
        let content = DirectMessageContent::Checksums(Box::new(announcement));
        self.send(content, Bytes::new()).await;
    }

    async fn send_records(&self, records: Vec<SettingRecord>) {
        for batch in encode_batches(records) {
            if !self
                .send(DirectMessageContent::Settings, batch.into())
                .await
            {
                return;
            }
        }
    }

    /// Returns whether the message was sent. The next announcement repairs a failure.
    async fn send(&self, content: DirectMessageContent, body: Bytes) -> bool {
        let roster = self.roster.load_full();
        roster.send(&self.member, content, body).await.is_ok()
    }
}

/// Marks the settings as complete once they equal those of another member, or no member has
/// announced any for [`SYNC_TIMEOUT`].
async fn await_first_sync(settings: SharedSettings, mut is_in_sync: watch::Receiver<bool>) {
    while let Ok(Ok(())) = tokio::time::timeout(SYNC_TIMEOUT, is_in_sync.changed()).await
        && !*is_in_sync.borrow()
    {}
    settings.set_incomplete(false);
}

/// Encodes records as lines of JSON, in batches of limited size.
fn encode_batches(records: Vec<SettingRecord>) -> Vec<Vec<u8>> {
    let mut batches: Vec<Vec<u8>> = Vec::new();
    for record in records {
        // Serializing strings and numbers cannot fail.
        let mut line = serde_json::to_vec(&record).unwrap_or_default();
        line.push(b'\n');
        match batches.last_mut() {
            Some(batch) if batch.len() + line.len() <= MAX_BATCH_BYTES => batch.extend(line),
            _ => batches.push(line),
        }
    }
    batches
}

async fn merge_batches(
    settings: SharedSettings,
    mut batches: mpsc::Receiver<ReceivedSettingsBatch>,
) {
    while let Some(ReceivedSettingsBatch { from, lines }) = batches.recv().await {
        let records: Result<Vec<SettingRecord>, _> = serde_json::Deserializer::from_slice(&lines)
            .into_iter()
            .collect();
        let member = from.name();
        match records {
            Ok(records) => {
                if let Ok(changes @ 1..) = settings.merge(records).await {
                    tracing::info!(
                        plugin = PLUGIN,
                        member,
                        changes,
                        "received rules and pauses"
                    );
                }
            }
            Err(error) => tracing::debug!(plugin = PLUGIN, member, %error, "invalid settings"),
        }
    }
}

fn spawn(task: impl Future<Output = ()> + Send + 'static) -> AbortOnDropHandle<()> {
    AbortOnDropHandle::new(tokio::runtime::Handle::current().spawn(task))
}
