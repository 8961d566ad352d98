//! Groups sites into the sources of the record table, and holds the names that have just disappeared.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Instant;

use portolan_proto::Name;
use portolan_table::{RecordSource, TableLayerId};

use crate::decision::{Addresses, ServedSite};
use crate::site::{Site, link_order};
use crate::traefik::TRAEFIK_FILE;
use crate::words;

/// The names that one directive has in the record table.
#[derive(Debug)]
pub(crate) struct SiteTable {
    layers: SiteLayers,
    grouping: SiteGrouping,
    sources: BTreeMap<SourceKey, SourceNames>,
    /// The sources with held names.
    holding: BTreeSet<SourceKey>,
}

/// The layers of a directive, for its exact names and for its two kinds of wildcard.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SiteLayers {
    /// The layer for exact names, which is one of the other two. It has those of all the directive's proxies, so that
    /// members merge their addresses.
    pub(crate) exact: TableLayerId,
    pub(crate) any_depth: TableLayerId,
    pub(crate) one_label: TableLayerId,
}

/// The unit that becomes one source of the record table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SiteGrouping {
    /// A line, so that other members know it too. A name belongs only to the line with the best link.
    ByLine,
    /// A file of Traefik.
    ByTraefikFile,
}

/// A source in a layer.
pub(crate) type SourceKey = (TableLayerId, RecordSource);

/// The names of one source.
#[derive(Debug, Default)]
pub(crate) struct SourceNames {
    pub(crate) active: Vec<SiteName>,
    /// The names that it no longer has, each with the end of its hold.
    pub(crate) held: Vec<(SiteName, Instant)>,
}

/// A name with its addresses.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct SiteName {
    pub(crate) name: Name,
    pub(crate) addresses: Addresses,
}

impl SiteTable {
    pub(crate) fn new(layers: SiteLayers, grouping: SiteGrouping) -> Self {
        Self {
            layers,
            grouping,
            sources: BTreeMap::new(),
            holding: BTreeSet::new(),
        }
    }

    /// Replaces all sites, and returns the sources that have changed. Missing names are held until `hold_end`.
    pub(crate) fn replace(
        &mut self,
        sites: &[ServedSite],
        hold_end: Instant,
    ) -> BTreeSet<SourceKey> {
        let mut next = self.group(sites);
        let mut changed = self.remove_moved(&next);
        for (key, names) in &mut self.sources {
            let active = next.remove(key).unwrap_or_default();
            if active != names.active {
                names.replace(active, hold_end);
                self.holding.insert(key.clone());
                changed.insert(key.clone());
            }
        }
        for (key, active) in next {
            changed.insert(key.clone());
            let held = Vec::new();
            self.sources.insert(key, SourceNames { active, held });
        }
        changed
    }

    /// Removes the sources whose names are now all at another line, and returns them. Holding these would double
    /// the rows of a file whenever a line is inserted at its top.
    fn remove_moved(&mut self, next: &BTreeMap<SourceKey, Vec<SiteName>>) -> BTreeSet<SourceKey> {
        let identity = |(layer, source): &SourceKey| {
            let source = source.local().filter(|source| !source.id.is_empty())?;
            Some((
                *layer,
                source.kind,
                Arc::clone(&source.group),
                Arc::clone(&source.id),
            ))
        };
        let successors: BTreeMap<_, _> = next
            .iter()
            .filter(|(key, _)| !self.sources.contains_key(key))
            .filter_map(|(key, names)| Some((identity(key)?, names)))
            .collect();
        let has_moved = |key: &SourceKey, names: &mut SourceNames| {
            let successor = identity(key).and_then(|identity| successors.get(&identity));
            names.held.is_empty() && successor == Some(&&names.active)
        };
        self.sources
            .extract_if(.., has_moved)
            .map(|(key, _)| key)
            .collect()
    }

    /// Ends the holds that are over, and returns the sources that have changed.
    pub(crate) fn expire(&mut self, now: Instant) -> BTreeSet<SourceKey> {
        let mut changed = BTreeSet::new();
        self.holding.retain(|key| {
            let Some(names) = self.sources.get_mut(key) else {
                return false;
            };
            if names.held.extract_if(.., |(_, end)| *end <= now).count() > 0 {
                changed.insert(key.clone());
            }
            let is_holding = !names.held.is_empty();
            if !is_holding && names.active.is_empty() {
                self.sources.remove(key);
            }
            is_holding
        });
        changed
    }

    /// Returns the time at which the next hold ends.
    pub(crate) fn next_expiry(&self) -> Option<Instant> {
        self.holding
            .iter()
            .filter_map(|key| self.sources.get(key))
            .flat_map(|names| &names.held)
            .map(|(_, end)| *end)
            .min()
    }

    /// Returns the names of a source, unless it has none.
    pub(crate) fn names(&self, key: &SourceKey) -> Option<&SourceNames> {
        self.sources.get(key)
    }

    /// Iterates over the active and the held names of all sources.
    pub(crate) fn served_names(&self) -> impl Iterator<Item = &Name> {
        self.sources.values().flat_map(|names| {
            let held = names.held.iter().map(|(name, _)| name);
            names.active.iter().chain(held).map(|served| &served.name)
        })
    }

    /// Returns whether a name lacks an address.
    pub(crate) fn lacks_address(&self) -> bool {
        self.sources
            .values()
            .flat_map(|names| &names.active)
            .any(|served| served.addresses.is_empty())
    }

