//! The content of a file `recovery/HASH.items`.
//!
//! The version and the checksum are those of [`RecoveryFile`](portolan_state::RecoveryFile). Readers skip
//! fields that they do not know, and items of a kind or layer that their source does not have.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

use portolan_memory::{GrowthBudget, NotEnoughMemory};
use portolan_proto::Rdata;
use portolan_table::{
    AddressOrigin, ItemFacts, ItemLink, ItemPlace, ItemState, LocalSource, PageUrl, RecordRow,
    RowStanding, SitePort, SourceKind, TableLayerId,
};
use serde::{Deserialize, Serialize};

use super::StoredCopy;
use crate::Item;

/// The items of one source.
#[derive(Debug, Hash, Serialize, Deserialize)]
pub(crate) struct StoredItems {
    /// The last day since 1970 on which they were known to be right.
    day: u64,
    host_addresses: Vec<IpAddr>,
    /// The texts that many items have in common. An item refers to them by their indexes.
    texts: Vec<String>,
    items: Vec<StoredItem>,
}

#[derive(Debug, Hash, Serialize, Deserialize)]
struct StoredItem {
    /// The index of the text with the word of its kind.
    kind: u32,
    /// The index of the text with the name of its group.
    group: u32,
    /// The position of its layer among those of the source.
    layer: u8,
    #[serde(default, skip_serializing_if = "str::is_empty")]
    id: Box<str>,
    name: Box<str>,
    /// The index of the text with its place, and its line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    place: Option<(u32, Option<u32>)>,
    /// The number of a site's port, and whether it has TLS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    port: Option<(u16, bool)>,
    /// Whether that port is a guess.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    probable: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    page: Option<Box<str>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    backend: Option<Box<str>>,
    /// Its state, unless it runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    state: Option<StoredState>,
    /// Where its addresses were found.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    origin: Option<StoredOrigin>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    standby: bool,
    /// The owner, the TTL and the value of each row.
    rows: Box<[(Box<str>, u32, StoredValue)]>,
}

#[derive(Debug, Hash, Serialize, Deserialize)]
#[serde(untagged)]
enum StoredValue {
    Address(IpAddr),
    Alias { alias: Box<str> },
    Pointer { pointer: Box<str> },
}

#[derive(Clone, Copy, Debug, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum StoredState {
    Unhealthy,
    Restarting,
    Stopped,
}

#[derive(Clone, Copy, Debug, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum StoredOrigin {
    Reported,
    Neighbor,
    Configured,
}

/// The number of rows that are stored. That many of the usual length fit into a file.
pub(super) const MAX_ROWS: usize = 100_000;

/// The most memory that a row takes while it is compared with the existing file and written.
const ROW_BYTES: usize = 800;

impl StoredItems {
    /// Converts the first [`MAX_ROWS`] rows of `items`, without their placeholders.
    pub(super) fn encode(
        items: impl Iterator<Item = Item>,
        layers: &[TableLayerId],
        host_addresses: &[IpAddr],
        day: u64,
    ) -> Result<Self, NotEnoughMemory> {
        let mut stored = Self {
            day,
            host_addresses: host_addresses.to_vec(),
            texts: Vec::new(),
            items: Vec::new(),
        };
        let mut indexes = HashMap::new();
        let mut index_of = |text: &str| match indexes.get(text) {
            Some(&index) => index,
            None => {
                let index = u32::try_from(stored.texts.len()).unwrap_or(u32::MAX);
                stored.texts.push(text.to_owned());
                indexes.insert(text.to_owned(), index);
                index
            }
        };
        let mut budget = GrowthBudget::default();
        let mut room = MAX_ROWS;
        for mut item in items {
            item.rows.retain(|row| !row.is_placeholder());
            item.rows.truncate(room);
            room -= item.rows.len();
            if let Err(error) = budget.spend(item.rows.len() * ROW_BYTES) {
                budget.give_up();
                return Err(error);
            }
            stored
                .items
                .extend(StoredItem::encode(&item, layers, &mut index_of));
        }
        // The memory is free again after the write.
        budget.give_up();
        Ok(stored)
    }

