//! The description of the API routes for `openapi.json`.

use portolan_console::Operation;
use portolan_household::catalog::CatalogEntry;

use super::actions::ROUTES;
use super::items::{
    BlockChangeReport, BlockListItem, BlockPauseItem, BlockRuleItem, BlockStateItem, GroupItem,
    NamedClientItem, ServiceItem,
};

pub(super) fn all() -> Vec<Operation> {
    let reads = [
        Operation::new::<BlockStateItem>("get", "/block/state", "The state of blocking")
            .authorized(),
        Operation::list::<BlockListItem>("/block/lists", "The block lists and allow lists"),
        Operation::list::<CatalogEntry>("/block/catalog", "The lists that can be added by name"),
        Operation::list::<ServiceItem>("/block/services", "The services that rules can name")
            .authorized(),
        Operation::list::<BlockRuleItem>("/block/rules", "The rules that were added at run time")
            .authorized(),
        Operation::list::<BlockPauseItem>("/block/pauses", "The current pauses of blocking")
            .authorized(),
        Operation::list::<NamedClientItem>("/block/clients", "The named clients").authorized(),
        Operation::list::<GroupItem>("/block/groups", "The groups of clients").authorized(),
    ];
    let changes = ROUTES.iter().map(|route| {
        let path = route.path.trim_start_matches("/api/v1");
        let operation = Operation::new::<BlockChangeReport>("post", path, route.summary);
        (route.parameters)(operation.authorized())
    });
    reads.into_iter().chain(changes).collect()
}
