//! The `secondary` directive: zones of other servers, copied.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use portolan_config as config;
use portolan_config::ServerBlock;
use portolan_proto::Name;
use portolan_server::Notified;
use portolan_transfer::{Copies, CopyParts, Primary, Store};
use portolan_tsig::Keys;
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

use super::{Given, Numbering};
use crate::readiness::Holder;
use crate::translate;

/// The copies that are kept. A reload keeps those of a directive that did not change, and a
/// changed directive starts with the zones of its predecessor.
pub(super) struct ZoneCopies {
    /// What they share.
    parts: CopyParts,
    /// Those that some block has, and perhaps some that none has any more.
    running: Mutex<Vec<Weak<Running>>>,
    /// The tasks that keep them.
    tasks: TaskTracker,
    /// Ends them all.
    stop: CancellationToken,
}

/// The copies of one directive.
struct Running {
    /// What they were made from.
    identity: Identity,
    /// The copies.
    copies: Arc<Copies>,
    /// The keys and views of the server blocks that have used them.
    blocks: Mutex<BTreeSet<String>>,
    /// Whether readiness waits for them, or has done so.
    is_counted: AtomicBool,
    /// Ends the tasks that keep them.
    stop: CancellationToken,
    /// Does so with the last block that has them.
    _guard: DropGuard,
}

/// What copies are made from; the same again has the same copies.
#[derive(Clone, PartialEq)]
struct Identity {
    /// The zones.
    zones: Vec<Name>,
    /// Where they come from.
    primaries: Vec<Primary>,
    /// Where the last ones are kept.
    store: Option<Store>,
}

/// Tells the copies of a block that a zone has changed.
#[derive(Debug)]
struct Listeners(Vec<Arc<Copies>>);

// === impl ZoneCopies ===

impl ZoneCopies {
    /// Keeps none yet.
    pub(super) fn new(parts: CopyParts, tasks: &TaskTracker, stop: &CancellationToken) -> Self {
        Self {
            parts,
            running: Mutex::default(),
            tasks: tasks.clone(),
            stop: stop.clone(),
        }
    }

    /// The copies of a block's directives, and what hears that one has changed.
    pub(super) fn of(
        &self,
        block: &ServerBlock,
        block_id: &str,
        keys: &Keys,
    ) -> (Vec<Given>, Option<Arc<dyn Notified>>) {
        let (mut given, mut listeners) = (Vec::new(), Vec::new());
        for directive in &block.secondary {
            let running = self.keep(identity(directive, keys), block_id);
            running.blocks().insert(block_id.to_owned());
            let fallthrough = translate::fallthrough(directive.fallthrough.as_ref());
            let zones = directive.zones.iter().cloned();
            listeners.push(Arc::clone(&running.copies));
            given.push(Given {
                plugin: "secondary",
                zones: running.copies.zones(),
                numbering: Numbering::Copied,
                fallthrough: zones.map(|zone| (zone, fallthrough.clone())).collect(),
                _origin: running,
            });
        }
        let notified = (!listeners.is_empty()).then(|| Arc::new(Listeners(listeners)) as Arc<_>);
        (given, notified)
    }

    /// Makes readiness wait for the first copies of new directives.
    pub(super) fn count_for_readiness(&self, readiness: &Holder) {
        let all = self.running.lock().unwrap_or_else(PoisonError::into_inner);
        for running in all.iter().filter_map(Weak::upgrade) {
            if !running.is_counted.swap(true, Ordering::Relaxed) {
                let settled = running.copies.settled();
                // Whether a primary is in reach later is not a matter of being ready.
                let always = watch::channel(true).1;
                readiness.hold("secondary", &settled, always, running.stop.clone());
            }
        }
    }

    /// The copies of a directive: those that are kept already, or new ones.
    fn keep(&self, identity: Identity, block_id: &str) -> Arc<Running> {
        let mut all = self.running.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|running| running.strong_count() > 0);
        let mut running = all.iter().filter_map(Weak::upgrade);
        if let Some(known) = running.find(|running| running.identity == identity) {
            return known;
        }
        let Identity {
            zones,
            primaries,
            store,
        } = identity.clone();
        // Another block or view may have a different zone of the same name.
        let previous = |apex: &Name| {
            let mut newest_first = all.iter().rev().filter_map(Weak::upgrade);
            newest_first.find_map(|it| {
                let snapshot = it.copies.snapshot(apex)?;
                let is_same_zone =
                    it.blocks().contains(block_id) || snapshot.is_from(&identity.primaries);
                is_same_zone.then_some(snapshot)
            })
        };
        let parts = self.parts.clone();
        let copies = Arc::new(Copies::new(zones, primaries, store, parts, previous));
        let stop = self.stop.child_token();
        for index in 0..copies.count() {
            let keep = Arc::clone(&copies).keep(index);
            self.tasks
                .spawn(stop.clone().run_until_cancelled_owned(keep));
        }
        let running = Arc::new(Running {
            identity,
            copies,
            blocks: Mutex::default(),
            is_counted: AtomicBool::new(false),
            _guard: stop.clone().drop_guard(),
            stop,
        });
        all.push(Arc::downgrade(&running));
        running
    }
}

// === impl Running ===

impl Running {
    fn blocks(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.blocks.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What the copies of a directive are made from.
fn identity(directive: &config::SecondaryZones, keys: &Keys) -> Identity {
    let primary = |primary: &config::Primary| Primary {
        server: primary.server,
        key: primary.key.as_ref().and_then(|key| keys.get(key).cloned()),
    };
    Identity {
        zones: directive.zones.clone(),
        primaries: directive.primaries.iter().map(primary).collect(),
        store: directive.store.clone().map(Store::new),
    }
}

// === impl Listeners ===

impl Notified for Listeners {
    fn notified(&self, apex: &Name, from: IpAddr) -> bool {
        // All of them hear it.
        let heard = self.0.iter().map(|copies| copies.notified(apex, from));
        heard.fold(false, |any, heard| any | heard)
    }
}
