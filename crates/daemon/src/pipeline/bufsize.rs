//! The `bufsize` directive: how large responses over UDP may be.

use std::sync::Arc;

use portolan_config::ServerBlock;
use portolan_server::{Bufsize, Guard};

/// The guard of a block that has the directive.
pub(super) fn guard(block: &ServerBlock) -> Option<Arc<dyn Guard>> {
    Some(Arc::new(Bufsize(block.bufsize.as_ref()?.value)))
}
