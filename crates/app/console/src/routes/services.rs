//! The pages and the API route that list the services of all members.

use std::sync::Arc;

use askama::Template;
use portolan_admin::error::RequestError;
use portolan_admin::fields::Fields;
use portolan_admin::handler::{get, respond};
use portolan_admin::url::link;
use portolan_admin::{AdminRequest, AdminResponse, AdminRoute, fields};
use portolan_inspection::list::PageRequest;
use portolan_inspection::services::{ServiceCounts, ServiceItem, ServiceList, ServiceSection};
use portolan_inspection::text::count;
use portolan_inspection::{ListPage, ListPager};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Console;
use crate::page::layout::PageLayout;
use crate::page::render;
use crate::parameters::{PageParameters, stale_cursor};
use crate::services::list_services;

#[derive(Deserialize, JsonSchema)]
pub(super) struct ServiceSearch {
    /// Words to find in the names, state, description, host, project, addresses, ports or backend.
    q: Option<String>,
}

#[derive(Deserialize, JsonSchema)]
struct PageSelection {
    q: Option<String>,
    /// The number of rows on the pages before this one.
    from: Option<usize>,
}

/// One of the two addresses of the page.
#[derive(Clone, Copy)]
struct PageScope {
    path: &'static str,
    noun: &'static str,
    includes: fn(&ServiceItem) -> bool,
}

#[derive(Template)]
#[template(path = "services.html")]
struct ServicesPage<'a> {
    frame: PageLayout,
    scope: PageScope,
    /// The sentence below the rows that says which ones the page has.
    summary: Option<String>,
    sections: Vec<PageSection<'a>>,
    notes: &'a [String],
    previous: Option<String>,
    next: Option<String>,
}

struct PageSection<'a> {
    heading: &'a str,
    /// Whether the heading is the host of all its rows.
    is_host: bool,
    items: &'a [&'a ServiceItem],
}

const ALL: PageScope = PageScope {
    path: "services",
    noun: "service",
    includes: |_| true,
};

const CONTAINERS: PageScope = PageScope {
    path: "containers",
    noun: "container",
    includes: ServiceItem::is_container,
};

const ROWS_PER_PAGE: usize = 200;

pub(super) const NOT_AUTHORIZED: &str = "Ports, backends and containers without a name are shown only to root, to the server's user, and with a token.";

pub(super) fn service_routes(console: &Console) -> [AdminRoute; 3] {
    let page = |path, scope| {
        get(path, console, move |console, request| async move {
            let shown = show(&console, &request, scope).await;
            shown.unwrap_or_else(|error| console.error_page(&request, error))
        })
    };
    let paged = (console.clone(), Arc::new(ListPager::new(&console.tasks)));
    [
        page("/services", ALL),
        page("/containers", CONTAINERS),
        get(
            "/api/v1/services",
            &paged,
            async |(console, pager), request| respond(api_list(&console, &pager, &request).await),
        ),
    ]
    .map(AdminRoute::in_turn)
}

/// The JSON of one page of the list.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ServiceList")]
pub struct ServicePage {
    /// The services that need a look, then the others by host and project, and those without a name last.
    pub items: Vec<ServiceItem>,
    /// The number of matching services on all pages.
    pub total: usize,
    /// The value of `after` that requests the next page. The last page has none.
    pub next: Option<String>,
    /// The size of the whole lab, whatever the search and the reader's rights. Only the first page is sure to have it.
    pub counts: Option<ServiceCounts>,
    /// A sentence for each reason why details are missing. Only the first page is sure to have them.
    pub notes: Vec<String>,
}

