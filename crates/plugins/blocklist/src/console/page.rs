//! The page `/block`, and the parts that other pages share with it.

pub(super) mod client;
mod exceptions;
pub(super) mod family;
pub(super) mod groups;
mod lists;
mod services;

use std::time::Duration;

use askama::Template;
use portolan_admin::handler::{get, handler};
use portolan_admin::url::link;
use portolan_admin::{AdminRequest, AdminResponse, AdminRoute, RouteMethod};
use portolan_clients::{ClientId, ClientName, ClientPattern, MacAddress};
use portolan_console::Console;
use portolan_console::page::render;
use portolan_console::page::view::PageLayout;
use portolan_filtering::index::HouseholdIndex;
use portolan_household::catalog::{CATALOG, CatalogEntry};
use portolan_household::rule::Rule;
use portolan_household::{Audience, Schedule};
use portolan_inspection::clients::selection::known_clients;
use portolan_inspection::text::search::contains_search;
use portolan_inspection::text::{capitalize, count, grouped};

use self::exceptions::RowExceptions;
use super::BlockingConsole;
use super::device_names::DeviceNames;
use super::form::{DAYS, GROUP_CHOICE};
use super::items::{BlockListItem, BlockPauseItem, BlockRuleItem};
use super::outlook::{ClockTime, shown_client};
use super::protection::{STILL_ON_IN_GENERAL, still_on};
use crate::BlocklistService;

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
    /// The sentence that names the lists and rules which stay on during a pause.
    still_on: String,
    /// The groups for which all lists are switched off, if the reader may see them.
    unfiltered: Vec<String>,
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
    index: &'a HouseholdIndex,
    /// The number of pauses that are not shown.
    more: usize,
    /// The list to offer to a server that has none.
    first_list: Option<&'static CatalogEntry>,
}

/// The rules on a page.
struct RuleTable {
    rows: Vec<RuleRow>,
    exceptions: RowExceptions,
    /// The number of rules that are not shown.
    more: usize,
}

/// A rule with the words in which a page shows it.
struct RuleRow {
    rule: BlockRuleItem,
    /// The text of its names.
    names: String,
    /// The name of its service, if it is for one.
    service: Option<String>,
    /// The clients to which the rule applies. A device is shown with its label.
    audience: String,
    /// Its weekly times; empty if it has none.
    times: String,
}

pub(super) fn banners(service: &BlocklistService, console: &Console, frame: &PageLayout) -> String {
    let mut pauses = service.pause_items();
    let total = pauses.len();
    pauses.retain(|pause| frame.rights.is_authorized() || pause.is_for_all());
    pauses.sort_by_key(|pause| !pause.is_for_all());
    if frame.section != "block" {
        pauses.truncate(MAX_BANNERS);
    }
    let first_list = match &*frame.section {
        "" | "block" if service.lists().is_empty() => CATALOG.first(),
        _ => None,
    };
    render(&Banners {
        console,
        frame,
        index: &service.index(),
        more: total - pauses.len(),
        pauses,
        first_list,
    })
}

/// Returns the state of blocking as a headline without its full stop.
fn title(service: &BlocklistService) -> &'static str {
    if !service.is_configured() {
        "Blocking is off"
    } else if service.pause_items().iter().any(BlockPauseItem::is_for_all) {
        "Blocking is paused"
    } else if are_lists_off(service) {
        "The lists are switched off"
    } else if service.lists().is_empty() {
        "No ads are blocked yet"
    } else {
        "Blocking is on"
    }
}

/// Returns whether there are lists, but switches keep all of them from blocking.
fn are_lists_off(service: &BlocklistService) -> bool {
    let index = service.index();
    let lists = service.lists();
    !lists.is_empty()
        && (lists.iter().all(|list| list.is_disabled)
            || index.groups().all(|group| !group.settings.filtering))
}

/// Words a weekly time such as `mon-fri 13:00-18:00` as `Mon–Fri 13:00–18:00`.
fn weekly_time(schedule: &str) -> String {
    let text = match schedule.split_once(' ') {
        Some((days, hours)) => {
            let days: String = days.split_inclusive([',', '-']).map(capitalize).collect();
            format!("{} {hours}", days.replace(',', ", "))
        }
        None => format!("daily {schedule}"),
    };
    text.replace('-', "–")
}

fn weekly_times(schedules: &[Schedule]) -> String {
    schedules
        .iter()
        .map(|schedule| weekly_time(&schedule.to_string()))
        .collect::<Vec<_>>()
        .join(" and ")
}

/// Says what a pause for an audience does not lift.
fn pause_hint(index: &HouseholdIndex, audience: &Audience, is_authorized: bool) -> String {
    if is_authorized {
        still_on(index, audience).unwrap_or_default()
    } else {
        STILL_ON_IN_GENERAL.to_owned()
    }
}

