//! `portolan top`: one screen that tells each second how the server does.

mod screen;

use std::process::ExitCode;
use std::time::Duration;

use portolan_console::{Change, List, Status, UpstreamItem, show_status, table};

use crate::ask::Server;
use crate::cli::{Options, TopArgs};
use crate::console::Asked;
use crate::tell::{read, show_upstreams};
use crate::terminal::complain;

use self::screen::Screen;

/// How often the screen is drawn.
const EVERY: Duration = Duration::from_secs(1);

/// So many names that came or went are shown.
const CHANGES: usize = 10;

/// `portolan top`.
pub(crate) fn top(options: &Options, args: &TopArgs) -> ExitCode {
    let shown = Server::find(options, args.at.as_deref()).and_then(|server| {
        // What is wrong at the beginning is told where it stays.
        let mut lines = look(&server)?;
        let screen = Screen::open()?;
        loop {
            screen.draw(&lines)?;
            if screen.is_left(EVERY)? {
                return Ok(());
            }
            lines = look(&server).unwrap_or_else(|error| vec![format!("{error:#}")]);
        }
    });
    match shown {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            complain(&format!("{error:#}"));
            ExitCode::FAILURE
        }
    }
}

/// What the server says now, line by line.
fn look(server: &Server) -> anyhow::Result<Vec<String>> {
    let status: Status = read(&server.get("/api/v1/status")?)?;
    let upstreams: List<UpstreamItem> = read(&server.get("/api/v1/upstreams")?)?;
    let path = format!("/api/v1/changes?limit={CHANGES}");
    let changes: List<Change> = read(&server.get(&path)?)?;
    let asked = server.get("/api/v1/top");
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
    match asked.and_then(|body| read::<List<Asked>>(&body)) {
        Ok(asked) => lines.extend(show_asked(&asked)),
        // Others may know how the server does, and not what people look for.
        Err(error) => lines.push(format!("Cannot list the most queried names: {error:#}")),
    }
    Ok(lines)
}

/// The names that clients ask for most, in columns.
fn show_asked(list: &List<Asked>) -> Vec<String> {
    let head = ["MOST QUERIED", "SAMPLED QUERIES"].map(str::to_owned);
    let rows = list.items.iter();
    let rows = rows.map(|asked| {
        let name = match asked.name.trim_end_matches('.') {
            "" => ".",
            name => name,
        };
        [name.to_owned(), asked.count.to_string()]
    });
    let rows: Vec<[String; 2]> = std::iter::once(head).chain(rows).collect();
    table(&rows)
}

/// Names that came and went, in columns.
fn show_changes(list: &List<Change>) -> Vec<String> {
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
