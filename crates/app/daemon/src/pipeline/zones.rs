//! Passes the zone directives of a server block to `portolan_authority`.

use std::sync::Arc;

use portolan_authority::BlockZones;
pub(crate) use portolan_authority::LocalNames;
use portolan_authority::ZoneDirectives;
use portolan_authority::secondary::SecondaryShared;
pub(super) use portolan_authority::zone::rebase;
use portolan_config::ServerBlock;
use portolan_config::SourcePosition;
use portolan_files::zones::ZoneFileFinding;
use portolan_proto::Name;
use portolan_server::ListenAddr;
use portolan_server::ResponseFilter;
use portolan_table::RecordTable;
use portolan_table::writer::BuilderHandle;
use portolan_tsig::TsigKeyring;
use prometheus::Registry;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::addresses;
use crate::version::BUILD_TIME;

pub(crate) struct ZoneServices(portolan_authority::ZoneServices);

impl std::ops::Deref for ZoneServices {
    type Target = portolan_authority::ZoneServices;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl ZoneServices {
    pub(crate) fn new(
        table: Arc<RecordTable>,
        builder: BuilderHandle,
        shared: SecondaryShared,
        metrics: &Registry,
        tasks: &TaskTracker,
        stop: &CancellationToken,
    ) -> anyhow::Result<Self> {
        portolan_authority::ZoneServices::new(
            table, builder, shared, BUILD_TIME, metrics, tasks, stop,
        )
        .map(Self)
    }

    pub(super) async fn serve(
        &self,
        block: &ServerBlock,
        local: LocalNames<'_>,
        pools: Option<Arc<dyn ResponseFilter>>,
        keys: &TsigKeyring,
        tasks: &TaskTracker,
        stop: &CancellationToken,
    ) -> anyhow::Result<Option<BlockZones>> {
        self.0
            .serve(directives(block), local, pools, keys, tasks, stop)
            .await
    }
}

/// Borrows the directives that determine a block's zones.
pub(super) fn directives(block: &ServerBlock) -> ZoneDirectives<'_> {
    ZoneDirectives {
        file: &block.file,
        auto: &block.auto,
        zone: &block.zone,
        secondary: &block.secondary,
        k8s_gateway: block.answering_gateways().collect(),
        transfer: &block.transfer,
        dnssec: block.dnssec.as_ref(),
        has_dynamic_names: block.docker_cluster.is_some()
            || !block.pool.is_empty()
            || block.answering_gateways().next().is_some(),
        keys: &block.keys,
        view: block.view_name(),
        endpoint_id: format!("{:?} {:?}", block.keys, block.bind),
        server_label: Box::new(|| server_label(block)),
    }
}

/// Returns the label of the block's first listener.
fn server_label(block: &ServerBlock) -> anyhow::Result<String> {
    let first = block.keys.first();
    let (scheme, port) = first
        .map(|key| (key.value.scheme, key.value.port))
        .unwrap_or_default();
    let listeners = addresses::listeners(&block.bind, scheme, port)?;
    let label = listeners.keys().next().map(ListenAddr::label);
    Ok(label.unwrap_or_default())
}

pub(super) fn aliases(block: &ServerBlock) -> Vec<(Name, Name)> {
    portolan_authority::zone::aliases(&block.zone)
}

pub(crate) fn check(block: &ServerBlock) -> Vec<(ZoneFileFinding, &SourcePosition)> {
    portolan_authority::file::check(&block.file, &block.auto)
}
