//! Wires the stage of `k8s_gateway` into a block.

use std::sync::Arc;

use portolan_config::ServerBlock;
use portolan_table::RecordTable;

use super::zones::LocalNames;

pub(super) struct GatewayStage;

impl GatewayStage {
    pub(super) fn new(
        _: &ServerBlock,
        local: &LocalNames<'_>,
        table: Arc<RecordTable>,
    ) -> portolan_kubernetes::GatewayStage {
        let layers = local.layers.iter().map(|it| it.layer).collect();
        portolan_kubernetes::GatewayStage::new(
            local.gateways.clone(),
            local.startup.clone(),
            table,
            layers,
        )
    }
}
