//! `portolan services`: lists the services of all members.

use portolan_console::ServicePage;
use portolan_daemon::ServerOptions;
use portolan_inspection::services::ServiceItem;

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

/// Runs `portolan services`.
pub(super) fn run(options: &ServerOptions, args: &ServicesArgs) -> anyhow::Result<()> {
    let address = AdminApiAddress::find(options, args.server.at.as_deref())?;
    let path = search_path(options, &args.server, "services", args.text.as_ref(), &[])?;
    let mut count = 0;
    let mut reasons = Vec::new();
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
            reasons.extend(page.items.iter().filter_map(describe_reason));
            if let Some(counts) = page.counts {
                closing_lines = page.notes;
                closing_lines.push(format!("{counts}."));
            }
            page.next
        },
    )?;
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

fn describe_reason(item: &ServiceItem) -> Option<String> {
    let reason = item.reason.as_ref()?;
    let mut line = format!("{} on {}: {reason}", item.title(), item.owner.host);
    if let Some(label) = &item.label {
        line = format!("{line} To name it, recreate it with the label {label}");
    }
    Some(line)
}