    pub(super) fn decode(
        self,
        kinds: &[&'static SourceKind],
        layers: &[TableLayerId],
    ) -> StoredCopy {
        let texts: Vec<Arc<str>> = self.texts.into_iter().map(Arc::from).collect();
        let items = self
            .items
            .into_iter()
            .filter_map(|item| item.decode(&texts, kinds, layers))
            .collect();
        StoredCopy {
            items,
            host_addresses: self.host_addresses,
            day: self.day,
        }
    }
}

impl StoredItem {
    /// Converts an item, unless it has no rows. `index_of` returns the index of a text.
    fn encode(
        item: &Item,
        layers: &[TableLayerId],
        index_of: &mut impl FnMut(&str) -> u32,
    ) -> Option<Self> {
        let standby = item.rows.first()?.state.standing == RowStanding::Standby;
        let layer = layers.iter().position(|layer| *layer == item.layer)?;
        let source = &item.source;
        let facts = source.facts();
        let page = match &facts.link {
            Some(ItemLink::Page(url)) => Some(url.as_str().into()),
            _ => None,
        };
        let state = match facts.state {
            ItemState::Running => None,
            ItemState::Unhealthy => Some(StoredState::Unhealthy),
            ItemState::Restarting => Some(StoredState::Restarting),
            ItemState::Stopped => Some(StoredState::Stopped),
        };
        let origin = facts.address_origin.map(|origin| match origin {
            AddressOrigin::Reported => StoredOrigin::Reported,
            AddressOrigin::Neighbor => StoredOrigin::Neighbor,
            AddressOrigin::Configured => StoredOrigin::Configured,
        });
        let rows = item
            .rows
            .iter()
            .map(|row| (row.owner.to_string().into(), row.ttl, (&row.rdata).into()))
            .collect();
        Some(Self {
            kind: index_of(source.kind.word),
            group: index_of(&source.group),
            layer: u8::try_from(layer).ok()?,
            id: (*source.id).into(),
            name: (*source.name).into(),
            place: facts
                .place
                .as_ref()
                .map(|place| (index_of(&place.name), place.line)),
            port: facts.site_port().map(|port| (port.number, port.is_https)),
            probable: matches!(facts.link, Some(ItemLink::ProbableSite(_))),
            page,
            backend: facts.backend.as_deref().map(Box::from),
            state,
            origin,
            standby,
            rows,
        })
    }

    fn decode(
        self,
        texts: &[Arc<str>],
        kinds: &[&'static SourceKind],
        layers: &[TableLayerId],
    ) -> Option<Item> {
        let text = |index: u32| texts.get(usize::try_from(index).ok()?).cloned();
        let word = text(self.kind)?;
        let kind = kinds.iter().find(|kind| *kind.word == *word)?;
        let port = self
            .port
            .map(|(number, is_https)| SitePort { number, is_https });
        let link = match (port, &self.page) {
            (Some(port), _) if self.probable => Some(ItemLink::ProbableSite(port)),
            (Some(port), _) => Some(ItemLink::Site(port)),
            (None, Some(page)) => PageUrl::new(page).map(ItemLink::Page),
            (None, None) => None,
        };
        let state = match self.state {
            None => ItemState::Running,
            Some(StoredState::Unhealthy) => ItemState::Unhealthy,
            Some(StoredState::Restarting) => ItemState::Restarting,
            Some(StoredState::Stopped) => ItemState::Stopped,
        };
        let address_origin = self.origin.map(|origin| match origin {
            StoredOrigin::Reported => AddressOrigin::Reported,
            StoredOrigin::Neighbor => AddressOrigin::Neighbor,
            StoredOrigin::Configured => AddressOrigin::Configured,
        });
        let place = self.place.and_then(|(index, line)| {
            let name = text(index)?;
            Some(ItemPlace { name, line })
        });
        let mut source =
            LocalSource::new(kind, text(self.group)?, self.name.into()).with_facts(ItemFacts {
                place,
                link,
                backend: self.backend.map(Arc::from),
                state,
                address_origin,
            });
        if !self.id.is_empty() {
            source.id = self.id.into();
        }

        let mut rows = Vec::with_capacity(self.rows.len());
        for (owner, ttl, value) in &self.rows {
            let row = RecordRow::new(owner.parse().ok()?, value.decode()?, *ttl);
            rows.push(if self.standby { row.standby() } else { row });
        }
        let layer = layers.get(usize::from(self.layer))?;
        Some(Item::new(source, *layer, rows))
    }
}

impl StoredValue {
    fn decode(&self) -> Option<Rdata> {
        Some(match self {
            Self::Address(address) => (*address).into(),
            Self::Alias { alias } => Rdata::Cname(alias.parse().ok()?),
            Self::Pointer { pointer } => Rdata::Ptr(pointer.parse().ok()?),
        })
    }
}

impl From<&Rdata> for StoredValue {
    fn from(rdata: &Rdata) -> Self {
        match rdata {
            Rdata::A(address) => Self::Address((*address).into()),
            Rdata::Aaaa(address) => Self::Address((*address).into()),
            Rdata::Cname(name) => Self::Alias {
                alias: name.to_string().into(),
            },
            Rdata::Ptr(name) => Self::Pointer {
                pointer: name.to_string().into(),
            },
        }
    }
}
