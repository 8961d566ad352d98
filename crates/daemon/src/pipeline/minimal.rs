//! The `minimal` directive: answers without what nobody has asked for.

use std::sync::Arc;

use portolan_config::ServerBlock;
use portolan_server::{MinimalResponseFilter, ResponseFilter};

/// The finisher of a block that has the directive.
pub(super) fn response_filter(block: &ServerBlock) -> Option<Arc<dyn ResponseFilter>> {
    block
        .minimal
        .as_ref()
        .map(|_| Arc::new(MinimalResponseFilter) as _)
}
