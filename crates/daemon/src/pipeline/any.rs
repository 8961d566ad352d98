//! The `any` directive: questions of type ANY get little.

use std::sync::Arc;

use portolan_config::ServerBlock;
use portolan_server::{MinimalAnyStage, Stage};

/// The stage of a block that has the directive.
pub(super) fn stages(block: &ServerBlock) -> Vec<Arc<dyn Stage>> {
    let any = block.any.as_ref().map(|_| Arc::new(MinimalAnyStage) as _);
    any.into_iter().collect()
}
