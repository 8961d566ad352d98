//! `portolan upstreams`: lists the upstreams of a running server and their state.

use portolan_daemon::ServerOptions;
use portolan_inspection::{ListPage, UpstreamItem};

use crate::api::{ServerConnectionArgs, search_path, show_pages};
use crate::exit::EXIT_DEGRADED;
use crate::show::columns::table;

/// Runs `portolan upstreams`.
pub(super) fn run(options: &ServerOptions, server: &ServerConnectionArgs) -> anyhow::Result<u8> {
    let path = search_path(options, server, "upstreams", None, &[])?;
    let mut is_any_down = false;
    show_pages(
        options,
        server,
        &path,
        None,
        |page: &ListPage<UpstreamItem>| {
            is_any_down |= page.items.iter().any(|upstream| upstream.state == "down");
            show_upstreams(page)
        },
    )?;
    Ok(if is_any_down { EXIT_DEGRADED } else { 0 })
}

/// Formats the upstreams as a table.
pub(super) fn show_upstreams(list: &ListPage<UpstreamItem>) -> Vec<String> {
    let head = ["ADDRESS", "STATE", "ROUND-TRIP", "FAILURES"].map(str::to_owned);
    let rows = list.items.iter().map(|upstream| {
        let time = upstream.round_trip_ms;
        [
            if upstream.backup {
                format!("{} (backup)", upstream.address)
            } else {
                upstream.address.clone()
            },
            match (upstream.queries, upstream.failures, time) {
                (0, 0, None) => "unused".to_owned(),
                _ => upstream.state.clone(),
            },
            time.map_or_else(|| "-".to_owned(), |time| format!("{time:.1} ms")),
            match &upstream.last_failure {
                Some(last) => format!("{}: {last}", upstream.failures),
                None => upstream.failures.to_string(),
            },
        ]
    });
    let rows: Vec<[String; 4]> = std::iter::once(head).chain(rows).collect();
    table(&rows)
}
