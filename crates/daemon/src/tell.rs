//! The commands `explain`, `records`, `upstreams` and `status`: they ask a running server, and show what
//! it says.

use std::io::IsTerminal as _;
use std::process::ExitCode;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use portolan_console::{
    Explanation, List, Row, Status, UpstreamItem, show_explanation, show_records, show_status,
    table,
};
use portolan_telemetry::log;
use serde::de::DeserializeOwned;

use crate::ask::{Server, Unreachable};
use crate::cli::{Asker, ExplainArgs, Options, RecordsArgs, StatusArgs};
use crate::terminal::{complain, is_plain, print};
use crate::url::escaped;

/// How often `status --wait` asks.
const EVERY: Duration = Duration::from_millis(500);

/// No server is there to be asked.
const NO_SERVER: u8 = 3;

/// All is not well.
pub(crate) const DEGRADED: u8 = 4;

/// There are no records.
const NO_RECORDS: u8 = 5;

/// `portolan explain`.
pub(crate) fn explain(options: &Options, args: &ExplainArgs) -> ExitCode {
    let client = args.client.map(|client| client.to_string());
    let path = path(
        "explain",
        &[
            ("name", Some(&args.name)),
            ("type", args.rtype.as_ref()),
            ("client", client.as_ref()),
            ("to", args.to.as_ref()),
            ("resolve", args.resolve.then(|| "true".to_owned()).as_ref()),
        ],
    );
    finish(ask(options, &args.asker, &path).and_then(|body| {
        let told: Explanation = read(&body)?;
        show(&args.asker, &body, show_explanation(&told));
        let has_records = !told.records.is_empty() || told.pending;
        Ok(if has_records { 0 } else { NO_RECORDS })
    }))
}

/// `portolan records`.
pub(crate) fn records(options: &Options, args: &RecordsArgs) -> ExitCode {
    let state = args.hidden.then(|| "hidden".to_owned());
    let limit = "1000".to_owned();
    let page = |after: Option<&String>| {
        let path = path(
            "records",
            &[
                ("q", args.text.as_ref()),
                ("type", args.rtype.as_ref()),
                ("host", args.host.as_ref()),
                ("state", state.as_ref()),
                ("limit", Some(&limit)),
                ("after", after),
            ],
        );
        let body = ask(options, &args.asker, &path)?;
        anyhow::Ok((read::<List<Row>>(&body)?, body))
    };
    finish(page(args.after.as_ref()).and_then(|(mut list, body)| {
        // Programs take page after page themselves.
        while let Some(next) = list.next.take().filter(|_| !args.asker.json) {
            let (more, _) = page(Some(&next))?;
            list.items.extend(more.items);
            list.next = more.next;
        }
        show(&args.asker, &body, show_records(&list));
        if list.items.is_empty() && !args.asker.json {
            complain("No records found. Run portolan explain NAME to see why a name has none.");
        }
        Ok(if list.items.is_empty() { NO_RECORDS } else { 0 })
    }))
}

/// `portolan upstreams`.
pub(crate) fn upstreams(options: &Options, asker: &Asker) -> ExitCode {
    let limit = "1000".to_owned();
    let path = path("upstreams", &[("limit", Some(&limit))]);
    finish(ask(options, asker, &path).and_then(|body| {
        let list: List<UpstreamItem> = read(&body)?;
        show(asker, &body, show_upstreams(&list));
        let is_down = |upstream: &UpstreamItem| upstream.state == "down";
        Ok(if list.items.iter().any(is_down) {
            DEGRADED
        } else {
            0
        })
    }))
}

/// Upstreams in columns.
pub(crate) fn show_upstreams(list: &List<UpstreamItem>) -> Vec<String> {
    let head = ["ADDRESS", "STATE", "ROUND-TRIP", "FAILURES"].map(str::to_owned);
    let rows = list.items.iter().map(|upstream| {
        let time = upstream.round_trip_ms;
        [
            upstream.address.clone(),
            upstream.state.clone(),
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

/// `portolan status`.
#[expect(
    clippy::disallowed_methods,
    reason = "whoever waits for a server does nothing else"
)]
pub(crate) fn status(options: &Options, args: &StatusArgs) -> ExitCode {
    let until = Instant::now() + args.wait.map_or(Duration::ZERO, |wait| *wait);
    loop {
        let told = ask(options, &args.asker, &path("status", &[]))
            .and_then(|body| Ok((read::<Status>(&body)?, body)));
        let is_healthy = told
            .as_ref()
            .is_ok_and(|(status, _)| status.state == "healthy");
        if !is_healthy && Instant::now() < until {
            thread::sleep(EVERY);
            continue;
        }
        return finish(told.map(|(status, body)| {
            show(&args.asker, &body, show_status(&status));
            if is_healthy { 0 } else { DEGRADED }
        }));
    }
}

/// Asks a server for `path`.
fn ask(options: &Options, asker: &Asker, path: &str) -> anyhow::Result<String> {
    Server::find(options, asker.at.as_deref())?.get(path)
}

/// The exit code of a command, and why it failed.
pub(crate) fn finish(result: anyhow::Result<u8>) -> ExitCode {
    match result {
        Ok(code) => ExitCode::from(code),
        Err(error) => {
            complain(&format!("{error:#}"));
            match error.is::<Unreachable>() {
                true => ExitCode::from(NO_SERVER),
                false => ExitCode::FAILURE,
            }
        }
    }
}

/// Reads what the server says.
pub(crate) fn read<T: DeserializeOwned>(body: &str) -> anyhow::Result<T> {
    serde_json::from_str(body)
        .context("cannot parse the server's response; it may run a different version")
}

/// A path of the API with its parameters, those that have a value.
fn path(what: &str, parameters: &[(&str, Option<&String>)]) -> String {
    let given = parameters
        .iter()
        .filter_map(|(key, value)| Some(format!("{key}={}", escaped((*value)?))));
    let query = given.collect::<Vec<_>>().join("&");
    format!(
        "/api/v1/{what}{}{query}",
        if query.is_empty() { "" } else { "?" }
    )
}

/// Prints what the server says: its own words for programs, lines for people. The first one
/// is the headline. What others have written is text, whatever a terminal would make of it.
pub(crate) fn show(asker: &Asker, body: &str, lines: Vec<String>) {
    if asker.json {
        return print(body);
    }
    let is_bold = !is_plain() && std::io::stdout().is_terminal();
    let lines = lines.iter().enumerate().map(|(index, line)| {
        let mut shown = String::with_capacity(line.len());
        log::escape(line, &mut shown);
        match index {
            0 if is_bold => format!("\u{1b}[1m{shown}\u{1b}[0m"),
            _ => shown,
        }
    });
    print(&lines.collect::<Vec<_>>().join("\n"));
}