async fn api_list(
    console: &Console,
    pager: &ListPager<ServiceItem>,
    request: &AdminRequest,
) -> Result<ServicePage, RequestError> {
    let mut fields = Fields::parse(&request.query)?;
    let search = fields.take::<ServiceSearch>()?.q.unwrap_or_default();
    let wanted = PageRequest::from(fields.finish::<PageParameters<String>>()?);
    let is_authorized = request.identity.author().is_some();
    // A visitor must not continue a list that has the details for the owner.
    let list_id = format!("{is_authorized} {search}");
    if let Some(page) = pager.continued_page(&list_id, &wanted, ServiceItem::key) {
        return Ok(ServicePage::new(page, None, Vec::new()));
    }

    let ServiceList {
        mut items,
        counts,
        mut notes,
    } = list_services(console, is_authorized).await?;
    items.retain(|item| item.matches(&search));
    if !is_authorized {
        notes.push(NOT_AUTHORIZED.to_owned());
    }
    let page = pager
        .page_of(&list_id, &wanted, items, ServiceItem::key)
        .ok_or_else(stale_cursor)?;
    Ok(ServicePage::new(page, Some(counts), notes))
}

impl ServicePage {
    fn new(page: ListPage<ServiceItem>, counts: Option<ServiceCounts>, notes: Vec<String>) -> Self {
        Self {
            items: page.items,
            total: page.total,
            next: page.next,
            counts,
            notes,
        }
    }
}

async fn show(
    console: &Console,
    request: &AdminRequest,
    scope: PageScope,
) -> Result<AdminResponse, RequestError> {
    let selection = fields::read::<PageSelection>(&request.query)?;
    let search = selection.q.unwrap_or_default();
    let is_authorized = request.identity.author().is_some();
    let list = console.services.get(console, is_authorized).await?;
    let matching: Vec<_> = list
        .items
        .iter()
        .filter(|item| (scope.includes)(item) && item.matches(&search))
        .collect();

    // The list may have shrunk since the link was made.
    let last_page = matching.len().saturating_sub(1) / ROWS_PER_PAGE * ROWS_PER_PAGE;
    let start = selection.from.unwrap_or(0).min(last_page);
    let end = matching.len().min(start + ROWS_PER_PAGE);
    let page_link = |from: usize| link(scope.path, &[("q", &search), ("from", &from.to_string())]);
    let is_whole_lab = search.is_empty() && scope.path == ALL.path;
    let title = if is_whole_lab {
        list.counts.to_string()
    } else if search.is_empty() {
        count(matching.len(), scope.noun)
    } else {
        count(matching.len(), &format!("matching {}", scope.noun))
    };
    let frame = PageLayout {
        has_problem: list.counts.needing_look > 0,
        ..console
            .page_layout(request)
            .below(ALL.path)
            .with_title(&title)
    };
    Ok(AdminResponse::Page(render(&ServicesPage {
        frame,
        scope,
        summary: (matching.len() > ROWS_PER_PAGE)
            .then(|| format!("This page has the rows {} to {end}.", start + 1)),
        sections: matching[start..end]
            .chunk_by(|left, right| left.section() == right.section())
            .map(PageSection::new)
            .collect(),
        notes: &list.notes,
        previous: (start > 0).then(|| page_link(start.saturating_sub(ROWS_PER_PAGE))),
        next: (end < matching.len()).then(|| page_link(end)),
    })))
}

impl<'a> PageSection<'a> {
    /// Creates the section of `items`, which must not be empty.
    fn new(items: &'a [&'a ServiceItem]) -> Self {
        let (heading, is_host) = match items[0].section() {
            ServiceSection::NeedsLook => ("Need a look", false),
            ServiceSection::OwnHost(host) | ServiceSection::OtherHost(host) => (host, true),
            ServiceSection::Unnamed => ("Stopped or without a name", false),
        };
        Self {
            heading,
            is_host,
            items,
        }
    }

    /// Returns whether the heading is a member, and not a machine that only runs guests.
    fn is_member(&self) -> bool {
        self.is_host
            && self
                .items
                .iter()
                .any(|item| !item.owner.source_kind().is_external)
    }
}

fn explain_link(name: &str) -> String {
    link("explain", &[("name", name)])
}
