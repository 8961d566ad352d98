//! The `local` directive: answers queries for `localhost` and related names.

use std::sync::Arc;

use portolan_config::ServerBlock;
use portolan_server::LocalhostStage;
use portolan_server::Stage;

/// Returns the `local` stage if the block contains the directive.
pub(super) fn stages(block: &ServerBlock) -> Vec<Arc<dyn Stage>> {
    let local = block.local.iter();
    let local = local.map(|local| Arc::new(LocalhostStage::new(local.localhost_prefix)) as _);
    local.collect()
}
