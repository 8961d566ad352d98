//! The `local` directive: names of this very host.

use std::sync::Arc;

use portolan_config::ServerBlock;
use portolan_server::{LocalhostStage, Stage};

/// The stage of a block that has the directive.
pub(super) fn stages(block: &ServerBlock) -> Vec<Arc<dyn Stage>> {
    let local = block.local.iter();
    let local = local.map(|local| Arc::new(LocalhostStage::new(local.localhost_prefix)) as _);
    local.collect()
}
