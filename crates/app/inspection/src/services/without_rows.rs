//! The items to which their inventory gives no rows, such as the sites that a rule leaves out.

use portolan_proto::Name;
use portolan_source::{Inventory, NoRowsReason};
use portolan_table::{ItemLink, ItemState, LocalSource, PageUrl};
use serde::{Deserialize, Serialize};

use super::facts::ServiceFacts;
use super::{ServiceCollector, ServiceKey};
use crate::RecordProvenance;
use crate::active::ActiveConfigSnapshot;
use crate::items::ServiceState;

/// An item without rows, in the form in which members send it to each other.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ItemWithoutRows {
    /// The name of the item.
    item: String,
    /// The DNS name that it would have.
    name: String,
    /// Its description, whose host is empty if that is the member's.
    owner: RecordProvenance,
    state: ServiceState,
    /// A clause, and not a word, because a later release may have more reasons.
    why: String,
    /// The sentence that says how it gets the name, unless only `explain` can tell.
    remedy: Option<String>,
    /// The URL of the page that manages it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    page: Option<String>,
}

impl ItemWithoutRows {
    fn new(source: &LocalSource, reason: NoRowsReason) -> Self {
        let (name, why, remedy) = match reason {
            NoRowsReason::Site(site) => (site.name, site.reason.to_string(), None),
            NoRowsReason::Other { name, why, remedy } => (name, why, Some(remedy)),
        };
        Self {
            item: source.name.to_string(),
            name: name.to_string(),
            owner: RecordProvenance::new(source.kind, source.details(), ""),
            state: match source.facts().state {
                ItemState::Running => ServiceState::LeftOut,
                state => state.into(),
            },
            why,
            remedy,
            page: match &source.facts().link {
                Some(ItemLink::Page(url)) => Some(url.as_str().to_owned()),
                _ => None,
            },
        }
    }
}

impl ServiceCollector {
    /// Adds an item of this member or of another `member`, unless its name is invalid.
    pub(super) fn add_item_without_rows(&mut self, item: ItemWithoutRows, member: Option<&str>) {
        let Ok(name) = item.name.parse::<Name>() else {
            return;
        };
        let mut reason = format!("It is left out because {}.", item.why);
        if !item.owner.source_kind().is_external
            && self.config.has_local_records(&name, &self.table)
        {
            reason.push_str(" Another source has the name.");
        } else if let Some(remedy) = &item.remedy {
            reason = format!("{reason} {remedy}");
        } else if let Some(member) = member {
            reason = format!("{reason} On {member}, portolan explain says how to serve it anyway.");
        }

        let mut owner = item.owner;
        owner.link = None;
        if let Some(member) = member {
            member.clone_into(&mut owner.host);
            owner.here = false;
        } else if owner.here {
            owner.host.clone_from(&self.own_host);
        }
        let key = ServiceKey::new(&owner, item.item);
        let page = item.page.as_deref().and_then(PageUrl::new);
        // Another proxy on the same host may serve the name.
        self.rows
            .entry(key)
            .or_insert_with(|| ServiceFacts::without_rows(owner, page, &name, item.state, reason));
    }
}

impl ActiveConfigSnapshot {
    /// Returns the first `limit` items that have no rows.
    pub(crate) fn items_without_rows(&self, limit: usize) -> Vec<ItemWithoutRows> {
        self.inventories()
            .flat_map(|inventory| inventory.items_without_rows(limit))
            .take(limit)
            .map(|(source, reason)| ItemWithoutRows::new(&source, reason))
            .collect()
    }

    pub(super) fn count_items_without_rows(&self) -> usize {
        self.inventories().map(Inventory::count_without_rows).sum()
    }

    fn inventories(&self) -> impl Iterator<Item = &Inventory> {
        self.sources
            .iter()
            .filter(|source| source.definition.kinds.iter().any(|kind| kind.is_service))
            .filter_map(|source| source.inspector.inventory())
    }
}
