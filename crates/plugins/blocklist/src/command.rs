//! The commands `block`, `client` and `group`, and the requests that they share.

mod block;
mod client;
mod group;

use std::mem;

use portolan_cli::admin_client::AdminApiAddress;
use portolan_cli::api::{
    PAGE_SIZE, ServerConnectionArgs, api_path, parse_response, post, read_pages, show, show_part,
};
use portolan_cli::exit::EXIT_NO_RECORDS;
use portolan_cli::terminal::{print, print_error};
use portolan_daemon::ServerOptions;
use portolan_inspection::ListPage;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub(crate) use self::block::BlockArgs;
pub(crate) use self::client::ClientArgs;
pub(crate) use self::group::GroupArgs;
use crate::console::items::BlockChangeReport;
use crate::console::requests::TypedDuration;

/// Requests a change, prints the result, and returns the exit code.
fn change(
    options: &ServerOptions,
    server: &ServerConnectionArgs,
    path: &str,
) -> anyhow::Result<u8> {
    let body = post(options, server, path)?;
    let report: BlockChangeReport = parse_response(&body)?;
    show(server, &body, vec![report.text]);
    if !server.json
        && let Some(warning) = report.warning
    {
        print_error(&format!("warning: {warning}"));
    }
    // A mistyped name must not look like success.
    Ok(if report.changed { 0 } else { EXIT_NO_RECORDS })
}

/// Prints all items of an endpoint.
fn list<T: DeserializeOwned + Serialize>(
    options: &ServerOptions,
    server: &ServerConnectionArgs,
    endpoint: &str,
    format: fn(&[T]) -> Vec<String>,
) -> anyhow::Result<u8> {
    let address = AdminApiAddress::find(options, server.at.as_deref())?;
    if server.json {
        let items: Vec<T> = all_pages(&address, endpoint)?;
        print(&serde_json::to_string(&items)?);
        return Ok(0);
    }
    let mut is_first = true;
    for_each_page(&address, endpoint, |items: Vec<T>| {
        show_part(&format(&items), mem::take(&mut is_first));
    })?;
    Ok(0)
}

fn all_pages<T: DeserializeOwned>(
    server: &AdminApiAddress,
    endpoint: &str,
) -> anyhow::Result<Vec<T>> {
    let mut items = Vec::new();
    for_each_page(server, endpoint, |page| items.extend(page))?;
    Ok(items)
}

/// Passes the items of each page to `each`, as soon as they have arrived.
fn for_each_page<T: DeserializeOwned>(
    server: &AdminApiAddress,
    endpoint: &str,
    mut each: impl FnMut(Vec<T>),
) -> anyhow::Result<()> {
    let path = api_path(endpoint, &[("limit", Some(&PAGE_SIZE.to_string()))]);
    read_pages(server, &path, None, |page: ListPage<T>, _| {
        each(page.items);
        page.next
    })
}

/// Checks a duration before it is sent, so that a mistake is a usage error.
fn checked_duration(text: &str) -> Result<String, String> {
    text.parse::<TypedDuration>().map(|_| text.to_owned())
}

/// Returns the value of a parameter that has several, or `None` if there are none.
fn joined(values: &[String], separator: &str) -> Option<String> {
    (!values.is_empty()).then(|| values.join(separator))
}
