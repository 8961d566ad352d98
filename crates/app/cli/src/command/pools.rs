//! `portolan pools`: lists the targets of pools and their health.

use portolan_admin::url::escaped;
use portolan_daemon::ServerOptions;
use portolan_inspection::{AddressPoolItem, ListPage};

use crate::admin_client::AdminApiAddress;
use crate::api::{ServerConnectionArgs, parse_response, show};
use crate::exit::EXIT_DEGRADED;
use crate::show::pools::show_pools;

/// Runs `portolan pools`.
pub(super) fn run(options: &ServerOptions, args: &ServerConnectionArgs) -> anyhow::Result<u8> {
    let server = AdminApiAddress::find(options, args.at.as_deref())?;
    let page = |after: &str| {
        parse_response::<ListPage<AddressPoolItem>>(
            &server.get(&format!("/api/v1/pools?limit=20{after}"))?,
        )
    };
    let mut list = page("")?;
    while let Some(next) = &list.next {
        let more = page(&format!("&after={}", escaped(next)))?;
        list.items.extend(more.items);
        list.next = more.next;
    }
    show(
        args,
        &serde_json::to_string(&list)?,
        show_pools(&list.items),
    );
    Ok(if list.items.iter().any(AddressPoolItem::is_degraded) {
        EXIT_DEGRADED
    } else {
        0
    })
}
