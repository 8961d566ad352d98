//! Keeps the zones of a block up to date as their sources, keys and cluster peers change.

use std::fmt;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use portolan_cluster::ZoneVersion;
use portolan_proto::Name;
use portolan_runtime::{Backoff, Tasks, run_blocking};
use portolan_server::{OtherZoneSources, SharedSerials, ZoneFeedObserver};
use portolan_table::writer::{TableBuilderHandle, TableObserver};
use portolan_zone::OtherRrsets;
use tokio::runtime::Handle;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::TaskTrackerToken;

use super::shared::UnnumberedVersion;
use super::{ZoneAssembler, ZoneUpdateResult};
use crate::clock::{ClockReading, now};
use crate::coverage::ZoneApexSet;
use crate::dnssec::signing::SignerFactory;
use crate::transfer::secondaries::query_serials;

/// A driver that reassembles a server block's zones whenever one of their inputs changes.
struct ZoneUpdater {
    /// The zone assembler. Updates are serialized, so that the last one has seen all changes.
    assembler: Mutex<ZoneAssembler>,
    /// The time at which the next zone version is due, or `None` if none is pending.
    due: watch::Sender<Option<Instant>>,
    tasks: Tasks,
    /// The runtime of the tasks. Feeds may call from threads that have none.
    runtime: Handle,
}

/// Serves the assembler's zones, and keeps them updated until `tasks` is cancelled. Returns the
/// view of the zones' sources that `dynupdate` needs.
pub(crate) async fn serve(
    mut assembler: ZoneAssembler,
    secondaries: Vec<(Arc<ZoneApexSet>, SocketAddr)>,
    builder: &TableBuilderHandle,
    tasks: &Tasks,
) -> Arc<dyn OtherZoneSources> {
    if !secondaries.is_empty() {
        assembler.begin_secondary_wait();
    }
    let changes = assembler.changes();
    let versions = assembler.versions().cloned();
    let key_changes = assembler.signers().map(SignerFactory::changes);
    let feeds: Vec<_> = assembler.names.feeds.feeds().cloned().collect();
    let shared: Vec<_> = assembler
        .shared
        .values()
        .map(|shared| (Arc::clone(&shared.store), shared.latest.subscribe()))
        .collect();

    let (due, mut is_due) = watch::channel(None);
    let updater = Arc::new(ZoneUpdater {
        assembler: Mutex::new(assembler),
        due,
        tasks: tasks.clone(),
        runtime: Handle::current(),
    });
    let weak: Weak<ZoneUpdater> = Arc::downgrade(&updater);
    for feed in feeds {
        feed.add_observer(Weak::<ZoneUpdater>::clone(&weak));
    }
    let other_sources = Arc::clone(&updater);
    builder.add_observer(weak).await;

    for changes in changes {
        updater.update_on_change(changes);
    }
    if let Some(changes) = key_changes {
        updater.update_on_change(changes);
    }
    if let Some(versions) = versions {
        let mut announcements = versions.subscribe();
        let updater = Arc::clone(&updater);
        tasks.spawn(async move {
            loop {
                match announcements.recv().await {
                    Ok((member, version)) => updater.on_member_version(&member, &version),
                    // Members announce their versions repeatedly, so missed ones arrive again.
                    Err(RecvError::Lagged(_)) => {}
                    Err(RecvError::Closed) => return,
                }
            }
        });
    }
    for (store, latest) in shared {
        tasks.spawn(Arc::clone(&updater).number_versions(store, latest));
    }

    updater.on_table_change();
    updater.query_secondaries(secondaries);
    tasks.spawn(Arc::clone(&updater).catch_up());
    tasks.spawn(async move {
        loop {
            let due = *is_due.borrow_and_update();
            match due {
                Some(due) => {
                    tokio::time::sleep_until(due).await;
                    updater.on_table_change();
                }
                // This cannot fail, because the task also owns the sender.
                None => drop(is_due.changed().await),
            }
        }
    });
    other_sources
}

