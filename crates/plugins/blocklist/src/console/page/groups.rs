//! The groups above the list of clients, and the page of one group.

use askama::Template;
use portolan_admin::url::link;
use portolan_admin::{AdminRequest, AdminResponse};
use portolan_console::page::render;
use portolan_console::page::view::PageLayout;
use portolan_filtering::index::HouseholdIndex;
use portolan_household::Audience;
use portolan_household::catalog::CATALOG;
use portolan_household::group::DEFAULT_GROUP;
use portolan_inspection::text::{count, grouped};
use portolan_runtime::clock::now;

use super::family::OfflineSubject;
use super::services::ServiceRows;
use super::{RuleRow, RuleTable, weekly_time};
use crate::console::BlockingConsole;
use crate::console::form::DAYS;
use crate::console::items::{BlockListItem, GroupItem};
use crate::console::outlook::{Outlook, named_client};

#[derive(Template)]
#[template(path = "groups.html")]
struct GroupCards<'a> {
    frame: &'a PageLayout,
    groups: Vec<GroupItem>,
}

#[derive(Template)]
#[template(path = "group.html")]
struct GroupPage {
    frame: PageLayout,
    group: GroupItem,
    subject: OfflineSubject,
    clients: Vec<OfflineSubject>,
    services: ServiceRows,
    /// The time zone of the group; empty if it has none.
    time_zone: String,
    protections: Vec<ProtectionSwitch>,
    /// Each other list, and whether it applies to the group.
    lists: Vec<(BlockListItem, bool)>,
    rules: RuleTable,
}

/// The switch for a list of the catalog, which adds the list when it is first turned on.
struct ProtectionSwitch {
    label: &'static str,
    hint: &'static str,
    /// The name in the catalog.
    source: &'static str,
    /// The list if it has been added, and whether it applies to the group.
    added: Option<(BlockListItem, bool)>,
}

/// The name in the catalog, the label and the hint of each [`ProtectionSwitch`].
const PROTECTIONS: [[&str; 3]; 2] = [
    [
        "hagezi-adult",
        "Block adult sites",
        "Sites that are known for pornography",
    ],
    [
        "hagezi-bypass",
        "Block bypassing",
        "Encrypted DNS, proxies and VPNs, also those for work",
    ],
];

pub(in crate::console) fn cards(index: &HouseholdIndex, frame: &PageLayout) -> String {
    let groups = index.groups().map(|group| GroupItem::new(index, group));
    render(&GroupCards {
        frame,
        groups: groups.collect(),
    })
}

impl BlockingConsole {
    pub(in crate::console) async fn group_page(&self, request: &AdminRequest) -> AdminResponse {
        let frame = self.console.page_layout(request).below("clients");
        let index = self.service.index();
        let name = frame.parameter("name");
        let Some(group) = index
            .groups()
            .find(|group| group.settings.name.as_str() == name)
        else {
            return frame.not_found("group");
        };
        let mut lists: Vec<_> = self
            .block_lists(true)
            .into_iter()
            .map(|list| {
                let applies = index
                    .household
                    .list(&list.name)
                    .is_none_or(|added| added.applies_to(group.settings.name));
                (list, applies)
            })
            .collect();
        let protections = PROTECTIONS.map(|[source, label, hint]| {
            let is_catalog_list = |list: &BlockListItem| {
                list.is_blocklist()
                    && CATALOG
                        .iter()
                        .any(|entry| entry.name == source && entry.url == list.source)
            };
            let added = lists
                .extract_if(.., |(list, _)| is_catalog_list(list))
                .next();
            ProtectionSwitch {
                label,
                hint,
                source,
                added,
            }
        });
        let services = self
            .service_rows(
                group.settings.name,
                frame.parameter("service").trim().to_owned(),
            )
            .await;
        let exceptions = self.row_exceptions(group.settings.name).await;
        let clients = index
            .household
            .clients_of(group.settings.name)
            .map(|client| {
                let identity = named_client(client.name, &client.ids);
                OfflineSubject {
                    label: client.shown_name().to_owned(),
                    key: client.name.to_string(),
                    is_group: false,
                    outlook: Outlook::new(index.state_of(&identity, now()), group),
                }
            })
            .collect();
        AdminResponse::Page(render(&GroupPage {
            subject: OfflineSubject::of_group(group),
            clients,
            services,
            frame: frame.with_title(&format!("Group {name}")),
            group: GroupItem::new(&index, group),
            time_zone: group.settings.time_zone.clone().unwrap_or_default(),
            protections: protections.into(),
            lists,
            rules: RuleTable {
                exceptions,
                ..RuleTable::new(&index, |rule| {
                    rule.audience == Audience::Group(group.settings.name)
                        && rule.names.service().is_none()
                })
            },
        }))
    }
}

impl GroupItem {
    pub(super) fn link(&self) -> String {
        link("group", &[("name", &self.name)])
    }

    pub(in crate::console) fn is_default(&self) -> bool {
        self.name == DEFAULT_GROUP
    }

    fn size(&self) -> String {
        if self.is_default() {
            "all other devices".to_owned()
        } else {
            count(self.clients.len(), "device")
        }
    }
}
