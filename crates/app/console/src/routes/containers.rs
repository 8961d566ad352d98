//! The page and the API route that list the containers of all members.

use askama::Template;
use portolan_admin::error::{RequestError, failure};
use portolan_admin::handler::{get, respond};
use portolan_admin::url::link;
use portolan_admin::{AdminRequest, AdminResponse, AdminRoute, fields};
use portolan_inspection::containers::{ContainerItem, ContainerList, SiteItem};
use portolan_inspection::text::count;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::Console;
use crate::page::layout::PageLayout;
use crate::page::render;

#[derive(Deserialize, JsonSchema)]
pub(super) struct ContainerSearch {
    /// Words to find in the host, project, container, names, addresses, ports or state.
    q: Option<String>,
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
    [
        get(
            "/containers",
            console,
            async |console, request| match list(&console, &request).await {
                Ok(list) => page(console.page_layout(&request), &list),
                Err(error) => console.error_page(&request, error),
            },
        ),
        get("/api/v1/containers", console, async |console, request| {
            respond(list(&console, &request).await.map(|mut list| {
                list.notes.extend(
                    request
                        .identity
                        .author()
                        .is_none()
                        .then(|| NOT_AUTHORIZED.to_owned()),
                );
                list
            }))
        }),
    ]
    .map(AdminRoute::in_turn)
}

async fn list(console: &Console, request: &AdminRequest) -> Result<ContainerList, RequestError> {
    let search = fields::read::<ContainerSearch>(&request.query)?
        .q
        .unwrap_or_default();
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
    Ok(console.members.containers(&search, is_authorized).await)
}

fn page(frame: PageLayout, list: &ContainerList) -> AdminResponse {
    let ContainerList {
        items,
        sites,
        notes,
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
