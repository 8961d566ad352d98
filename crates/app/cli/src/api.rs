//! Requests to the JSON API of a running server, and the output of their responses.

use std::io::IsTerminal as _;

use anyhow::Context as _;
use portolan_admin::RouteMethod;
use portolan_admin::url::escaped;
use portolan_daemon::ServerOptions;
use portolan_inspection::ListPage;
use portolan_telemetry::log;
use serde::de::DeserializeOwned;

use crate::admin_client::AdminApiAddress;
use crate::spellings::is_list_word;
use crate::terminal::{is_plain, print, print_error};

/// The arguments that select a running server and the output format.
#[derive(Clone, Debug, clap::Args)]
pub struct ServerConnectionArgs {
    /// Server to connect to: `HOST:PORT` of its health endpoint, or `portolan/DNS-PORT` to choose
    /// among several on this host [default: `PORTOLAN_AT` if set, otherwise the local server]
    #[arg(long, value_name = "SERVER")]
    pub at: Option<String>,
    /// Print JSON
    #[arg(long)]
    pub json: bool,
}

/// The number of items that a command requests at a time.
pub const PAGE_SIZE: usize = 1_000;

/// Sends a `GET` request for `path` to the selected server, and returns the body.
pub fn fetch(
    options: &ServerOptions,
    server: &ServerConnectionArgs,
    path: &str,
) -> anyhow::Result<String> {
    AdminApiAddress::find(options, server.at.as_deref())?.get(path)
}

/// Returns the path of an endpoint's items that contain `text` and match the `filters`.
pub(crate) fn search_path(
    options: &ServerOptions,
    server: &ServerConnectionArgs,
    endpoint: &str,
    text: Option<&String>,
    filters: &[(&str, Option<&String>)],
) -> anyhow::Result<String> {
    let path = |text: Option<&String>| {
        let limit = PAGE_SIZE.to_string();
        let own = [("q", text), ("limit", Some(&limit))];
        api_path(endpoint, &[&own, filters].concat())
    };
    let text = search_text(options, server, text, &path(text))?;
    Ok(path(text.as_ref()))
}

/// Prints the list at `path` from the position `after`, each page as soon as it has arrived, and returns
/// the number of items. `format` sees every page, and returns a heading and the rows. With `--json`,
/// the caller handles pagination, so this prints one page.
pub(crate) fn show_pages<T: DeserializeOwned>(
    options: &ServerOptions,
    server: &ServerConnectionArgs,
    path: &str,
    after: Option<String>,
    mut format: impl FnMut(&ListPage<T>) -> Vec<String>,
) -> anyhow::Result<usize> {
    let address = AdminApiAddress::find(options, server.at.as_deref())?;
    let mut count = 0;
    read_pages(&address, path, after, |page: ListPage<T>, body| {
        let lines = format(&page);
        if server.json {
            print(body);
        } else {
            show_part(&lines, count == 0);
        }
        count += page.items.len();
        if server.json { None } else { page.next }
    })?;
    Ok(count)
}

/// Requests the pages at `path`, which has a query string, from the position `after`. `each` takes a page and
/// its text, and returns the position of the next page to request.
pub fn read_pages<P: DeserializeOwned>(
    address: &AdminApiAddress,
    path: &str,
    mut after: Option<String>,
    mut each: impl FnMut(P, &str) -> Option<String>,
) -> anyhow::Result<()> {
    loop {
        let body = match &after {
            Some(after) => address.get(&format!("{path}&after={}", escaped(after)))?,
            None => address.get(path)?,
        };
        after = each(parse_response(&body)?, &body);
        if after.is_none() {
            return Ok(());
        }
    }
}

/// Returns the text to search for. `list` and `ls` ask for all items instead, unless the search at
/// `path`, with the command's other filters, finds some.
pub fn search_text(
    options: &ServerOptions,
    server: &ServerConnectionArgs,
    text: Option<&String>,
    path: &str,
) -> anyhow::Result<Option<String>> {
    if let Some(word) = text.filter(|text| is_list_word(text)) {
        let page: serde_json::Value = parse_response(&fetch(options, server, path)?)?;
        if page["items"][0].is_null() {
            return Ok(None);
        }
        print_error(&format!(
            "These entries contain \"{word}\". To see all, leave the word out."
        ));
    }
    Ok(text.cloned())
}

/// Sends a `POST` request for `path` to the selected server, and returns the body.
pub fn post(
    options: &ServerOptions,
    server: &ServerConnectionArgs,
    path: &str,
) -> anyhow::Result<String> {
    AdminApiAddress::find(options, server.at.as_deref())?.request(RouteMethod::Post, path)
}

/// Parses a JSON response from the server.
pub fn parse_response<T: DeserializeOwned>(body: &str) -> anyhow::Result<T> {
    serde_json::from_str(body)
        .context("cannot parse the server's response; it may run a different version")
}

/// Builds an API path with a query string of the parameters that have a value.
pub fn api_path(endpoint: &str, parameters: &[(&str, Option<&String>)]) -> String {
    let query = parameters
        .iter()
        .filter_map(|(key, value)| Some(format!("{key}={}", escaped((*value)?))))
        .collect::<Vec<_>>()
        .join("&");
    format!(
        "/api/v1/{endpoint}{}{query}",
        if query.is_empty() { "" } else { "?" }
    )
}

/// Prints the raw JSON `body` if `--json` is given, otherwise `lines` with the first one in bold.
/// Control characters in the lines are escaped, because they may come from untrusted sources.
pub fn show(server: &ServerConnectionArgs, body: &str, lines: Vec<String>) {
    if server.json {
        print(body);
    } else {
        show_with_heading(&lines);
    }
}

/// Prints `lines` as [`show`] does without `--json`.
pub fn show_with_heading(lines: &[String]) {
    let mut lines = escape_lines(lines);
    let is_bold = !is_plain() && std::io::stdout().is_terminal();
    if is_bold && let Some(first) = lines.first_mut() {
        *first = format!("\u{1b}[1m{first}\u{1b}[0m");
    }
    print(&lines.join("\n"));
}

/// Like [`show_with_heading`], for one part of a table. Only the first part has the heading, which is its first line.
pub fn show_part(lines: &[String], is_first: bool) {
    if is_first {
        show_with_heading(lines);
    } else if let Some((_, rows)) = lines.split_first() {
        show_lines(rows);
    }
}

/// Prints lines that follow those of [`show`], and escapes them likewise.
pub fn show_lines(lines: &[String]) {
    if !lines.is_empty() {
        print(&escape_lines(lines).join("\n"));
    }
}

fn escape_lines(lines: &[String]) -> Vec<String> {
    let escape = |line: &String| {
        let mut shown = String::with_capacity(line.len());
        log::escape(line, &mut shown);
        shown
    };
    lines.iter().map(escape).collect()
}
