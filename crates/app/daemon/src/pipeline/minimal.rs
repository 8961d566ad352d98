//! The `minimal` directive: removes unrequested records from responses.

use std::sync::Arc;

use portolan_config::ServerBlock;
use portolan_server::MinimalResponseFilter;
use portolan_server::ResponseFilter;

/// Returns the `minimal` response filter if the block contains the directive.
pub(super) fn response_filter(block: &ServerBlock) -> Option<Arc<dyn ResponseFilter>> {
    block
        .minimal
        .as_ref()
        .map(|_| Arc::new(MinimalResponseFilter) as _)
}
