//! The `bufsize` directive: how large responses over UDP may be.

use std::sync::Arc;

use portolan_config::ServerBlock;
use portolan_server::{BufsizeFilter, QueryFilter};

/// The guard of a block that has the directive.
pub(super) fn query_filter(block: &ServerBlock) -> Option<Arc<dyn QueryFilter>> {
    Some(Arc::new(BufsizeFilter(block.bufsize.as_ref()?.value)))
}
