//! `portolan top`: one screen that tells each second how the server does.

mod screen;

use std::process::ExitCode;
use std::time::Duration;

use portolan_console::{ListPage, NameChangeItem, ServerStatus, UpstreamItem, show_status, table};

use crate::admin_client::AdminTarget;
use crate::cli::{ServerOptions, TopArgs};
use crate::console::TopName;
use crate::inspect::{parse_response, show_upstreams};
use crate::terminal::print_error;

use self::screen::TerminalScreen;

/// How often the screen is drawn.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);

/// So many names that came or went are shown.
const MAX_CHANGES: usize = 10;

/// `portolan top`.
pub(crate) fn top(options: &ServerOptions, args: &TopArgs) -> ExitCode {
    let result = AdminTarget::find(options, args.at.as_deref()).and_then(|server| {
        // What is wrong at the beginning is told where it stays.
        let mut lines = fetch_lines(&server)?;
        let screen = TerminalScreen::open()?;
        loop {
            screen.draw(&lines)?;
            if screen.wait_for_quit(REFRESH_INTERVAL)? {
                return Ok(());
            }
            lines = fetch_lines(&server).unwrap_or_else(|error| vec![format!("{error:#}")]);
        }
    });
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            print_error(&format!("{error:#}"));
            ExitCode::FAILURE
        }
    }
}

/// What the server says now, line by line.
fn fetch_lines(server: &AdminTarget) -> anyhow::Result<Vec<String>> {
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
    match top_names.and_then(|body| parse_response::<ListPage<TopName>>(&body)) {
        Ok(top_names) => lines.extend(show_top_names(&top_names)),
        // Others may know how the server does, and not what people look for.
        Err(error) => lines.push(format!("Cannot list the most queried names: {error:#}")),
    }
    Ok(lines)
}

/// The names that clients ask for most, in columns.
fn show_top_names(list: &ListPage<TopName>) -> Vec<String> {
    let head = ["MOST QUERIED", "SAMPLED QUERIES"].map(str::to_owned);
    let rows = list.items.iter();
    let rows = rows.map(|top_name| {
        let name = match top_name.name.trim_end_matches('.') {
            "" => ".",
            name => name,
        };
        [name.to_owned(), top_name.count.to_string()]
    });
    let rows: Vec<[String; 2]> = std::iter::once(head).chain(rows).collect();
    table(&rows)
}

/// Names that came and went, in columns.
fn show_changes(list: &ListPage<NameChangeItem>) -> Vec<String> {
    let head = ["TIME", "CHANGE", "NAME", "OWNER"].map(str::to_owned);
    let rows = list.items.iter().map(|change| {
        let time = change.time.split('T').next_back().unwrap_or_default();
        [
            time.to_owned(),
            if change.change == "came" {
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
