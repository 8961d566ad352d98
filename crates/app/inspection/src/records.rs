//! The paginated list of all records from all sources.

pub mod filter;
pub mod hidden;
mod order;
pub mod owner;
mod plugin;
pub(crate) mod search;
mod shadowed;
mod sort_key;
pub mod unreachable;
mod zones;

use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use portolan_household::record::CustomRrset;
use portolan_proto::{Name, Rdata};
use portolan_table::{
    ListedNameRecords, RecordRow, RecordServingStatus, TableRecordListing, TableSnapshot,
};

use self::filter::{RecordFilter, RecordPageBuilder};
use self::hidden::TableRecordsOfName;
pub use self::order::OpenListings;
use self::order::{ListingId, NameCollector, OpenListing};
use self::owner::owner;
pub use self::plugin::PluginRecords;
use self::search::RecordFilterMatcher;
use self::zones::ZoneRecords;
use crate::active::ActiveConfigSnapshot;
use crate::items::{RecordItem, RecordProvenance, RecordState, UnservedRecordReason};
use crate::list::ListPage;
use crate::scan;
use crate::view::ServerView;

/// The list of the records of all sources.
pub struct RecordList {
    /// The running server.
    pub view: Arc<ServerView>,
    /// The plugins that keep records outside the record table.
    pub plugins: Vec<Arc<dyn PluginRecords>>,
    /// The time at which the process started.
    pub started: SystemTime,
    /// The listings that clients are paging through.
    pub open: OpenListings,
}

impl RecordList {
    /// Returns the entity tag for a table revision. The tag also changes with the process, the
    /// configuration and the zones.
    pub async fn version(&self) -> String {
        let revision = self.view.builder.counts().await.0.revision;
        let millis = |time: Option<SystemTime>| {
            time.and_then(|time| time.duration_since(UNIX_EPOCH).ok())
                .unwrap_or_default()
                .as_millis()
        };
        let started = millis(Some(self.started));
        let layout = self.view.active_config.load();
        let loaded = millis(layout.loaded);
        let own_zones = ZoneRecords::new(&layout).digest();
        let zones = self
            .plugins
            .iter()
            .map(Arc::as_ref)
            .fold(own_zones, |digest, plugin| digest ^ plugin.digest(&layout));
        format!("{started:x}-{loaded:x}-{revision:x}-{zones:x}")
    }

    /// Returns the page of records that match `filter`. The first page reads all records, to count
    /// them. The second one does so to sort their names, which the later pages use.
    pub async fn page(&self, filter: RecordFilter) -> ListPage<RecordItem> {
        let id = ListingId::new(self.version().await, &filter);
        let sources = RecordSources {
            snapshot: self.view.server.table().load_full(),
            config: self.view.active_config.load().clone(),
            plugins: self.plugins.clone(),
            host: self.view.host(),
        };
        let page = match self.open.get(&id, filter.after.as_ref()) {
            Some(listing) => self.continue_listing(listing, sources, filter).await,
            None => self.scan_for_page(id, sources, filter).await,
        };
        // The page is missing only while the server stops.
        page.unwrap_or_else(|| RecordPageBuilder::new(&RecordFilter::default()).finish())
    }

    async fn continue_listing(
        &self,
        listing: Arc<OpenListing>,
        sources: RecordSources,
        filter: RecordFilter,
    ) -> Option<ListPage<RecordItem>> {
        let rows = self.view.list_rows().await?;
        let known = Arc::clone(&listing);
        let page = scan::run(move || sources.known_page(&known, &rows, &filter))
            .await
            .ok()?;
        listing.position.lock().clone_from(&page.next);
        if page.next.is_none() {
            self.open.remove(&listing.id);
        }
        Some(page)
    }

    async fn scan_for_page(
        &self,
        id: ListingId,
        sources: RecordSources,
        filter: RecordFilter,
    ) -> Option<ListPage<RecordItem>> {
        let rows = self.view.list_rows().await?;
        let scanned = scan::run(move || {
            let mut records = RecordPageBuilder::new(&filter);
            records.collector = filter.after.is_some().then(NameCollector::default);
            sources.offer(&rows, &mut records);
            let collector = records.collector.take();
            let page = records.finish();
            let listing = match collector {
                Some(collector) if page.next.is_some() => Some(OpenListing {
                    id,
                    position: page.next.clone().into(),
                    names: collector.into_sorted(),
                    total: page.total,
                }),
                _ => None,
            };
            (page, listing)
        });
        let (page, listing) = scanned.await.ok()?;
        if let Some(listing) = listing {
            self.open.add(listing);
        }
        Some(page)
    }
}

/// Everything that a page is read from, apart from the rows of the table.
struct RecordSources {
    snapshot: Arc<TableSnapshot>,
    config: Arc<ActiveConfigSnapshot>,
    plugins: Vec<Arc<dyn PluginRecords>>,
    /// The name of this host.
    host: String,
}

