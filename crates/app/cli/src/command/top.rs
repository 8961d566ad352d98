//! `portolan top`: a full-screen view of the server's state, refreshed every second.

mod screen;

use std::time::Duration;

use portolan_daemon::ServerOptions;
use portolan_inspection::items::NameChangeKind;
use portolan_inspection::{ListPage, NameChangeItem, ServerStatus, TopQueriedName, UpstreamItem};

use self::screen::TerminalScreen;
use super::upstreams::show_upstreams;
use crate::admin_client::AdminApiAddress;
use crate::api::parse_response;
use crate::show::columns::table;
use crate::show::show_status;

const REFRESH_INTERVAL: Duration = Duration::from_secs(1);

/// The number of recent name changes shown.
const MAX_CHANGES: usize = 10;

/// The arguments of `portolan top`.
#[derive(Debug, clap::Args)]
pub(super) struct TopCommandArgs {
    /// Server to connect to: `HOST:PORT` of its health endpoint, or `portolan/DNS-PORT` to choose
    /// among several on this host [default: `PORTOLAN_AT` if set, otherwise the local server]
    #[arg(long, value_name = "SERVER")]
    at: Option<String>,
}

/// Runs `portolan top`.
pub(super) fn run(options: &ServerOptions, args: &TopCommandArgs) -> anyhow::Result<()> {
    let server = AdminApiAddress::find(options, args.at.as_deref())?;
    // Fetch before switching screens, so that an initial error stays visible.
    let mut lines = fetch_lines(&server)?;
    let screen = TerminalScreen::open()?;
    loop {
        screen.draw(&lines)?;
        if screen.wait_for_quit(REFRESH_INTERVAL)? {
            return Ok(());
        }
        lines = fetch_lines(&server).unwrap_or_else(|error| vec![format!("{error:#}")]);
    }
}

/// Fetches the server's current state and formats it as lines.
fn fetch_lines(server: &AdminApiAddress) -> anyhow::Result<Vec<String>> {
    let status: ServerStatus = parse_response(&server.get("/api/v1/status")?)?;
    let upstreams: ListPage<UpstreamItem> = parse_response(&server.get("/api/v1/upstreams")?)?;
    let path = format!("/api/v1/changes?limit={MAX_CHANGES}");
    let changes: ListPage<NameChangeItem> = parse_response(&server.get(&path)?)?;
    let top_names = server.get("/api/v1/top");
    let mut lines = show_status(&status);
    if !upstreams.items.is_empty() {
        lines.push(String::new());
        lines.extend(show_upstreams(&upstreams));
    }
    if !changes.items.is_empty() {
        lines.push(String::new());
        lines.extend(show_changes(&changes));
    }
    lines.push(String::new());
    match top_names.and_then(|body| parse_response::<ListPage<TopQueriedName>>(&body)) {
        Ok(top_names) => lines.extend(show_top_names(&top_names)),
        // Other users may read the server's status, but not the queried names.
        Err(error) => lines.push(format!("Cannot list the most queried names: {error:#}")),
    }
    Ok(lines)
}

/// Formats the most queried names as a table.
fn show_top_names(list: &ListPage<TopQueriedName>) -> Vec<String> {
    let head = ["MOST QUERIED", "SAMPLED QUERIES"].map(str::to_owned);
    let rows = list.items.iter().map(|top_name| {
        let name = match top_name.name.trim_end_matches('.') {
            "" => ".",
            name => name,
        };
        [name.to_owned(), top_name.count.to_string()]
    });
    let rows: Vec<[String; 2]> = std::iter::once(head).chain(rows).collect();
    table(&rows)
}

/// Formats the recent name changes as a table.
fn show_changes(list: &ListPage<NameChangeItem>) -> Vec<String> {
    let head = ["TIME", "CHANGE", "NAME", "OWNER"].map(str::to_owned);
    let rows = list.items.iter().map(|change| {
        let time = change.time.split('T').next_back().unwrap_or_default();
        [
            time.to_owned(),
            if change.change == NameChangeKind::Came {
                "added"
            } else {
                "removed"
            }
            .to_owned(),
            change.name.trim_end_matches('.').to_owned(),
            change.owner.phrase(),
        ]
    });
    let rows: Vec<[String; 4]> = std::iter::once(head).chain(rows).collect();
    table(&rows)
}
