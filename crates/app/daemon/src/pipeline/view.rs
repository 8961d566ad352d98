//! The `view` directive: selects the queries that a server block handles.

use portolan_config::ServerBlock;
use portolan_server::ViewConditions;

pub(super) fn view(block: &ServerBlock) -> ViewConditions {
    let compiled = block.view.as_ref().map(|view| view.compiled.clone());
    compiled.unwrap_or_default()
}