impl BlockingConsole {
    pub(super) fn page_routes(&self) -> [AdminRoute; 5] {
        let private = |path, page: fn(&Self, &AdminRequest) -> AdminResponse| {
            let page = handler(&(self.clone(), page), async |(state, page), request| {
                page(&state, &request)
            });
            self.console.authorized_route(RouteMethod::Get, path, page)
        };
        let group = handler(self, async |state, request| {
            state.group_page(&request).await
        });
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
            self.console
                .authorized_route(RouteMethod::Get, "/group", group),
        ]
    }

    pub(super) async fn block_page(&self, request: &AdminRequest) -> AdminResponse {
        let is_configured = self.service.is_configured();
        let mut frame = self
            .console
            .page_layout(request)
            .with_title(title(&self.service));
        let is_authorized = frame.rights.is_authorized();
        let index = self.service.index();
        let lists = self.block_lists(is_authorized);
        frame.has_problem = lists.iter().any(|list| list.error.is_some());
        let search = frame.parameter("q").trim().to_lowercase();
        let devices = DeviceNames::new(&index.household, &self.console.view.clients.identities());
        let is_found = |rule: &Rule| {
            let Rule {
                names,
                audience,
                comment,
                ..
            } = rule;
            if search.is_empty() {
                return true;
            }
            let audience = audience.to_string();
            let device = devices.get(&audience).unwrap_or_default();
            let text = format!("{names} {audience} {device} {comment}");
            contains_search(&text.to_lowercase(), &search)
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
                    .devices
                    .client_choices("", |device| device.key.clone())
                    .await,
            );
        }
        let unfiltered = index
            .groups()
            .filter(|group| is_authorized && !lists.is_empty() && !group.settings.filtering)
            .map(|group| group.settings.name.to_string())
            .collect();
        AdminResponse::Page(render(&BlockPage {
            still_on: pause_hint(&index, &Audience::All, is_authorized),
            unfiltered,
            frame,
            is_configured,
            blocked_queries: self.service.blocked_queries(),
            audiences,
            lists,
            rules: RuleTable::new(&index, |rule| is_authorized && is_found(rule))
                .with_device_names(&devices),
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
                &self.console.view.clients,
                &ClientPattern::Id(ClientId::Mac(mac)),
            )
            .into_iter()
            .next()
        });
        let client = device.map(|device| device.to_string()).or_else(|| {
            Some(shown_client(
                &self.index.household,
                &pause.client.as_ref()?.parse().ok()?,
            ))
        });
        BlockPauseItem {
            client,
            ..pause.clone()
        }
        .sentence()
    }

    fn still_on(&self, pause: &BlockPauseItem) -> String {
        let audience = pause
            .group
            .as_deref()
            .and_then(ClientName::parse)
            .map(Audience::Group)
            .or_else(|| Some(Audience::Clients(pause.client.as_ref()?.parse().ok()?)))
            .unwrap_or(Audience::All);
        pause_hint(self.index, &audience, self.frame.rights.is_authorized())
    }
}

impl BlockPage {
    fn summary(&self) -> String {
        let enabled = || self.lists.iter().filter(|list| !list.disabled);
        if enabled().next().is_none() {
            return "No list is in use.".to_owned();
        }
        let rules: usize = enabled().map(|list| list.rules).sum();
        format!(
            "{} in {}.",
            count(rules, "rule"),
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
        let mut rows: Vec<_> = wanted
            .by_ref()
            .take(MAX_RULES)
            .map(|rule| RuleRow::new(index, rule, &rule.author))
            .collect();
        rows.sort_unstable_by(|left, right| left.rule.cmp(&right.rule));
        Self {
            rows,
            exceptions: RowExceptions::default(),
            more: wanted.count(),
        }
    }

    /// Shows the name of each device before its MAC address.
    fn with_device_names(mut self, names: &DeviceNames) -> Self {
        for row in &mut self.rows {
            let rule = row.rule.clone().with_client_name(names);
            if rule.client_name.is_some() {
                row.audience = rule.shown_clients();
            }
        }
        self
    }
}

impl RuleRow {
    fn new(index: &HouseholdIndex, rule: &Rule, author: &str) -> Self {
        let item = BlockRuleItem::new(rule, author);
        Self {
            service: rule.names.service().map(|id| index.service_name(id)),
            audience: match rule.audience.pattern() {
                Some(pattern) => shown_client(&index.household, pattern),
                None => item.clients(),
            },
            times: weekly_times(rule.time.schedules()),
            names: rule.names.to_string(),
            rule: item,
        }
    }
}

impl BlockRuleItem {
    fn end(&self) -> Option<ClockTime> {
        Some(ClockTime::after(
            Duration::from_secs(self.remaining_s?),
            None,
        ))
    }

    /// Returns whether the rule is for one name, which can be explained.
    fn is_for_name(&self) -> bool {
        self.name.ends_with('.')
    }

    fn explain_link(&self) -> String {
        link("explain", &[("name", self.display_name())])
    }
}
