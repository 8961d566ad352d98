//! The `bufsize` directive: limits the size of UDP responses.

use std::sync::Arc;

use portolan_config::ServerBlock;
use portolan_server::BufsizeFilter;
use portolan_server::QueryFilter;

/// Returns the `bufsize` query filter if the block contains the directive.
pub(super) fn query_filter(block: &ServerBlock) -> Option<Arc<dyn QueryFilter>> {
    Some(Arc::new(BufsizeFilter(block.bufsize.as_ref()?.value)))
}