impl RecordSources {
    /// Returns a page of a listing whose names are known.
    fn known_page(
        &self,
        listing: &OpenListing,
        rows: &TableRecordListing,
        filter: &RecordFilter,
    ) -> ListPage<RecordItem> {
        let names = listing.names.page(filter);
        let mut records = RecordPageBuilder::new(filter);
        records.known_names = Some(&names);
        self.offer(rows, &mut records);
        ListPage {
            items: records.finish().items,
            total: listing.total,
            next: if names.has_more {
                names.last().map(Name::to_string)
            } else {
                None
            },
        }
    }

    /// Passes the records of the table, the zones and the plugins to a page.
    fn offer(&self, rows: &TableRecordListing, records: &mut RecordPageBuilder<'_>) {
        let Self {
            snapshot,
            config,
            host,
            ..
        } = self;
        offer_rows(rows, snapshot, config, host, records);
        // The records of zones and plugins all belong to this host.
        if records
            .filter
            .host
            .as_ref()
            .is_none_or(|wanted| wanted.eq_ignore_ascii_case(host))
        {
            let plugins: Vec<_> = self.plugins.iter().map(Arc::as_ref).collect();
            ZoneRecords::new(config).offer(records, &plugins, host);
            for plugin in plugins {
                plugin.list(config, records, host);
            }
        }
    }
}

/// Passes the rows of the table that match its filter to a page.
fn offer_rows(
    listing: &TableRecordListing,
    snapshot: &TableSnapshot,
    config: &ActiveConfigSnapshot,
    host: &str,
    records: &mut RecordPageBuilder<'_>,
) {
    let filter = records.filter;
    let known_names = records.names_within(&Name::root());
    let mut search = RecordFilterMatcher::new(filter, listing, host);
    let mut matches = Vec::new();
    let reason = |owner: &Name, row: &RecordServingStatus, all: &[RecordServingStatus]| {
        TableRecordsOfName {
            snapshot,
            owner,
            all,
        }
        .for_all_blocks(config, row)
    };
    let mut offer = |wire: &[u8], rows: &ListedNameRecords<'_>| {
        search.match_rows(wire, rows, &mut matches);
        let name = || Name::from_wire(wire).unwrap_or_else(|_| Name::root());
        if let Some(state) = &filter.state
            && matches.contains(&true)
        {
            let name = name();
            let all = rows.explain();
            for (is_match, row) in matches.iter_mut().zip(&all) {
                *is_match = *is_match
                    && RecordState::from_reason(reason(&name, row, &all).as_ref()) == *state;
            }
        }
        let count = matches.iter().filter(|is_match| **is_match).count();
        records.offer(wire, count, || {
            let name = name();
            let all = rows.explain();
            all.iter()
                .zip(&matches)
                .filter(|(_, is_match)| **is_match)
                .map(|(row, _)| {
                    let reason = reason(&name, row, &all);
                    let mut owner = owner(&row.source, host);
                    if filter.has_links {
                        owner = owner.with_link_of(&row.source);
                    }
                    record_item(&name, row, config.plugin(row.layer), reason, owner)
                })
                .collect()
        });
    };
    let Some(names) = known_names else {
        return listing.for_each(offer);
    };
    for name in names {
        if let Some(rows) = listing.get(name.as_wire()) {
            offer(name.as_wire(), &rows);
        }
    }
}

/// Converts a table row to a list item.
pub(crate) fn record_item(
    name: &Name,
    row: &RecordServingStatus,
    stage: &str,
    reason: Option<UnservedRecordReason>,
    owner: RecordProvenance,
) -> RecordItem {
    let (rtype, value) = type_and_value(&row.rdata);
    RecordItem {
        name: name.to_string(),
        rtype: rtype.to_owned(),
        value,
        ttl: row.ttl,
        stage: stage.to_owned(),
        state: RecordState::from_reason(reason.as_ref()),
        reason,
        owner,
    }
}

/// Returns the word for the type of a value in the record table.
fn type_word(rdata: &Rdata) -> Option<&'static str> {
    match rdata {
        Rdata::Cname(_) if *rdata == RecordRow::public_value() => Some(CustomRrset::PUBLIC_WORD),
        _ => rdata.rtype().mnemonic(),
    }
}

/// Returns the type and the value of a table record as text.
pub(crate) fn type_and_value(rdata: &Rdata) -> (&'static str, String) {
    match rdata {
        Rdata::A(address) => ("A", address.to_string()),
        Rdata::Aaaa(address) => ("AAAA", address.to_string()),
        _ if *rdata == RecordRow::public_value() => (
            CustomRrset::PUBLIC_WORD,
            CustomRrset::PUBLIC_VALUE.to_owned(),
        ),
        Rdata::Cname(name) => ("CNAME", name.to_string()),
        Rdata::Ptr(name) => ("PTR", name.to_string()),
    }
}
