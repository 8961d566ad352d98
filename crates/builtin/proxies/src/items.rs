//! Turns the decided sites into the items of the inventory.

use std::net::IpAddr;
use std::sync::Arc;

use portolan_source::{Item, NoRowsReason};
use portolan_table::{LocalSource, RecordRow, TableLayerId};

use crate::decision::{SiteOutcome, keep_best_links};
use crate::site::Site;
use crate::traefik::TRAEFIK_FILE;
use crate::words;

/// The settings that decide which items and rows the sites of a directive become.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ItemSettings {
    /// The layer for the wildcards that match any number of labels.
    pub(crate) any_depth: TableLayerId,
    /// The layer for the other wildcards and the exact names. In `any_depth`, an exact name would hide a wildcard
    /// from the names below it, which does not happen in a proxy.
    pub(crate) one_label: TableLayerId,
    pub(crate) grouping: SiteGrouping,
    pub(crate) ttl: u32,
    /// Whether the names point to the public address, and exist while that is not known.
    pub(crate) awaits_public_address: bool,
}

/// The unit that becomes one item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SiteGrouping {
    /// A name, with the facts of its site that has the best link.
    ByName,
    /// A file of Traefik.
    ByTraefikFile,
}

impl ItemSettings {
    /// Iterates over the items of `sites`, in their order. Each is built only when it is needed, because most of
    /// a large list are unchanged, or may not fit into the memory.
    pub(crate) fn items(
        self,
        sites: &[Site],
        mut outcomes: Vec<SiteOutcome>,
    ) -> impl Iterator<Item = Item> {
        if self.grouping == SiteGrouping::ByName {
            keep_best_links(sites, &mut outcomes);
        }
        let mut outcomes = outcomes.into_iter();
        let is_same_unit = move |one: &Site, next: &Site| {
            self.grouping == SiteGrouping::ByTraefikFile && one.place.file == next.place.file
        };
        sites
            .chunk_by(is_same_unit)
            .flat_map(move |unit| self.items_of_unit(unit.iter().zip(&mut outcomes)))
    }

    /// Returns an item for each layer in which the sites have names, and one for each site that is left out.
    fn items_of_unit<'s>(self, sites: impl Iterator<Item = (&'s Site, SiteOutcome)>) -> Vec<Item> {
        let mut served: Vec<Item> = Vec::new();
        let mut left_out = Vec::new();
        for (site, outcome) in sites {
            let layer = self.layer(site);
            match outcome {
                SiteOutcome::Served(addresses) => {
                    let rows = self.rows(site, &addresses);
                    match served.iter_mut().find(|item| item.layer == layer) {
                        Some(item) => item.rows.extend(rows),
                        None => served.push(Item::new(self.source(site), layer, rows)),
                    }
                }
                SiteOutcome::LeftOut(reason) => {
                    let reason = NoRowsReason::Site(*reason);
                    left_out.push(Item::without_rows(words::source_of(site), layer, reason));
                }
                SiteOutcome::Ignored => {}
            }
        }
        served.append(&mut left_out);
        served
    }

    fn source(self, site: &Site) -> LocalSource {
        let file = &site.place.file;
        match self.grouping {
            SiteGrouping::ByName => words::source_of(site),
            SiteGrouping::ByTraefikFile => {
                LocalSource::new(&TRAEFIK_FILE, Arc::clone(file), Arc::clone(file))
            }
        }
    }

    fn layer(self, site: &Site) -> TableLayerId {
        if site.name.is_wildcard() && !site.is_narrow_wildcard() {
            self.any_depth
        } else {
            self.one_label
        }
    }

    fn rows(self, site: &Site, addresses: &[IpAddr]) -> Vec<RecordRow> {
        if addresses.is_empty() && self.awaits_public_address {
            return vec![RecordRow::placeholder(site.name.clone())];
        }
        addresses
            .iter()
            .map(|&address| RecordRow::new(site.name.clone(), address.into(), self.ttl))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use portolan_table::SitePort;

    use super::*;
    use crate::fixture::ITEM_SETTINGS;
    use crate::site::{HTTP, HTTPS, Place, Proxy, SiteService};

    #[test]
    fn a_name_belongs_to_the_line_with_the_best_link() {
        let sources = sources(&[site(1, HTTP), site(9, HTTPS), site(12, HTTPS)]);
        let titles: Vec<_> = sources.iter().map(LocalSource::title).collect();
        assert_eq!(titles, ["nginx site a.conf:9 (https, port 443)"]);
    }

    #[test]
    fn a_site_that_moves_to_another_line_stays_the_same_item() {
        assert_eq!(sources(&[site(1, HTTP)]), sources(&[site(2, HTTPS)]));
    }

    fn sources(sites: &[Site]) -> Vec<LocalSource> {
        let outcomes = vec![SiteOutcome::Served(Arc::default()); sites.len()];
        let items = ITEM_SETTINGS.items(sites, outcomes);
        items.map(|item| item.source).collect()
    }

    fn site(line: u32, port: SitePort) -> Site {
        Site {
            name: "a.example".parse().unwrap(),
            proxy: Proxy::Nginx,
            root: "/".into(),
            place: Place::new(&"a.conf".into(), line),
            service: SiteService {
                port: Some(port),
                ..SiteService::default()
            },
        }
    }
}
