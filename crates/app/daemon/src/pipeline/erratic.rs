//! The `erratic` directive: drops, truncates or delays responses, for testing clients.

use std::sync::Arc;

use portolan_config::ServerBlock;
use portolan_server::ErraticStage;
use portolan_server::Stage;

/// Returns the `erratic` stage if the block contains the directive.
pub(super) fn stages(block: &ServerBlock) -> Vec<Arc<dyn Stage>> {
    let erratic = block.erratic.iter().map(|from| {
        Arc::new(ErraticStage {
            drop: from.value.drop,
            truncate: from.value.truncate,
            delay: from.value.delay,
            duration: from.value.duration,
            ..ErraticStage::default()
        }) as _
    });
    erratic.collect()
}
