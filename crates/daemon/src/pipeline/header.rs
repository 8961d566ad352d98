//! The `header` directive: other flags in queries and in responses.

use std::sync::Arc;

use portolan_config::{HeaderBits, ServerBlock};
use portolan_server::{HeaderFlagsFilter, QueryFilter, ResponseFilter};

/// What changes the flags of queries to a block.
pub(super) fn query_filter(block: &ServerBlock) -> Option<Arc<dyn QueryFilter>> {
    let header = changes(block.header.as_ref()?.query)?;
    Some(Arc::new(header))
}

/// What changes the flags of the responses of a block.
pub(super) fn response_filter(block: &ServerBlock) -> Option<Arc<dyn ResponseFilter>> {
    let header = changes(block.header.as_ref()?.response)?;
    Some(Arc::new(header))
}

/// Changes, if there are any.
fn changes(HeaderBits { set, clear }: HeaderBits) -> Option<HeaderFlagsFilter> {
    let header = HeaderFlagsFilter { set, clear };
    (header != HeaderFlagsFilter::default()).then_some(header)
}
