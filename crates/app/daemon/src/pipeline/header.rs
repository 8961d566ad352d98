//! The `header` directive: sets and clears header flags in queries and responses.

use std::sync::Arc;

use portolan_config::HeaderBits;
use portolan_config::ServerBlock;
use portolan_server::HeaderFlagsFilter;
use portolan_server::QueryFilter;
use portolan_server::ResponseFilter;

/// Returns the filter that changes the flags of queries, if the block configures any.
pub(super) fn query_filter(block: &ServerBlock) -> Option<Arc<dyn QueryFilter>> {
    let header = changes(block.header.as_ref()?.query)?;
    Some(Arc::new(header))
}

/// Returns the filter that changes the flags of responses, if the block configures any.
pub(super) fn response_filter(block: &ServerBlock) -> Option<Arc<dyn ResponseFilter>> {
    let header = changes(block.header.as_ref()?.response)?;
    Some(Arc::new(header))
}

/// Returns the flag changes, or `None` if there are none.
fn changes(HeaderBits { set, clear }: HeaderBits) -> Option<HeaderFlagsFilter> {
    let header = HeaderFlagsFilter { set, clear };
    (header != HeaderFlagsFilter::default()).then_some(header)
}
