//! Keeps the zones of a block up to date, whoever changes them.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, UNIX_EPOCH};

use portolan_cluster::ZoneVersion;
use portolan_proto::Name;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::asked;
use super::assembly::{Assembly, Now, Updated};
use super::signing::Signers;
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
    secondaries: Vec<(Vec<Name>, SocketAddr)>,
    builder: &BuilderHandle,
    tasks: &TaskTracker,
    stop: &CancellationToken,
) {
    let unknown = match secondaries.is_empty() {
        true => Vec::new(),
        false => assembly.begin_asking(),
    };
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
    if !unknown.is_empty() {
        let together = Arc::clone(&together);
        tasks.spawn(stop.clone().run_until_cancelled_owned(async move {
            let copies = asked::serials(&unknown, &secondaries).await;
            together.lock().go_on_above(copies);
            together.follow();
        }));
    }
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

/// The time.
#[expect(clippy::disallowed_methods, reason = "this is a shell")]
fn now() -> Now {
    let since = std::time::SystemTime::now().duration_since(UNIX_EPOCH);
    // RFC 1982: serials are numbers modulo 2^32.
    let seconds = since.map_or(0, |since| since.as_secs() & u64::from(u32::MAX));
    Now {
        instant: Instant::now(),
        seconds: u32::try_from(seconds).unwrap_or_default(),
    }
}

/// How long after zones were replaced the last query is done with them.
const RETIREMENT: Duration = Duration::from_secs(1);
