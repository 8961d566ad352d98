//! `portolan containers`: lists the containers of all members.

use portolan_daemon::ServerOptions;
use portolan_inspection::containers::{ContainerItem, ContainerList};

use crate::api::{ServerConnectionArgs, api_path, fetch, parse_response, show};
use crate::show::columns::table;
use crate::terminal::print_error;

/// The arguments of `portolan containers`.
#[derive(Debug, clap::Args)]
pub(super) struct ContainersArgs {
    /// Text to search for in the host, project, container, names, addresses, ports or state
    text: Option<String>,
    #[command(flatten)]
    server: ServerConnectionArgs,
}

/// Runs `portolan containers`.
pub(super) fn run(options: &ServerOptions, args: &ContainersArgs) -> anyhow::Result<u8> {
    let path = api_path("containers", &[("q", args.text.as_ref())]);
    let body = fetch(options, &args.server, &path)?;
    let ContainerList { items, notes, .. } = parse_response(&body)?;
    let head = [
        "HOST",
        "PROJECT",
        "CONTAINER",
        "STATE",
        "NAME",
        "ADDRESS",
        "PORTS",
    ]
    .map(str::to_owned);
    let rows: Vec<_> = [head].into_iter().chain(items.iter().map(cells)).collect();
    let mut lines = table(&rows);

    let hints = items.iter().filter_map(describe_hint);
    for remark in items
        .iter()
        .filter_map(describe_fault)
        .chain(hints)
        .chain(notes)
    {
        lines.extend([String::new(), remark]);
    }
    show(&args.server, &body, lines);
    if items.is_empty() && !args.server.json {
        print_error("No containers found. portolan status shows whether an engine is connected.");
    }
    Ok(0)
}

fn cells(item: &ContainerItem) -> [String; 7] {
    let name = match &item.names[..] {
        [main, others @ ..] if !others.is_empty() => format!("{main} (+{})", others.len()),
        names => names.concat(),
    };
    let addresses = item.addresses.join(" ");
    let ports = item.ports.join(" ");
    let state = item.state.to_string();
    let project = item.project.as_deref().unwrap_or_default();
    [
        &*item.host,
        project,
        &item.container,
        &state,
        &name,
        &addresses,
        &ports,
    ]
    .map(|cell| if cell.is_empty() { "-" } else { cell }.to_owned())
}

fn describe_hint(item: &ContainerItem) -> Option<String> {
    Some(format!(
        "{} on {} is behind a proxy. {}",
        item.container,
        item.host,
        item.hint.as_ref()?
    ))
}

fn describe_fault(item: &ContainerItem) -> Option<String> {
    let remedy = item
        .label
        .as_ref()
        .map(|label| format!(" To name it, recreate it with the label {label}"));
    let verdict = if item.names.is_empty() {
        "has no name"
    } else {
        "has a label that is not used"
    };
    Some(format!(
        "{} on {} {verdict}. {}{}",
        item.container,
        item.host,
        item.reason.as_ref()?,
        remedy.unwrap_or_default()
    ))
}
