//! The `nsid` directive: returns the server's identifier to clients that request it.

use std::sync::Arc;

use portolan_config::ServerBlock;
use portolan_server::NsidFilter;
use portolan_server::ResponseFilter;

/// Returns the `nsid` response filter if the block contains the directive.
pub(super) fn response_filter(block: &ServerBlock) -> Option<Arc<dyn ResponseFilter>> {
    let name = block.nsid.as_ref()?.value.clone();
    let name = name.unwrap_or_else(portolan_server::host_name);
    Some(Arc::new(NsidFilter(name)))
}
