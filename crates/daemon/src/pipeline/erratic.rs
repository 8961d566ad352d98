//! The `erratic` directive: bad answers, so that clients can be tested.

use std::sync::Arc;

use portolan_config::ServerBlock;
use portolan_server::{ErraticStage, Stage};

/// The stage of a block that has the directive.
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
