//! Builds the query filters, stages and response filters that a server block runs around its local
//! names and upstreams. Each such directive has its own submodule.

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
use portolan_server::Families;
use portolan_server::NotifyHandler;
use portolan_server::QueryFilter;
use portolan_server::ResponseFilter;
use portolan_server::Stage;
use portolan_server::TransferHandler;
use portolan_server::TsigPolicy;
use portolan_server::ViewConditions;
use portolan_tsig::TsigKeyring;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

pub(crate) use self::transfer::TransferServices;
pub(crate) use self::tsig::keys;
pub(crate) use self::zones::LocalNames;
pub(crate) use self::zones::ZoneServices;
pub(crate) use self::zones::check as check_zones;
use crate::active_zones::ActiveZones;

/// The query filters, stages and response filters of a server block, each in execution order.
pub(crate) struct BlockPipeline {
    /// The condition that selects the queries for this block.
    pub(crate) view: ViewConditions,
    /// The filters that run before any stage.
    query_filters: Vec<FilterFactory<dyn QueryFilter>>,
    /// The stages that run before the local names.
    pub(crate) first: Vec<Arc<dyn Stage>>,
    /// The zone stages, which run after `hosts`.
    pub(crate) zones: Vec<Arc<dyn Stage>>,
    /// The block's zones, for the console.
    pub(crate) active_zones: ActiveZones,
    /// The stages that run after the upstreams.
    pub(crate) last: Vec<Arc<dyn Stage>>,
    /// The filters that modify the response before it is sent.
    response_filters: Vec<FilterFactory<dyn ResponseFilter>>,
    /// The maximum time that a client waits for a response, from the `cancel` directive.
    pub(crate) query_timeout: Option<Duration>,
    /// The TSIG verifier.
    pub(crate) tsig: Option<Arc<TsigPolicy>>,
    /// The handler of outgoing zone transfers.
    pub(crate) transfers: Option<Arc<TransferHandler>>,
    /// The handler of incoming NOTIFY messages.
    pub(crate) notified: Option<Arc<dyn NotifyHandler>>,
}

/// The services and state that a block needs to serve zones.
pub(crate) struct ZoneContext<'a> {
    /// The services that load zones.
    pub(crate) zones: &'a ZoneServices,
    /// The state shared by all zone transfers.
    pub(crate) transfers: &'a TransferServices,
    /// The TSIG keys of all blocks.
    pub(crate) keys: Arc<TsigKeyring>,
    /// The pools of the block, with the addresses of their host names.
    pub(crate) pools: Vec<SharedPool>,
    /// Cancelled when the configuration starts serving.
    pub(crate) activated: &'a CancellationToken,
}

/// A factory that creates a query or response filter for a listener, given the listener's label.
type FilterFactory<T> = Box<dyn Fn(&str) -> Arc<T>>;

impl BlockPipeline {
    /// Builds the pipeline from a block's directives, merging the `local` names into its zones.
    /// Background tasks run until `stop` is cancelled.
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

    /// Creates the query filters for the listener with the given label.
    pub(crate) fn query_filters(&self, listener: &str) -> Vec<Arc<dyn QueryFilter>> {
        self.query_filters
            .iter()
            .map(|filter| filter(listener))
            .collect()
    }

    /// Creates the response filters for the listener with the given label.
    pub(crate) fn response_filters(&self, listener: &str) -> Vec<Arc<dyn ResponseFilter>> {
        let finishers = self.response_filters.iter();
        finishers.map(|filter| filter(listener)).collect()
    }
}

/// Returns a factory that gives every listener the same filter.
fn shared_filter<T: ?Sized + 'static>(filter: Arc<T>) -> FilterFactory<T> {
    Box::new(move |_| Arc::clone(&filter))
}
