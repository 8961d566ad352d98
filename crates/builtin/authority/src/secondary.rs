//! The `secondary` directive: zones transferred from other servers.

mod problems;
mod schedule;
mod setup;
mod store;
mod zone_set;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use portolan_corefile::position::Located;
use portolan_proto::Name;
use portolan_runtime::readiness::Readiness;
use portolan_runtime::{Tasks, UsagePool};
use portolan_server::{NotifyHandler, ServerBlockId};
use portolan_tsig::TsigKeyring;
use tokio::sync::watch;
use tokio_util::sync::DropGuard;

pub use self::setup::{FORM, PrimaryServerSettings, SecondaryZones, setup};
pub use self::store::ZoneStore;
pub use self::store::separate::separate_stores;
pub(crate) use self::zone_set::{SecondaryZoneSet, SharedSecondaryResources};
use crate::directive_zones::{DirectiveZones, SerialSource};
use crate::primary::PrimaryServer;

/// The running `secondary` directives. A reload keeps the zones of an unchanged directive, and a
/// changed directive starts with the zones of its predecessor.
pub(crate) struct SecondaryTasks {
    /// The limits and metrics that all secondary zones share.
    shared: SharedSecondaryResources,
    running: UsagePool<SecondaryDirectiveKey, RunningSecondary>,
    /// The refresh tasks.
    tasks: Tasks,
}

/// The zones and refresh tasks of one `secondary` directive.
struct RunningSecondary {
    zone_set: Arc<SecondaryZoneSet>,
    /// The server blocks that have used these zones.
    blocks: Mutex<BTreeSet<ServerBlockId>>,
    /// Whether these zones have been registered with the readiness check.
    gates_readiness: AtomicBool,
    /// The refresh tasks.
    tasks: Tasks,
    /// Cancels `tasks` when the last block releases these zones.
    _guard: DropGuard,
}

/// The settings of a `secondary` directive. Directives with equal settings share their zones.
#[derive(Clone, PartialEq)]
struct SecondaryDirectiveKey {
    zones: Vec<Name>,
    primaries: Vec<PrimaryServer>,
    /// The on-disk store for the last transferred versions, if configured.
    store: Option<ZoneStore>,
}

/// Passes NOTIFY messages to all `secondary` directives of a block.
#[derive(Debug)]
struct NotifyDispatcher(Vec<Arc<SecondaryZoneSet>>);

impl SecondaryTasks {
    pub(crate) fn new(shared: SharedSecondaryResources, tasks: &Tasks) -> Self {
        Self {
            shared,
            running: UsagePool::default(),
            tasks: tasks.clone(),
        }
    }

    /// Returns the zones of a block's `secondary` directives, and the handler for their NOTIFY
    /// messages.
    pub(crate) fn for_block(
        &self,
        directives: &[Located<SecondaryZones>],
        block_id: &ServerBlockId,
        keys: &TsigKeyring,
    ) -> (Vec<DirectiveZones>, Option<Arc<dyn NotifyHandler>>) {
        let mut directive_zones = Vec::new();
        let mut zone_sets = Vec::new();
        for directive in directives {
            let running = self.reuse_or_start(identity(directive, keys), block_id);
            running.blocks.lock().insert(block_id.clone());
            zone_sets.push(Arc::clone(&running.zone_set));
            directive_zones.push(DirectiveZones {
                source: directive.describe(),
                zones: running.zone_set.zones(),
                serial_source: SerialSource::Primary,
                _origin: running,
            });
        }
        let notified =
            (!zone_sets.is_empty()).then(|| Arc::new(NotifyDispatcher(zone_sets)) as Arc<_>);
        (directive_zones, notified)
    }

    /// Delays readiness until the zones of new directives have been transferred for the first time.
    pub(crate) fn gate_readiness(&self, readiness: &Readiness) {
        for running in self.running.values() {
            if !running.gates_readiness.swap(true, Ordering::Relaxed) {
                let settled = running.zone_set.settled();
                // Losing contact with a primary later does not affect readiness.
                let always = watch::channel(true).1;
                readiness.hold("secondary", &settled, true, always, &running.tasks);
            }
        }
    }

    /// Returns the running zones with this identity, starting their refresh tasks if there are none
    /// yet.
    fn reuse_or_start(
        &self,
        identity: SecondaryDirectiveKey,
        block_id: &ServerBlockId,
    ) -> Arc<RunningSecondary> {
        if let Some(known) = self.running.get(&identity) {
            return known;
        }
        let SecondaryDirectiveKey {
            zones,
            primaries,
            store,
        } = identity.clone();
        // Another block or view may have a different zone of the same name.
        let oldest_first = self.running.values();
        let previous = |apex: &Name| {
            oldest_first.iter().rev().find_map(|running| {
                let snapshot = running.zone_set.snapshot(apex)?;
                let is_same_zone = running.blocks.lock().contains(block_id)
                    || snapshot.is_from(&identity.primaries);
                is_same_zone.then_some(snapshot)
            })
        };
        let shared = self.shared.clone();
        let zone_set = Arc::new(SecondaryZoneSet::new(
            zones, primaries, store, shared, previous,
        ));
        let tasks = self.tasks.child();
        for index in 0..zone_set.count() {
            let refresh = Arc::clone(&zone_set).run_zone(index);
            tasks.spawn(refresh);
        }
        let running = RunningSecondary {
            zone_set,
            blocks: Mutex::default(),
            gates_readiness: AtomicBool::new(false),
            _guard: tasks.cancel_on_drop(),
            tasks,
        };
        self.running.insert(identity, running)
    }
}

fn identity(directive: &SecondaryZones, keys: &TsigKeyring) -> SecondaryDirectiveKey {
    let primary = |primary: &PrimaryServerSettings| PrimaryServer {
        server: primary.server,
        key: primary.key.as_ref().and_then(|key| keys.get(key).cloned()),
    };
    SecondaryDirectiveKey {
        zones: directive.zones.clone(),
        primaries: directive.primaries.iter().map(primary).collect(),
        store: directive.store.clone().map(ZoneStore::new),
    }
}

impl NotifyHandler for NotifyDispatcher {
    fn on_notify(&self, apex: &Name, from: IpAddr) -> bool {
        // Notify every directive, without short-circuiting.
        let accepted = self.0.iter().map(|zone_set| zone_set.notified(apex, from));
        accepted.fold(false, |any, accepted| any | accepted)
    }
}
