//! The description of the API routes for `openapi.json`.

use portolan_console::Operation;

use super::items::{BlockChangeReport, BlockListItem, BlockPauseItem, BlockRuleItem};

pub(super) fn all() -> Vec<Operation> {
    let client = "An address, a range, a MAC address or a client name; all clients without it";
    let change =
        |path, summary| Operation::new::<BlockChangeReport>("post", path, summary).authorized();
    let rule = |path, summary| {
        change(path, summary)
            .query("name", "A name or a URL")
            .required()
            .query("client", client)
    };
    vec![
        Operation::list::<BlockListItem>("/block/lists", "The block lists and allow lists"),
        Operation::list::<BlockRuleItem>("/block/rules", "The rules that were added at run time")
            .authorized(),
        Operation::list::<BlockPauseItem>("/block/pauses", "The current pauses of blocking")
            .authorized(),
        rule("/block/allow", "Allows a name and its subdomains"),
        rule("/block/deny", "Blocks a name and its subdomains"),
        rule("/block/forget", "Removes a rule"),
        change("/block/pause", "Pauses blocking")
            .query("duration", "The length of the pause, such as `5m`")
            .required()
            .query("client", client),
        change("/block/resume", "Ends the pause of a client, or all pauses")
            .query("client", client),
        change(
            "/block/refresh",
            "Starts to download or read all lists again",
        ),
    ]
}
