//! Imports the lists, and adds those that take the place of AdGuard's online services.

use std::collections::BTreeSet;

use portolan_clients::ClientName;
use portolan_household::catalog::CATALOG;
use portolan_household::group::default_name;
use portolan_household::list::GroupSelection;

use super::clients::Protection;
use crate::draft::{SetupDraft, SourceList};
use crate::node::ConfigNode;
use crate::notes::Importance;

/// The key and the name of each online service, and the list of the catalog that replaces it.
pub(super) const ONLINE_SERVICES: [(&str, &str, &str); 2] = [
    ("parental_enabled", "parental control", "hagezi-adult"),
    (
        "safebrowsing_enabled",
        "browsing security",
        "hagezi-threats",
    ),
];

pub(super) fn import(
    config: ConfigNode<'_>,
    groups: &[(ClientName, Protection)],
    draft: &mut SetupDraft,
) {
    let names = |is_wanted: &dyn Fn(Protection) -> bool| {
        groups
            .iter()
            .filter(|(_, protection)| is_wanted(*protection))
            .map(|(name, _)| *name)
            .collect::<BTreeSet<_>>()
    };
    // These groups filter only for the sake of a substitute.
    let without_lists = names(&|protection| protection.needs_lists() && !protection.uses_lists);
    for (key, is_allowlist) in [("filters", false), ("whitelist_filters", true)] {
        for list in config.get(key).items() {
            draft.add_list(SourceList {
                name: list.get("name").text(),
                url: list.get("url").or(list).text(),
                is_allowlist,
                groups: GroupSelection::AllExcept(without_lists.clone()),
                is_disabled: !list.get("enabled").is_set(),
            });
        }
    }

    for (position, (_, service, name)) in ONLINE_SERVICES.into_iter().enumerate() {
        let users = names(&|protection| protection.online_services[position]);
        if users.is_empty() {
            continue;
        }
        let Some(entry) = CATALOG.iter().find(|entry| entry.name == name) else {
            continue;
        };
        for group in &users {
            let advice = format_args!(
                "this is an online service of AdGuard; the list {name} is its substitute, and blocks similar but not the same sites"
            );
            draft.notes.differs(
                Importance::Protection,
                format_args!("{service} for the group {group}"),
                advice,
            );
        }
        let others = names(&|protection| !protection.online_services[position]);
        draft.add_list(SourceList {
            name: name.to_owned(),
            url: entry.url.to_owned(),
            is_allowlist: false,
            groups: if users.contains(&default_name()) {
                GroupSelection::AllExcept(others)
            } else {
                GroupSelection::Only(users)
            },
            is_disabled: false,
        });
    }
}