    fn group(&self, sites: &[ServedSite]) -> BTreeMap<SourceKey, Vec<SiteName>> {
        let mut sources = BTreeMap::<_, Vec<_>>::new();
        let mut add = |served: &ServedSite, source| {
            let key = (self.layer(&served.site), source);
            let names = sources.entry(key).or_insert_with(|| Vec::with_capacity(1));
            names.push(SiteName {
                name: served.site.name.clone(),
                addresses: Arc::clone(&served.addresses),
            });
        };
        if self.grouping == SiteGrouping::ByTraefikFile {
            for served in sites {
                let file = Arc::clone(&served.site.place.file);
                add(served, RecordSource::file(&TRAEFIK_FILE, file));
            }
            return sources;
        }
        for served in best_sites(sites) {
            add(served, words::source_of(&served.site));
        }
        sources
            .into_iter()
            .map(|((layer, source), names)| ((layer, with_id(source, &names)), names))
            .collect()
    }

    fn layer(&self, site: &Site) -> TableLayerId {
        if !site.name.is_wildcard() {
            self.layers.exact
        } else if site.is_narrow_wildcard() {
            self.layers.one_label
        } else {
            self.layers.any_depth
        }
    }
}

impl SourceNames {
    /// Replaces the active names, and holds those that are gone until `end`.
    fn replace(&mut self, active: Vec<SiteName>, end: Instant) {
        let before = std::mem::replace(&mut self.active, active);
        self.held.extend(before.into_iter().map(|name| (name, end)));
        let active: BTreeSet<_> = self.active.iter().map(|served| &served.name).collect();
        self.held.retain(|(held, _)| !active.contains(&held.name));
    }
}

/// Returns the site with the best link for each name, in their order.
fn best_sites(sites: &[ServedSite]) -> impl Iterator<Item = &ServedSite> {
    let mut best = HashMap::new();
    for served in sites {
        let known = best.entry(served.site.name_key()).or_insert(served);
        if link_order(served.site.service.port) < link_order(known.site.service.port) {
            *known = served;
        }
    }
    sites.iter().filter(move |served| {
        best.get(&served.site.name_key())
            .is_some_and(|best| std::ptr::eq(*best, *served))
    })
}

/// Gives the source of a line its first name as its ID, by which the cluster recognizes it at another line.
fn with_id(mut source: RecordSource, names: &[SiteName]) -> RecordSource {
    if let (RecordSource::Local(local), Some(first)) = (&mut source, names.first()) {
        local.id = first.name.to_string().into();
    }
    source
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::site::{HTTP, HTTPS, Place, Proxy, SiteService};

    const HOLD: Duration = Duration::from_secs(5);

    #[test]
    fn a_name_that_disappears_is_held_unless_it_returns() {
        let start = portolan_runtime::clock::now();
        let mut table = table();
        let sites = [site("a.example", 1), site("b.example", 2)];
        assert_eq!(table.replace(&sites, start).len(), 2);
        assert_eq!(table.replace(&sites, start).len(), 0);

        assert_eq!(table.replace(&[], start + HOLD).len(), 2);
        assert_eq!(table.replace(&sites[..1], start + 2 * HOLD).len(), 1);
        assert_eq!(table.expire(start + HOLD / 2).len(), 0);
        assert_eq!(table.next_expiry(), Some(start + HOLD));
        assert_eq!(counts(&table), [(1, 0), (0, 1)]);
        assert_eq!(table.served_names().count(), 2);

        assert_eq!(table.expire(start + HOLD).len(), 1);
        assert_eq!(counts(&table), [(1, 0)]);
        assert_eq!(table.next_expiry(), None);
    }

    #[test]
    fn a_site_that_moves_to_another_line_is_not_held_at_the_old_one() {
        let now = portolan_runtime::clock::now();
        let mut table = table();
        table.replace(&[site("a.example", 1)], now);
        let changed = table.replace(&[site("b.example", 1), site("a.example", 2)], now);
        assert_eq!(changed.len(), 3);
        assert_eq!(counts(&table), [(1, 0), (1, 0)]);
    }

    #[test]
    fn a_name_belongs_to_the_line_with_the_best_link() {
        let mut table = table();
        let mut with_tls = site("a.example", 9);
        with_tls.site.service.port = Some(HTTPS);
        table.replace(
            &[site("a.example", 1), with_tls],
            portolan_runtime::clock::now(),
        );
        let sources: Vec<_> = table
            .sources
            .keys()
            .map(|(_, source)| source.to_string())
            .collect();
        assert_eq!(sources, ["nginx site a.conf:9 (https, port 443)"]);
    }

    fn table() -> SiteTable {
        let layers = SiteLayers {
            exact: TableLayerId(1),
            any_depth: TableLayerId(1),
            one_label: TableLayerId(2),
        };
        SiteTable::new(layers, SiteGrouping::ByLine)
    }

    fn site(name: &str, line: u32) -> ServedSite {
        let site = Site {
            name: name.parse().unwrap(),
            proxy: Proxy::Nginx,
            root: "/".into(),
            place: Place::new(&"a.conf".into(), line),
            service: SiteService {
                port: Some(HTTP),
                ..SiteService::default()
            },
        };
        ServedSite {
            site,
            addresses: Arc::default(),
        }
    }

    /// Returns the numbers of active and of held names of each source.
    fn counts(table: &SiteTable) -> Vec<(usize, usize)> {
        let sources = table.sources.values();
        sources
            .map(|names| (names.active.len(), names.held.len()))
            .collect()
    }
}
