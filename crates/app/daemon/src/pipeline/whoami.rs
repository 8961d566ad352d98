//! The `whoami` directive: answers with the client's own address.

use std::sync::Arc;

use portolan_config::ServerBlock;
use portolan_server::Stage;
use portolan_server::WhoamiStage;

/// Returns the `whoami` stage if the block contains the directive.
pub(super) fn stages(block: &ServerBlock) -> Vec<Arc<dyn Stage>> {
    let whoami = block.whoami.as_ref().map(|_| Arc::new(WhoamiStage) as _);
    whoami.into_iter().collect()
}
