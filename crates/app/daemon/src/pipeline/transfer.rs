use std::sync::Arc;

use portolan_authority::BlockZones;
use portolan_authority::secondary::SecondaryShared;
use portolan_authority::transfer;
use portolan_config::ServerBlock;
use portolan_server::TransferHandler;
use portolan_tsig::TsigKeyring;
use prometheus::Registry;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

pub(crate) struct TransferServices(transfer::TransferServices);

impl TransferServices {
    pub(crate) fn new(registry: &Registry) -> anyhow::Result<Self> {
        transfer::TransferServices::new(registry).map(Self)
    }

    pub(crate) fn secondary_shared(&self) -> SecondaryShared {
        self.0.secondary_shared()
    }

    pub(super) fn transfers(
        &self,
        block: &ServerBlock,
        zones: &BlockZones,
        keys: &TsigKeyring,
        tasks: &TaskTracker,
        period: (&CancellationToken, &CancellationToken),
    ) -> Option<Arc<TransferHandler>> {
        self.0
            .handler(&block.transfer, &zones.transferred, keys, tasks, period)
    }
}
