//! What a server block has around its local names and its upstreams. Each directive that
//! guards, answers or changes answers has a module of its own here.

pub(crate) mod acl;
mod any;
mod bufsize;
mod chaos;
mod dns64;
mod erratic;
mod header;
mod k8s_gateway;
mod loadbalance;
mod local;
mod minimal;
mod nsid;
mod pool;
mod rewrite;
mod template;
mod transfer;
mod tsig;
mod view;
mod whoami;
mod zones;

use std::sync::Arc;
use std::time::Duration;

use portolan_config::ServerBlock;
use portolan_pool::SharedPool;
use portolan_server::{Families, Finisher, Guard, Notified, Stage, Transfers, Tsig, View};
use portolan_tsig::Keys;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::zones_at_work::ZonesAtWork;

pub(crate) use self::transfer::TransferParts;
pub(crate) use self::tsig::keys;
pub(crate) use self::zones::{LocalNames, ZoneOrigins, check as check_zones};

/// The guards, stages and finishers of a block, each in the order in which they have
/// their turn.
pub(crate) struct Pipeline {
    /// Which queries are for the block.
    pub(crate) view: View,
    /// What sees a question first.
    guards: Vec<For<dyn Guard>>,
    /// What answers before the local names.
    pub(crate) first: Vec<Arc<dyn Stage>>,
    /// What answers behind `hosts`.
    pub(crate) zones: Vec<Arc<dyn Stage>>,
    /// Its zones, for people.
    pub(crate) shown_zones: ZonesAtWork,
    /// What answers behind the upstreams.
    pub(crate) last: Vec<Arc<dyn Stage>>,
    /// What sees the response last.
    finishers: Vec<For<dyn Finisher>>,
    /// How long a client waits at most.
    pub(crate) patience: Option<Duration>,
    /// What verifies messages.
    pub(crate) tsig: Option<Arc<Tsig>>,
    /// What hands zones over.
    pub(crate) transfers: Option<Arc<Transfers>>,
    /// What hears that a zone has changed elsewhere.
    pub(crate) notified: Option<Arc<dyn Notified>>,
}

/// What blocks have in common that serve zones.
pub(crate) struct Surroundings<'a> {
    /// What zones come from.
    pub(crate) zones: &'a ZoneOrigins,
    /// What transfers share.
    pub(crate) transfers: &'a TransferParts,
    /// The keys of all blocks.
    pub(crate) keys: Arc<Keys>,
    /// The pools of the block, with the addresses of their host names.
    pub(crate) pools: Vec<SharedPool>,
    /// Says that the configuration is served.
    pub(crate) begun: &'a CancellationToken,
}

/// Makes a guard or a finisher for a listener, given its name.
type For<T> = Box<dyn Fn(&str) -> Arc<T>>;

// === impl Pipeline ===

impl Pipeline {
    /// What the directives of a block ask for, whose zones have its `local`
    /// names. What they follow is followed until `stop`.
    pub(crate) async fn new(
        block: &ServerBlock,
        families: &Families,
        around: &Surroundings<'_>,
        local: LocalNames<'_>,
        tasks: &TaskTracker,
        stop: &CancellationToken,
    ) -> anyhow::Result<Self> {
        let pools = pool::finisher(block, &around.pools);
        let gateways = k8s_gateway::Gateways::new(block, &local, around.zones.table());
        let zones = around
            .zones
            .serve(block, local, pools.clone(), &around.keys, tasks, stop)
            .await?;
        let transfers = zones.as_ref().and_then(|zones| {
            let period = (around.begun, stop);
            let parts = around.transfers;
            parts.transfers(block, zones, &around.keys, tasks, period)
        });
        let guards = [
            bufsize::guard(block).map(for_any),
            header::guard(block).map(for_any),
            rewrite::guard(block).map(for_any),
            acl::guard(block, families).map(|guard| Box::new(guard) as _),
        ];
        let first = [
            local::stages(block),
            any::stages(block),
            chaos::stages(block),
            template::stages(block),
        ];
        let last = [erratic::stages(block), whoami::stages(block)];
        let finishers = [
            minimal::finisher(block).map(for_any),
            header::finisher(block).map(for_any),
            loadbalance::finisher(block, tasks, stop)?.map(for_any),
            pools.map(for_any),
            dns64::finisher(block, families).map(|finisher| Box::new(finisher) as _),
            nsid::finisher(block).map(for_any),
        ];
        Ok(Self {
            view: view::view(block),
            guards: guards.into_iter().flatten().collect(),
            first: first.concat(),
            notified: zones.as_ref().and_then(|zones| zones.notified.clone()),
            shown_zones: zones
                .as_ref()
                .map(|zones| zones.shown.clone())
                .unwrap_or_default(),
            zones: gateways.around(zones.map(|zones| zones.stage)),
            last: last.concat(),
            finishers: finishers.into_iter().flatten().collect(),
            tsig: tsig::tsig(block, &around.keys),
            transfers,
            patience: block.cancel.as_ref().map(|cancel| cancel.value),
        })
    }

    /// The guards for a listener, given its name.
    pub(crate) fn guards(&self, listener: &str) -> Vec<Arc<dyn Guard>> {
        self.guards.iter().map(|guard| guard(listener)).collect()
    }

    /// The finishers for a listener, given its name.
    pub(crate) fn finishers(&self, listener: &str) -> Vec<Arc<dyn Finisher>> {
        let finishers = self.finishers.iter();
        finishers.map(|finisher| finisher(listener)).collect()
    }
}

/// A guard or a finisher that is the same for each listener.
fn for_any<T: ?Sized + 'static>(one: Arc<T>) -> For<T> {
    Box::new(move |_| Arc::clone(&one))
}
