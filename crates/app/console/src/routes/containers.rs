//! The page and the API route that list the containers of all members.

use std::sync::Arc;

use askama::Template;
use portolan_admin::error::{RequestError, failure};
use portolan_admin::fields::Fields;
use portolan_admin::handler::{get, respond};
use portolan_admin::url::link;
use portolan_admin::{AdminRequest, AdminResponse, AdminRoute, fields};
use portolan_inspection::containers::{ContainerItem, ContainerList, SiteItem};
use portolan_inspection::list::PageRequest;
use portolan_inspection::text::count;
use portolan_inspection::{ListPage, ListPager};
use schemars::JsonSchema;
use serde::Deserialize;

use crate::Console;
use crate::page::layout::PageLayout;
use crate::page::render;
use crate::parameters::{PageParameters, stale_cursor};

#[derive(Deserialize, JsonSchema)]
pub(super) struct ContainerSearch {
    /// Words to find in the host, project, container, names, addresses, ports or state.
    q: Option<String>,
}

/// An entry on a page of the API, where the sites follow the containers.
enum ListEntry {
    Container(ContainerItem),
    Site(SiteItem),
}

#[derive(Template)]
#[template(path = "containers.html")]
struct ContainersPage<'a> {
    frame: PageLayout,
    /// The containers that have a name, for each host.
    hosts: Vec<&'a [ContainerItem]>,
    unnamed: &'a [ContainerItem],
    /// The number of containers that are not shown.
    omitted: usize,
    /// The sites of reverse proxies, for each host.
    site_hosts: Vec<&'a [SiteItem]>,
    /// The number of sites that are not shown.
    omitted_sites: usize,
    notes: &'a [String],
}

/// The maximum number of rows in each list: named containers, unnamed containers and sites.
const MAX_ROWS: usize = 1_000;

const NOT_AUTHORIZED: &str = "Ports and containers without a name are shown only to root, to the server's user, and with a token.";

pub(super) fn container_routes(console: &Console) -> [AdminRoute; 2] {
    let paged = (console.clone(), Arc::new(ListPager::new(&console.tasks)));
    [
        get("/containers", console, async |console, request| {
            let shown = show(&console, &request).await;
            shown.unwrap_or_else(|error| console.error_page(&request, error))
        }),
        get(
            "/api/v1/containers",
            &paged,
            async |(console, pager), request| respond(api_list(&console, &pager, &request).await),
        ),
    ]
    .map(AdminRoute::in_turn)
}

async fn show(console: &Console, request: &AdminRequest) -> Result<AdminResponse, RequestError> {
    let search = fields::read::<ContainerSearch>(&request.query)?;
    let list = list(console, request, &search.q.unwrap_or_default()).await?;
    Ok(page(console.page_layout(request), &list))
}

/// Returns the requested page of the list, or all of it if the request selects none.
async fn api_list(
    console: &Console,
    pager: &ListPager<ListEntry>,
    request: &AdminRequest,
) -> Result<ContainerList, RequestError> {
    let mut fields = Fields::parse(&request.query)?;
    let search = fields.take::<ContainerSearch>()?.q.unwrap_or_default();
    let parameters = fields.finish::<PageParameters<String>>()?;
    let is_paged = parameters.is_given();
    let wanted = PageRequest::from(parameters);
    let is_authorized = request.identity.author().is_some();
    // A visitor must not continue a list that has the details for the owner.
    let list_id = format!("{is_authorized} {search}");
    if let Some(page) = pager.continued_page(&list_id, &wanted, ListEntry::key) {
        return Ok(from_page(page, Vec::new()));
    }

    let mut all = list(console, request, &search).await?;
    if !is_authorized {
        all.notes.push(NOT_AUTHORIZED.to_owned());
    }
    if !is_paged {
        return Ok(all);
    }
    let containers = all.items.into_iter().map(ListEntry::Container);
    let sites = all.sites.into_iter().map(ListEntry::Site);
    let entries = containers.chain(sites).collect();
    let page = pager
        .page_of(&list_id, &wanted, entries, ListEntry::key)
        .ok_or_else(stale_cursor)?;
    Ok(from_page(page, all.notes))
}

fn from_page(page: ListPage<ListEntry>, notes: Vec<String>) -> ContainerList {
    let mut list = ContainerList {
        items: Vec::new(),
        sites: Vec::new(),
        notes,
        next: page.next,
    };
    for entry in page.items {
        match entry {
            ListEntry::Container(item) => list.items.push(item),
            ListEntry::Site(site) => list.sites.push(site),
        }
    }
    list
}

impl ListEntry {
    fn key(&self) -> String {
        match self {
            Self::Container(item) => {
                format!("container/{}/{}/{}", item.host, item.container, item.id)
            }
            Self::Site(site) => format!("site/{}/{}", site.owner.host, site.name),
        }
    }
}

async fn list(
    console: &Console,
    request: &AdminRequest,
    search: &str,
) -> Result<ContainerList, RequestError> {
    let is_authorized = request.identity.author().is_some();
    console
        .view
        .ensure_room_for_containers()
        .await
        .map_err(|error| {
            let detail = format!(
                "there is not enough memory for the list of containers: raise the memory limit of {} MiB, \
                 or search with portolan records",
                error.limit_mib
            );
            failure(503, detail)
        })?;
    Ok(console.members.containers(search, is_authorized).await)
}

fn page(frame: PageLayout, list: &ContainerList) -> AdminResponse {
    let ContainerList {
        items,
        sites,
        notes,
        ..
    } = list;
    let shown_sites = sites.get(..MAX_ROWS).unwrap_or(sites);
    let (named, unnamed) = items.split_at(items.partition_point(|item| !item.names.is_empty()));
    let named = named.get(..MAX_ROWS).unwrap_or(named);
    let unnamed = unnamed.get(..MAX_ROWS).unwrap_or(unnamed);
    let noun = if frame.parameter("q").is_empty() {
        "container"
    } else {
        "matching container"
    };
    let mut title = count(items.len(), noun);
    if !sites.is_empty() {
        title = format!("{title}, {}", count(sites.len(), "site"));
    }
    AdminResponse::Page(render(&ContainersPage {
        frame: frame.with_title(&title),
        hosts: named
            .chunk_by(|left, right| left.host == right.host)
            .collect(),
        unnamed,
        omitted: items.len() - named.len() - unnamed.len(),
        site_hosts: shown_sites
            .chunk_by(|left, right| left.owner.host == right.owner.host)
            .collect(),
        omitted_sites: sites.len() - shown_sites.len(),
        notes,
    }))
}

fn projects(items: &[ContainerItem]) -> impl Iterator<Item = &[ContainerItem]> {
    items.chunk_by(|left, right| left.project == right.project)
}

fn explain_link(name: &str) -> String {
    link("explain", &[("name", name)])
}
