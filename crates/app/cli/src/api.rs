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

/// Sends a `GET` request for `path` to the selected server, and returns the body.
pub fn fetch(
    options: &ServerOptions,
    server: &ServerConnectionArgs,
    path: &str,
) -> anyhow::Result<String> {
    AdminApiAddress::find(options, server.at.as_deref())?.get(path)
}

/// Fetches the items of an endpoint that contain `text`, from the position `after`. With `--json`, the
/// caller handles pagination, so this fetches one page. Also returns the body of the first page.
pub(crate) fn fetch_items<T: DeserializeOwned>(
    options: &ServerOptions,
    server: &ServerConnectionArgs,
    endpoint: &str,
    text: Option<&String>,
    after: Option<&String>,
    filters: &[(&str, Option<&String>)],
) -> anyhow::Result<(ListPage<T>, String)> {
    let path = |text: Option<&String>, after: Option<&String>| {
        let limit = "1000".to_owned();
        let own = [("q", text), ("limit", Some(&limit)), ("after", after)];
        api_path(endpoint, &[&own, filters].concat())
    };
    let text = search_text(options, server, text, &path(text, None))?;
    let body = fetch(options, server, &path(text.as_ref(), after))?;
    let mut list: ListPage<T> = parse_response(&body)?;
    while let Some(next) = list.next.take()
        && !server.json
    {
        let body = fetch(options, server, &path(text.as_ref(), Some(&next)))?;
        let more: ListPage<T> = parse_response(&body)?;
        list.items.extend(more.items);
        list.next = more.next;
    }
    Ok((list, body))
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