impl ZoneUpdater {
    /// Locks the assembler. Another thread may hold it for as long as a large zone takes.
    fn assembler(&self) -> MutexGuard<'_, ZoneAssembler> {
        self.assembler
            .try_lock()
            .unwrap_or_else(|| run_blocking(|| self.assembler.lock()))
    }

    /// Spawns a task that updates the zones whenever `changes` signals.
    fn update_on_change<T: Send + Sync + 'static>(
        self: &Arc<Self>,
        mut changes: watch::Receiver<T>,
    ) {
        let updater = Arc::clone(self);
        self.tasks.spawn(async move {
            while changes.changed().await.is_ok() {
                updater.on_table_change();
            }
        });
    }

    /// Starts to query the secondary servers for the SOA serials of their zones.
    fn query_secondaries(self: &Arc<Self>, secondaries: Vec<(Arc<ZoneApexSet>, SocketAddr)>) {
        if secondaries.is_empty() {
            return;
        }
        let first_round = TaskTracker::new();
        for (within, server) in secondaries {
            let query = Arc::clone(self).query_secondary(within, server, first_round.token());
            self.tasks.spawn(query);
        }
        first_round.close();
        let updater = Arc::clone(self);
        self.tasks.spawn(async move {
            // A later answer leads to another version.
            drop(tokio::time::timeout(FIRST_QUERY_WAIT, first_round.wait()).await);
            updater.assembler().end_secondary_wait();
            updater.on_table_change();
        });
    }

    /// Queries a secondary for its SOA serials until it has answered once for each zone, including
    /// zones that appear later.
    async fn query_secondary(
        self: Arc<Self>,
        within: Arc<ZoneApexSet>,
        server: SocketAddr,
        first_round: TaskTrackerToken,
    ) {
        let mut published = self.assembler().published();
        let mut first_round = Some(first_round);
        let mut backoff = Backoff::new(INITIAL_RETRY_DELAY, MAX_RETRY_DELAY);
        loop {
            let zones = self.assembler().unanswered(&within, server);
            let answered = |apex, serial| {
                let matters = self.assembler().secondary_answered(server, &apex, serial);
                if matters {
                    self.on_table_change();
                }
            };
            let is_complete = query_serials(server, zones, answered).await;
            drop(first_round.take());
            if !is_complete {
                tokio::time::sleep(backoff.next(0.0)).await;
            } else if published.changed().await.is_err() {
                return;
            }
        }
    }

    /// Asks a shared store for the serial of each version of a zone. It asks again for the latest
    /// one at intervals, because another host may have numbered older records above it.
    async fn number_versions(
        self: Arc<Self>,
        store: Arc<dyn SharedSerials>,
        mut latest: watch::Receiver<Option<Arc<UnnumberedVersion>>>,
    ) {
        loop {
            let version = latest.borrow_and_update().clone();
            let mut pause = SERIAL_CHECK_INTERVAL;
            if let Some(version) = version {
                let request = self.assembler().shared_request(&version);
                let serial = store.serial_for(request).await;
                self.assembler().finish_shared_version(&version, serial);
                self.on_table_change();
                if serial.is_none() {
                    pause = INITIAL_RETRY_DELAY;
                }
            }
            // The assembler owns the sender, so the channel cannot close.
            drop(tokio::time::timeout(pause, latest.changed()).await);
        }
    }

    /// Gives unchanged zones a new clock-based serial at growing intervals. A secondary that cannot
    /// be queried may have a serial ahead of the clock, and would otherwise stay stale until the
    /// zone changes after the clock has passed that serial.
    async fn catch_up(self: Arc<Self>) {
        let started = self.assembler().started();
        let configured = now();
        let times = (0..CATCH_UP_ROUNDS)
            .map(|round| started + Duration::from_mins(1 << round))
            .filter(|time| *time > configured);
        for time in times {
            tokio::time::sleep_until(time).await;
            self.assembler().catch_up();
            self.on_table_change();
        }
    }

    /// Handles a zone version announced by another cluster member.
    fn on_member_version(&self, member: &Arc<str>, version: &ZoneVersion) {
        let mut assembler = self.assembler();
        assembler.on_member_version(member, version, now());
        drop(assembler);
        self.on_table_change();
    }
}

impl TableObserver for ZoneUpdater {
    fn on_table_change(&self) {
        let mut assembler = self.assembler();
        let ZoneUpdateResult { due, replaced } =
            run_blocking(|| assembler.update(ClockReading::now()));
        self.due.send_replace(due);
        drop(assembler);
        if !replaced.is_empty() {
            // Freeing a large zone is slow, so do it here and not in the last query that uses it.
            let free = async move {
                tokio::time::sleep(FREE_DELAY).await;
                drop(replaced);
            };

            let _runtime = self.runtime.enter();
            self.tasks.spawn(free);
        }
    }
}

impl ZoneFeedObserver for ZoneUpdater {
    fn on_feed_change(&self) {
        self.on_table_change();
    }
}

impl OtherZoneSources for ZoneUpdater {
    fn rrsets(&self, apex: &Name, name: &Name) -> Option<OtherRrsets> {
        self.assembler().other_rrsets(apex, name)
    }

    fn leading_serial(&self, apex: &Name) -> Option<u32> {
        self.assembler().leading_serial(apex, ClockReading::now())
    }

    fn pass_serial(&self, apex: &Name, serial: u32) {
        self.assembler()
            .pass_serial(apex, serial, ClockReading::now());
        self.on_table_change();
    }
}

impl fmt::Debug for ZoneUpdater {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ZoneUpdater").finish_non_exhaustive()
    }
}

/// The maximum time to wait for the secondaries' SOA serials before the first version of a zone is
/// published.
const FIRST_QUERY_WAIT: Duration = Duration::from_secs(1);

/// The initial delay before a secondary is queried again. It doubles up to [`MAX_RETRY_DELAY`].
const INITIAL_RETRY_DELAY: Duration = Duration::from_secs(1);

const MAX_RETRY_DELAY: Duration = Duration::from_mins(1);

/// The number of times that unchanged zones get a new serial from the clock: a minute after the
/// start, and then whenever the uptime has doubled. The last time is after 11 days.
const CATCH_UP_ROUNDS: u32 = 15;

/// The interval at which the serial of an unchanged zone is compared with its shared store.
const SERIAL_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The delay before replaced zones are freed, by which time no query uses them.
const FREE_DELAY: Duration = Duration::from_secs(1);
