//! The page `/block`, and the parts that other pages share with it.

pub(super) mod client;
pub(super) mod groups;
mod lists;

use askama::Template;
use portolan_clients::{ClientId, ClientPattern, MacAddress};
use portolan_console::Console;
use portolan_console::clients::selection::known_clients;
use portolan_console::http::{get, handler};
use portolan_console::page::render;
use portolan_console::page::view::{PageLayout, link};
use portolan_console::text::{count, grouped};
use portolan_household::catalog::{CATALOG, CatalogEntry};
use portolan_household::rule::Rule;
use portolan_telemetry::admin::{AdminRequest, AdminResponse, AdminRoute, RouteMethod};

use super::BlockingConsole;
use super::form::GROUP_CHOICE;
use super::items::{BlockListItem, BlockPauseItem, BlockRuleItem};
use crate::BlocklistService;
use crate::index::HouseholdIndex;

/// The maximum number of rules on a page. The search finds the others.
const MAX_RULES: usize = 100;

/// The number of pauses at the top of a page. The page `/block` has all.
const MAX_BANNERS: usize = 3;

#[derive(Template)]
#[template(path = "block.html")]
struct BlockPage {
    frame: PageLayout,
    is_configured: bool,
    blocked_queries: u64,
    /// The groups and clients to pick from.
    audiences: Vec<[String; 2]>,
    lists: Vec<BlockListItem>,
    rules: RuleTable,
    /// The text that the rules contain.
    search: String,
}

#[derive(Template)]
#[template(path = "banners.html")]
struct Banners<'a> {
    console: &'a Console,
    frame: &'a PageLayout,
    pauses: Vec<BlockPauseItem>,
    /// The number of pauses that are not shown.
    more: usize,
    /// The list to offer to a server that has none.
    first_list: Option<&'static CatalogEntry>,
}

/// The rules on a page.
struct RuleTable {
    rows: Vec<BlockRuleItem>,
    /// The number of rules that are not shown.
    more: usize,
}

pub(super) fn banners(service: &BlocklistService, console: &Console, frame: &PageLayout) -> String {
    let mut pauses = service.pause_items();
    let total = pauses.len();
    pauses.retain(|pause| frame.rights.is_authorized() || pause.is_for_all());
    pauses.sort_by_key(|pause| !pause.is_for_all());
    if frame.section != "block" {
        pauses.truncate(MAX_BANNERS);
    }
    let first_list = CATALOG
        .first()
        .filter(|_| matches!(&*frame.section, "" | "block") && service.lists().is_empty());
    render(&Banners {
        console,
        frame,
        more: total - pauses.len(),
        pauses,
        first_list,
    })
}

impl BlockingConsole {
    pub(super) fn page_routes(&self) -> [AdminRoute; 5] {
        let private = |path, page: fn(&Self, &AdminRequest) -> AdminResponse| {
            let page = handler(&(self.clone(), page), async |(state, page), request| {
                page(&state, &request)
            });
            self.console.authorized_route(RouteMethod::Get, path, page)
        };
        let form = handler(self, async |state, request| {
            state.submit_block_form(&request).await
        });
        [
            get("/block", self, async |state, request| {
                state.block_page(&request).await
            }),
            self.console
                .authorized_route(RouteMethod::Post, "/block", form),
            private("/lists", Self::catalog_page),
            private("/list", Self::list_page),
            private("/group", Self::group_page),
        ]
    }

    pub(super) async fn block_page(&self, request: &AdminRequest) -> AdminResponse {
        let is_configured = self.service.is_configured();
        let title = match self
            .service
            .pause_items()
            .iter()
            .any(BlockPauseItem::is_for_all)
        {
            _ if !is_configured => "Blocking is off",
            true => "Blocking is paused",
            false => "Blocking is on",
        };
        let mut frame = self.console.page_layout(request).with_title(title);
        let (index, lists) = (self.service.index(), self.block_lists());
        frame.has_problem = lists.iter().any(|list| list.error.is_some());
        let search = frame.parameter("q").trim().to_lowercase();
        let is_authorized = frame.rights.is_authorized();
        let is_found = |Rule {
                            names,
                            audience,
                            comment,
                            ..
                        }: &Rule| {
            search.is_empty()
                || format!("{names} {audience} {comment}")
                    .to_lowercase()
                    .contains(&search)
        };
        let mut audiences = Vec::new();
        if is_authorized {
            audiences.extend(index.groups().map(|group| {
                [
                    format!("{GROUP_CHOICE}{}", group.settings.name),
                    format!("Group {}", group.settings.name),
                ]
            }));
            audiences.extend(
                self.console
                    .client_choices("", |device| device.key.clone())
                    .await,
            );
        }
        AdminResponse::Page(render(&BlockPage {
            frame,
            is_configured,
            blocked_queries: self.service.blocked_queries(),
            audiences,
            lists,
            rules: RuleTable::new(&index, |rule| is_authorized && is_found(rule)),
            search,
        }))
    }
}

impl Banners<'_> {
    /// Describes a pause, with the name of a device in place of its MAC address.
    fn sentence(&self, pause: &BlockPauseItem) -> String {
        let mac = pause.client.as_deref().and_then(MacAddress::parse);
        let device = mac.and_then(|mac| {
            known_clients(
                &self.console.handles().clients,
                &ClientPattern::Id(ClientId::Mac(mac)),
            )
            .into_iter()
            .next()
        });
        let client = device
            .map(|device| device.to_string())
            .or_else(|| pause.client.clone());
        BlockPauseItem {
            client,
            ..pause.clone()
        }
        .sentence()
    }
}

impl BlockPage {
    fn summary(&self) -> String {
        let enabled = || self.lists.iter().filter(|list| !list.disabled);
        let rules: usize = enabled().map(|list| list.rules).sum();
        format!(
            "{} {} in {}.",
            grouped(rules),
            if rules == 1 { "rule" } else { "rules" },
            count(enabled().count(), "list")
        )
    }
}

impl RuleTable {
    fn new(index: &HouseholdIndex, is_wanted: impl Fn(&Rule) -> bool) -> Self {
        let mut wanted = index
            .household
            .rules()
            .iter()
            .filter(|rule| is_wanted(rule));
        let mut rows = Vec::from_iter(
            wanted
                .by_ref()
                .take(MAX_RULES)
                .map(|rule| BlockRuleItem::new(rule, &rule.author)),
        );
        rows.sort_unstable();
        Self {
            rows,
            more: wanted.count(),
        }
    }
}

impl BlockRuleItem {
    fn explain_link(&self) -> String {
        link("explain", &[("name", self.display_name())])
    }
}
