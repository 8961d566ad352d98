//! `portolan services`: lists the services of all members.

use std::collections::BTreeMap;

use portolan_console::ServicePage;
use portolan_daemon::ServerOptions;
use portolan_inspection::services::ServiceItem;
use portolan_inspection::text::join_abridged;

use crate::admin_client::AdminApiAddress;
use crate::api::{ServerConnectionArgs, read_pages, search_path, show_lines, show_part};
use crate::show::columns::table;
use crate::terminal::{print, print_error};

/// The arguments of `portolan services`.
#[derive(Debug, clap::Args)]
pub(super) struct ServicesArgs {
    /// Text to search for in the names, state, description, host, project, addresses, ports or backend
    text: Option<String>,
    /// Start after this position, which `--json` gives as `next`
    #[arg(long, value_name = "POSITION")]
    after: Option<String>,
    #[command(flatten)]
    server: ServerConnectionArgs,
}

/// The titles of the services that share a host and a reason.
type Reasons = BTreeMap<(String, String), Vec<String>>;

/// The number of services that are named for one reason.
const MAX_TITLES: usize = 3;

/// Runs `portolan services`.
pub(super) fn run(options: &ServerOptions, args: &ServicesArgs) -> anyhow::Result<()> {
    let address = AdminApiAddress::find(options, args.server.at.as_deref())?;
    let path = search_path(options, &args.server, "services", args.text.as_ref(), &[])?;
    let mut count = 0;
    let mut reasons = Reasons::new();
    let mut closing_lines = Vec::new();
    read_pages(
        &address,
        &path,
        args.after.clone(),
        |page: ServicePage, body| {
            if args.server.json {
                print(body);
                return None;
            }
            if !page.items.is_empty() {
                show_part(&show_table(&page.items), count == 0);
            }
            count += page.items.len();
            page.items
                .iter()
                .for_each(|item| add_reason(&mut reasons, item));
            if let Some(counts) = page.counts {
                closing_lines = page.notes;
                closing_lines.push(format!("{counts}."));
            }
            page.next
        },
    )?;
    let reasons = reasons
        .into_iter()
        .map(|((host, reason), titles)| {
            format!("{} on {host}: {reason}", join_abridged(&titles, MAX_TITLES))
        })
        .collect();
    for paragraph in [reasons, closing_lines] {
        if !paragraph.is_empty() {
            show_lines(&[vec![String::new()], paragraph].concat());
        }
    }
    if count == 0 && args.text.is_some() && !args.server.json {
        print_error("No service matches.");
    }
    Ok(())
}

fn show_table(items: &[ServiceItem]) -> Vec<String> {
    let head = ["NAME", "STATE", "HOST", "WHAT", "ADDRESS", "BACKEND"].map(str::to_owned);
    let rows: Vec<_> = [head].into_iter().chain(items.iter().map(cells)).collect();
    table(&rows)
}

fn cells(item: &ServiceItem) -> [String; 6] {
    [
        item.name.clone().unwrap_or_default(),
        item.state_text(),
        item.owner.host.clone(),
        item.owner.what(),
        item.addresses.join(" "),
        item.backend.clone().unwrap_or_default(),
    ]
    .map(|cell| {
        if cell.is_empty() {
            "-".to_owned()
        } else {
            cell
        }
    })
}

fn add_reason(reasons: &mut Reasons, item: &ServiceItem) {
    let Some(mut reason) = item.reason.clone() else {
        return;
    };
    if let Some(label) = &item.label {
        reason = format!("{reason} To name it, recreate it with the label {label}");
    }
    reasons
        .entry((item.owner.host.clone(), reason))
        .or_default()
        .push(item.title().to_owned());
}
