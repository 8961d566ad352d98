//! The `any` directive: minimal answers to queries of type ANY.

use std::sync::Arc;

use portolan_config::ServerBlock;
use portolan_server::MinimalAnyStage;
use portolan_server::Stage;

/// Returns the `any` stage if the block contains the directive.
pub(super) fn stages(block: &ServerBlock) -> Vec<Arc<dyn Stage>> {
    let any = block.any.as_ref().map(|_| Arc::new(MinimalAnyStage) as _);
    any.into_iter().collect()
}
