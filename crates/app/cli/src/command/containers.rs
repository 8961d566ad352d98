//! `portolan containers`: lists the containers of all members.

use portolan_daemon::ServerOptions;
use portolan_inspection::RecordProvenance;
use portolan_inspection::containers::{ContainerItem, ContainerList, SiteItem};

use crate::admin_client::AdminApiAddress;
use crate::api::{
    PAGE_SIZE, ServerConnectionArgs, api_path, read_pages, search_text, show_lines, show_part,
};
use crate::show::columns::table;
use crate::terminal::{print, print_error};

/// The arguments of `portolan containers`.
#[derive(Debug, clap::Args)]
pub(super) struct ContainersArgs {
    /// Text to search for in the host, project, container, names, addresses, ports or state
    text: Option<String>,
    #[command(flatten)]
    server: ServerConnectionArgs,
}

/// The sentences that follow the table.
#[derive(Default)]
struct Remarks {
    faults: Vec<String>,
    hints: Vec<String>,
    notes: Vec<String>,
}

/// Runs `portolan containers`.
pub(super) fn run(options: &ServerOptions, args: &ContainersArgs) -> anyhow::Result<u8> {
    let address = AdminApiAddress::find(options, args.server.at.as_deref())?;
    let limit = PAGE_SIZE.to_string();
    let first_page = |text| api_path("containers", &[("q", text), ("limit", Some(&limit))]);
    let typed = args.text.as_ref();
    let text = search_text(options, &args.server, typed, &first_page(typed))?;
    if args.server.json {
        print(&address.get(&api_path("containers", &[("q", text.as_ref())]))?);
        return Ok(0);
    }

    let path = first_page(text.as_ref());
    let mut count = 0;
    let mut is_first = true;
    let mut remarks = Remarks::default();
    read_pages(&address, &path, None, |page: ContainerList, _| {
        // The sites come last, and may fill whole pages.
        if is_first || !page.items.is_empty() {
            show_part(&show_table(&page.items), is_first);
        }
        is_first = false;
        count += page.items.len();
        remarks.add(&page);
        page.next
    })?;
    show_lines(&remarks.into_lines());
    if count == 0 {
        let message = match text {
            Some(_) => "No container matches.",
            None => "No containers found. portolan status shows whether an engine is connected.",
        };
        print_error(message);
    }
    Ok(0)
}

impl Remarks {
    fn add(&mut self, page: &ContainerList) {
        self.faults
            .extend(page.items.iter().filter_map(describe_fault));
        self.hints
            .extend(page.items.iter().filter_map(describe_hint));
        self.hints
            .extend(page.sites.iter().filter_map(describe_left_out));
        for note in &page.notes {
            if !self.notes.contains(note) {
                self.notes.push(note.clone());
            }
        }
    }

    fn into_lines(self) -> Vec<String> {
        [self.faults, self.hints, self.notes]
            .into_iter()
            .flatten()
            .flat_map(|remark| [String::new(), remark])
            .collect()
    }
}

fn show_table(items: &[ContainerItem]) -> Vec<String> {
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
    table(&rows)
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

fn describe_left_out(site: &SiteItem) -> Option<String> {
    if !site.left_out {
        return None;
    }
    let without_host = RecordProvenance {
        here: true,
        ..site.owner.clone()
    };
    Some(format!(
        "{} on {} is {}. {}",
        site.name,
        site.owner.host,
        without_host.phrase(),
        site.reason.as_ref()?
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
