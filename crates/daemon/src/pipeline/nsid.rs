//! The `nsid` directive: clients may ask for the name of the server.

use std::sync::Arc;

use portolan_config::ServerBlock;
use portolan_server::{NsidFilter, ResponseFilter};

use crate::translate;

/// The finisher of a block that has the directive.
pub(super) fn response_filter(block: &ServerBlock) -> Option<Arc<dyn ResponseFilter>> {
    let name = block.nsid.as_ref()?.value.clone();
    let name = name.unwrap_or_else(translate::host_name);
    Some(Arc::new(NsidFilter(name)))
}
