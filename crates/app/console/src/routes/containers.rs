//! The API route that lists the containers of all members.

use std::sync::Arc;

use portolan_admin::error::RequestError;
use portolan_admin::fields::Fields;
use portolan_admin::handler::{get, respond};
use portolan_admin::{AdminRequest, AdminRoute};
use portolan_inspection::containers::{ContainerItem, ContainerList, SiteItem};
use portolan_inspection::list::PageRequest;
use portolan_inspection::{ListPage, ListPager};
use schemars::JsonSchema;
use serde::Deserialize;

use super::services::NOT_AUTHORIZED;
use crate::Console;
use crate::parameters::{PageParameters, stale_cursor};
use crate::services::list_services;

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

pub(super) fn container_route(console: &Console) -> AdminRoute {
    let paged = (console.clone(), Arc::new(ListPager::new(&console.tasks)));
    get(
        "/api/v1/containers",
        &paged,
        async |(console, pager), request| respond(api_list(&console, &pager, &request).await),
    )
    .in_turn()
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

    let services = list_services(console, is_authorized).await?;
    let mut all = ContainerList::of(services, &search, &console.view.host());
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
