//! Keeps the zones of a block up to date, whoever changes them.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use portolan_cluster::ZoneVersion;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::TaskTrackerToken;

use super::asked;
use super::assembly::{Assembly, Updated};
use super::clock::now;
use super::signing::Signers;
use super::zone_set::ZoneSet;
use crate::builder::{BuilderHandle, Follower};

/// The zones of a block at work.
struct Together {
    /// The zones. Only one task at a time puts them together, for the last one has to
    /// have seen all changes.
    assembly: Mutex<Assembly>,
    /// When the next version is due.
    due: watch::Sender<Option<Instant>>,
    /// For zones that are served no more.
    tasks: TaskTracker,
    /// Ends all.
    stop: CancellationToken,
}

/// Serves zones, and each change of theirs until `stop`.
pub(super) async fn serve(
    mut assembly: Assembly,
    secondaries: Vec<(Arc<ZoneSet>, SocketAddr)>,
    builder: &BuilderHandle,
    tasks: &TaskTracker,
    stop: &CancellationToken,
) {
    if !secondaries.is_empty() {
        assembly.begin_asking();
    }
    let (changes, versions) = (assembly.changes(), assembly.versions().cloned());
    let key_changes = assembly.signers().map(Signers::changes);
    let (due, mut is_due) = watch::channel(None);
    let together = Arc::new(Together {
        assembly: Mutex::new(assembly),
        due,
        tasks: tasks.clone(),
        stop: stop.clone(),
    });
    let weak: Weak<Together> = Arc::downgrade(&together);
    builder.add_follower(weak).await;
    for changes in changes {
        together.follow_each(changes);
    }
    if let Some(changes) = key_changes {
        together.follow_each(changes);
    }
    if let Some(versions) = versions {
        let (mut heard, together) = (versions.heard(), Arc::clone(&together));
        tasks.spawn(stop.clone().run_until_cancelled_owned(async move {
            loop {
                match heard.recv().await {
                    Ok((member, version)) => together.hear(&member, &version),
                    // What was missed is told again.
                    Err(RecvError::Lagged(_)) => {}
                    Err(RecvError::Closed) => return,
                }
            }
        }));
    }
    together.follow();
    together.query_secondaries(secondaries);
    let catch_up = Arc::clone(&together).catch_up();
    tasks.spawn(stop.clone().run_until_cancelled_owned(catch_up));
    tasks.spawn(stop.clone().run_until_cancelled_owned(async move {
        loop {
            let due = *is_due.borrow_and_update();
            match due {
                Some(due) => {
                    tokio::time::sleep_until(due).await;
                    together.follow();
                }
                // The sender is here, too.
                None => drop(is_due.changed().await),
            }
        }
    }));
}

// === impl Together ===

impl Together {
    /// Brings the zones up to date after each of some changes.
    fn follow_each<T: Send + Sync + 'static>(self: &Arc<Self>, mut changes: watch::Receiver<T>) {
        let together = Arc::clone(self);
        self.tasks
            .spawn(self.stop.clone().run_until_cancelled_owned(async move {
                while changes.changed().await.is_ok() {
                    together.follow();
                }
            }));
    }

    /// Starts to query the secondaries for their serials.
    fn query_secondaries(self: &Arc<Self>, secondaries: Vec<(Arc<ZoneSet>, SocketAddr)>) {
        if secondaries.is_empty() {
            return;
        }
        let first_round = TaskTracker::new();
        for (within, server) in secondaries {
            let query = Arc::clone(self).query_secondary(within, server, first_round.token());
            self.tasks
                .spawn(self.stop.clone().run_until_cancelled_owned(query));
        }
        first_round.close();
        let together = Arc::clone(self);
        self.tasks
            .spawn(self.stop.clone().run_until_cancelled_owned(async move {
                // A later answer leads to another version.
                drop(tokio::time::timeout(FIRST_QUERY_WAIT, first_round.wait()).await);
                together.lock().end_asking();
                together.follow();
            }));
    }

    /// Queries a secondary until it has answered once for each zone, including those that appear
    /// later.
    async fn query_secondary(
        self: Arc<Self>,
        within: Arc<ZoneSet>,
        server: SocketAddr,
        first_round: TaskTrackerToken,
    ) {
        let mut published = self.lock().published();
        let (mut first_round, mut pause) = (Some(first_round), FIRST_RETRY);
        loop {
            let zones = self.lock().unanswered(&within, server);
            let answered = |apex, serial| {
                let matters = self.lock().secondary_answered(server, &apex, serial);
                if matters {
                    self.follow();
                }
            };
            let is_complete = asked::serials(server, zones, answered).await;
            drop(first_round.take());
            if !is_complete {
                tokio::time::sleep(pause).await;
                pause = (pause * 2).min(LAST_RETRY);
            } else if published.changed().await.is_err() {
                return;
            }
        }
    }

    /// Renumbers unchanged zones at growing intervals. A secondary that cannot be queried may be
    /// ahead of the clock, and would otherwise stay stale until a change after the clock passed it.
    async fn catch_up(self: Arc<Self>) {
        let (started, configured) = (self.lock().started(), now().instant);
        let times = (0..CATCH_UPS).map(|round| started + Duration::from_mins(1 << round));
        for time in times.filter(|time| *time > configured) {
            tokio::time::sleep_until(time).await;
            self.lock().catch_up();
            self.follow();
        }
    }

    /// Another member has a version of a zone.
    fn hear(&self, member: &Arc<str>, version: &ZoneVersion) {
        let mut assembly = self.lock();
        assembly.hear(member, version, now().instant);
        drop(assembly);
        self.follow();
    }

    /// The zones, locked.
    fn lock(&self) -> MutexGuard<'_, Assembly> {
        self.assembly.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Follower for Together {
    fn follow(&self) {
        let mut assembly = self.lock();
        let Updated { due, replaced } = assembly.update(now());
        self.due.send_replace(due);
        drop(assembly);
        if !replaced.is_empty() {
            // To free a large zone takes time, which no query has: it is freed here.
            let free = async move {
                tokio::time::sleep(RETIREMENT).await;
                drop(replaced);
            };
            let free = self.stop.clone().run_until_cancelled_owned(free);
            self.tasks.spawn(free);
        }
    }
}

/// How long the first version waits for the serials of the secondaries.
const FIRST_QUERY_WAIT: Duration = Duration::from_secs(1);

/// The first pause before a secondary is queried again. It doubles up to [`LAST_RETRY`].
const FIRST_RETRY: Duration = Duration::from_secs(1);

const LAST_RETRY: Duration = Duration::from_mins(1);

/// How often serials catch up with the clock: a minute after the start, and then whenever the
/// uptime has doubled. The last time is after 11 days.
const CATCH_UPS: u32 = 15;

/// How long after zones were replaced the last query is done with them.
const RETIREMENT: Duration = Duration::from_secs(1);
