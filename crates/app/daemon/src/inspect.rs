//! The commands `explain`, `records`, `upstreams` and `status`, which query a running server and
//! print its response.

use std::io::IsTerminal as _;
use std::process::ExitCode;
use std::thread;
use std::time::Duration;
use std::time::Instant;

use anyhow::Context as _;
use portolan_console::Explanation;
use portolan_console::ListPage;
use portolan_console::RecordItem;
use portolan_console::ServerStatus;
use portolan_console::UpstreamItem;
use portolan_console::show_explanation;
use portolan_console::show_records;
use portolan_console::show_status;
use portolan_console::table;
use portolan_telemetry::log;
use serde::de::DeserializeOwned;

use crate::admin_client::AdminTarget;
use crate::admin_client::UnreachableError;
use crate::cli::ExplainArgs;
use crate::cli::RecordsArgs;
use crate::cli::ServerArgs;
use crate::cli::ServerOptions;
use crate::cli::StatusArgs;
use crate::terminal::is_plain;
use crate::terminal::print;
use crate::terminal::print_error;
use crate::url::escaped;

/// The polling interval of `status --wait`.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The exit code when no server is reachable.
const EXIT_NO_SERVER: u8 = 3;

/// The exit code when the server reports a problem.
pub(crate) const EXIT_DEGRADED: u8 = 4;

/// The exit code when there are no records.
const EXIT_NO_RECORDS: u8 = 5;

/// Runs `portolan explain`.
pub(crate) fn explain(options: &ServerOptions, args: &ExplainArgs) -> ExitCode {
    let client = args.client.map(|client| client.to_string());
    let path = api_path(
        "explain",
        &[
            ("name", Some(&args.name)),
            ("type", args.rtype.as_ref()),
            ("client", client.as_ref()),
            ("to", args.to.as_ref()),
            ("resolve", args.resolve.then(|| "true".to_owned()).as_ref()),
        ],
    );
    finish(fetch(options, &args.asker, &path).and_then(|body| {
        let explanation: Explanation = parse_response(&body)?;
        show(&args.asker, &body, show_explanation(&explanation));
        let has_records = !explanation.records.is_empty() || explanation.pending;
        Ok(if has_records { 0 } else { EXIT_NO_RECORDS })
    }))
}

/// Runs `portolan records`.
pub(crate) fn records(options: &ServerOptions, args: &RecordsArgs) -> ExitCode {
    let state = args.hidden.then(|| "hidden".to_owned());
    let limit = "1000".to_owned();
    let page = |after: Option<&String>| {
        let path = api_path(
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
        let body = fetch(options, &args.asker, &path)?;
        anyhow::Ok((parse_response::<ListPage<RecordItem>>(&body)?, body))
    };
    finish(page(args.after.as_ref()).and_then(|(mut list, body)| {
        // With `--json`, the caller handles pagination.
        while let Some(next) = list.next.take().filter(|_| !args.asker.json) {
            let (more, _) = page(Some(&next))?;
            list.items.extend(more.items);
            list.next = more.next;
        }
        show(&args.asker, &body, show_records(&list));
        if list.items.is_empty() && !args.asker.json {
            print_error("No records found. Run portolan explain NAME to see why a name has none.");
        }
        Ok(if list.items.is_empty() {
            EXIT_NO_RECORDS
        } else {
            0
        })
    }))
}

/// Runs `portolan upstreams`.
pub(crate) fn upstreams(options: &ServerOptions, server: &ServerArgs) -> ExitCode {
    let limit = "1000".to_owned();
    let path = api_path("upstreams", &[("limit", Some(&limit))]);
    finish(fetch(options, server, &path).and_then(|body| {
        let list: ListPage<UpstreamItem> = parse_response(&body)?;
        show(server, &body, show_upstreams(&list));
        let is_down = |upstream: &UpstreamItem| upstream.state == "down";
        Ok(if list.items.iter().any(is_down) {
            EXIT_DEGRADED
        } else {
            0
        })
    }))
}

/// Formats the upstreams as a table.
pub(crate) fn show_upstreams(list: &ListPage<UpstreamItem>) -> Vec<String> {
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

/// Runs `portolan status`.
#[expect(
    clippy::disallowed_methods,
    reason = "whoever waits for a server does nothing else"
)]
pub(crate) fn status(options: &ServerOptions, args: &StatusArgs) -> ExitCode {
    let until = Instant::now() + args.wait.map_or(Duration::ZERO, |wait| *wait);
    loop {
        let response = fetch(options, &args.asker, &api_path("status", &[]))
            .and_then(|body| Ok((parse_response::<ServerStatus>(&body)?, body)));
        let is_healthy = response
            .as_ref()
            .is_ok_and(|(status, _)| status.state == "healthy");
        if !is_healthy && Instant::now() < until {
            thread::sleep(POLL_INTERVAL);
            continue;
        }
        return finish(response.map(|(status, body)| {
            show(&args.asker, &body, show_status(&status));
            if is_healthy { 0 } else { EXIT_DEGRADED }
        }));
    }
}

/// Sends a `GET` request for `path` to the selected server, and returns the body.
fn fetch(options: &ServerOptions, server: &ServerArgs, path: &str) -> anyhow::Result<String> {
    AdminTarget::find(options, server.at.as_deref())?.get(path)
}

/// Converts a command's result to an exit code, printing the error if there is one.
pub(crate) fn finish(result: anyhow::Result<u8>) -> ExitCode {
    match result {
        Ok(code) => ExitCode::from(code),
        Err(error) => {
            print_error(&format!("{error:#}"));
            match error.is::<UnreachableError>() {
                true => ExitCode::from(EXIT_NO_SERVER),
                false => ExitCode::FAILURE,
            }
        }
    }
}

/// Parses a JSON response from the server.
pub(crate) fn parse_response<T: DeserializeOwned>(body: &str) -> anyhow::Result<T> {
    serde_json::from_str(body)
        .context("cannot parse the server's response; it may run a different version")
}

/// Builds an API path with a query string of the parameters that have a value.
fn api_path(endpoint: &str, parameters: &[(&str, Option<&String>)]) -> String {
    let given = parameters
        .iter()
        .filter_map(|(key, value)| Some(format!("{key}={}", escaped((*value)?))));
    let query = given.collect::<Vec<_>>().join("&");
    format!(
        "/api/v1/{endpoint}{}{query}",
        if query.is_empty() { "" } else { "?" }
    )
}

/// Prints `body` with `--json`, otherwise `lines` with the first one in bold. Control characters in
/// the lines are escaped, because they may come from untrusted sources.
pub(crate) fn show(server: &ServerArgs, body: &str, lines: Vec<String>) {
    if server.json {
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
