//! The `view` directive: selects the queries that a server block handles.

use portolan_config::ServerBlock;
use portolan_expression::Expression;
use portolan_server::ViewConditions;

/// Compiles the block's view conditions, which were validated with the configuration.
pub(super) fn view(block: &ServerBlock) -> ViewConditions {
    let conditions = block.view.iter().flat_map(|view| &view.conditions);
    ViewConditions(
        conditions
            .filter_map(|condition| Expression::parse(condition).ok())
            .collect(),
    )
}
