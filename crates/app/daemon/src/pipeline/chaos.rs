//! The `chaos` directive: answers CHAOS queries for the server's version, authors and host name.

use std::sync::Arc;

use portolan_config::ServerBlock;
use portolan_server::ChaosStage;
use portolan_server::Stage;

use crate::version::VERSION;

/// Returns the `chaos` stage if the block contains the directive.
pub(super) fn stages(block: &ServerBlock) -> Vec<Arc<dyn Stage>> {
    let chaos = block.chaos.iter().map(|chaos| {
        let version = chaos.version.clone();
        let version = version.unwrap_or_else(|| format!("Portolan-{VERSION}"));
        Arc::new(ChaosStage::new(
            &version,
            &chaos.authors,
            &portolan_server::host_name(),
        )) as _
    });
    chaos.collect()
}
