//! The `view` directive: which queries a block is for.

use portolan_config::ServerBlock;
use portolan_expression::Expression;
use portolan_server::ViewConditions;

/// Which queries a block is for. The conditions were read with the configuration.
pub(super) fn view(block: &ServerBlock) -> ViewConditions {
    let conditions = block.view.iter().flat_map(|view| &view.conditions);
    ViewConditions(
        conditions
            .filter_map(|condition| Expression::parse(condition).ok())
            .collect(),
    )
}
