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
use portolan_server::{
    Families, NotifyHandler, QueryFilter, ResponseFilter, Stage, TransferHandler, TsigPolicy,
    ViewConditions,
};
use portolan_tsig::TsigKeyring;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::active_zones::ActiveZones;

pub(crate) use self::transfer::TransferServices;
pub(crate) use self::tsig::keys;
pub(crate) use self::zones::{LocalNames, ZoneServices, check as check_zones};

/// The guards, stages and finishers of a block, each in the order in which they have
/// their turn.
pub(crate) struct BlockPipeline {
    /// Which queries are for the block.
    pub(crate) view: ViewConditions,
    /// What sees a question first.
    query_filters: Vec<FilterFactory<dyn QueryFilter>>,
    /// What answers before the local names.
    pub(crate) first: Vec<Arc<dyn Stage>>,
    /// What answers behind `hosts`.
    pub(crate) zones: Vec<Arc<dyn Stage>>,
    /// Its zones, for people.
    pub(crate) active_zones: ActiveZones,
    /// What answers behind the upstreams.
    pub(crate) last: Vec<Arc<dyn Stage>>,
    /// What sees the response last.
    response_filters: Vec<FilterFactory<dyn ResponseFilter>>,
    /// How long a client waits at most.
    pub(crate) query_timeout: Option<Duration>,
    /// What verifies messages.
    pub(crate) tsig: Option<Arc<TsigPolicy>>,
    /// What hands zones over.
    pub(crate) transfers: Option<Arc<TransferHandler>>,
    /// What hears that a zone has changed elsewhere.
    pub(crate) notified: Option<Arc<dyn NotifyHandler>>,
}

/// What blocks have in common that serve zones.
pub(crate) struct ZoneContext<'a> {
    /// What zones come from.
    pub(crate) zones: &'a ZoneServices,
    /// What transfers share.
    pub(crate) transfers: &'a TransferServices,
    /// The keys of all blocks.
    pub(crate) keys: Arc<TsigKeyring>,
    /// The pools of the block, with the addresses of their host names.
    pub(crate) pools: Vec<SharedPool>,
    /// Says that the configuration is served.
    pub(crate) activated: &'a CancellationToken,
}

/// Makes a guard or a finisher for a listener, given its name.
type FilterFactory<T> = Box<dyn Fn(&str) -> Arc<T>>;

// === impl Pipeline ===

impl BlockPipeline {
    /// What the directives of a block ask for, whose zones have its `local`
    /// names. What they follow is followed until `stop`.
    pub(crate) async fn new(
        block: &ServerBlock,
        families: &Families,
        context: &ZoneContext<'_>,
        local: LocalNames<'_>,
        tasks: &TaskTracker,
        stop: &CancellationToken,
    ) -> anyhow::Result<Self> {
        let pools = pool::response_filter(block, &context.pools);
        let gateways = k8s_gateway::GatewayStage::new(block, &local, context.zones.table());
        let zones = context
            .zones
            .serve(block, local, pools.clone(), &context.keys, tasks, stop)
            .await?;
        let transfers = zones.as_ref().and_then(|zones| {
            let period = (context.activated, stop);
            let parts = context.transfers;
            parts.transfers(block, zones, &context.keys, tasks, period)
        });
        let query_filters = [
            bufsize::query_filter(block).map(shared_filter),
            header::query_filter(block).map(shared_filter),
            rewrite::query_filter(block).map(shared_filter),
            acl::query_filter(block, families).map(|filter| Box::new(filter) as _),
        ];
        let first = [
            local::stages(block),
            any::stages(block),
            chaos::stages(block),
            template::stages(block),
        ];
        let last = [erratic::stages(block), whoami::stages(block)];
        let response_filters = [
            minimal::response_filter(block).map(shared_filter),
            header::response_filter(block).map(shared_filter),
            loadbalance::response_filter(block, tasks, stop)?.map(shared_filter),
            pools.map(shared_filter),
            dns64::response_filter(block, families).map(|filter| Box::new(filter) as _),
            nsid::response_filter(block).map(shared_filter),
        ];
        Ok(Self {
            view: view::view(block),
            query_filters: query_filters.into_iter().flatten().collect(),
            first: first.concat(),
            notified: zones.as_ref().and_then(|zones| zones.notified.clone()),
            active_zones: zones
                .as_ref()
                .map(|zones| zones.active.clone())
                .unwrap_or_default(),
            zones: gateways.wrap(zones.map(|zones| zones.stage)),
            last: last.concat(),
            response_filters: response_filters.into_iter().flatten().collect(),
            tsig: tsig::tsig(block, &context.keys),
            transfers,
            query_timeout: block.cancel.as_ref().map(|cancel| cancel.value),
        })
    }

    /// The guards for a listener, given its name.
    pub(crate) fn query_filters(&self, listener: &str) -> Vec<Arc<dyn QueryFilter>> {
        self.query_filters
            .iter()
            .map(|filter| filter(listener))
            .collect()
    }

    /// The finishers for a listener, given its name.
    pub(crate) fn response_filters(&self, listener: &str) -> Vec<Arc<dyn ResponseFilter>> {
        let finishers = self.response_filters.iter();
        finishers.map(|filter| filter(listener)).collect()
    }
}

/// A guard or a finisher that is the same for each listener.
fn shared_filter<T: ?Sized + 'static>(filter: Arc<T>) -> FilterFactory<T> {
    Box::new(move |_| Arc::clone(&filter))
}
