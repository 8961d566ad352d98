//! The sites in the files of the reverse proxies of all hosts.

use std::collections::BTreeMap;

use portolan_proto::Name;
use portolan_table::{
    HiddenRecordReason, SourceDetails, SourceKind, TableRecordListing, TableSnapshot,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::item::{has_all_words, site_url};
use super::{LeftOutSummary, is_site_kind};
use crate::active::ActiveConfigSnapshot;
use crate::records::hidden::TableRecordsOfName;
use crate::records::owner::describe;
use crate::records::record_item;
use crate::text::display_name;
use crate::view::ServerView;
use crate::{RecordProvenance, scan};

/// A name in the files of a reverse proxy.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Site")]
pub struct SiteItem {
    /// The name, without a final dot.
    pub name: String,
    /// The addresses of the proxy.
    pub addresses: Vec<String>,
    /// Its probable URL. Only authorized requests receive it.
    pub url: Option<String>,
    /// The proxy, with the host, the file and the line.
    pub owner: RecordProvenance,
    /// The reason why the name does not point to the proxy, if it does not.
    pub reason: Option<String>,
    /// Whether a rule gives the site no name, because the proxy does not serve it to the LAN, or serves it
    /// without TLS while another has TLS. That is no fault.
    #[serde(default)]
    pub left_out: bool,
}

/// Sites by whether they are on another host, by host, and by name.
type SortedSites = BTreeMap<(bool, String, String), SiteItem>;

impl SiteItem {
    /// Returns whether each word of `search` is part of one of its fields, ignoring case.
    pub fn matches(&self, search: &str) -> bool {
        let fields = [&self.name, &self.owner.host, &self.owner.kind]
            .into_iter()
            .chain(&self.addresses)
            .chain(&self.owner.file);
        has_all_words(fields, search)
    }

    /// Returns the proxy, the file and the line.
    pub fn place(&self) -> String {
        let without_host = RecordProvenance {
            here: true,
            ..self.owner.clone()
        };
        let phrase = without_host.phrase();
        phrase.trim_prefix("the ").to_owned()
    }
}

impl ServerView {
    /// Returns the sites by host and name, with those of this host first. `of_members` are those that other
    /// members leave out.
    pub async fn sites(
        &self,
        of_members: Vec<LeftOutSummary>,
        is_authorized: bool,
    ) -> Vec<SiteItem> {
        let Some(listing) = self.list_rows().await else {
            return Vec::new();
        };
        let config = self.active_config.load().clone();
        let host = self.host();
        let snapshot = self.server.table().load_full();
        let read = move || {
            let mut sites = read_sites(&listing, &snapshot, &config, &host);
            let left_out = config
                .left_out_summaries(usize::MAX)
                .into_iter()
                .chain(of_members)
                .filter_map(|site| site.into_item(&snapshot, &config, &host));
            for (name, site) in left_out {
                // Another proxy on the same host may serve the name.
                sites.entry(sort_key(&site.owner, &name)).or_insert(site);
            }
            sites.into_values().collect()
        };
        let mut sites: Vec<SiteItem> = scan::run(read).await.unwrap_or_default();
        if !is_authorized {
            sites.iter_mut().for_each(|site| site.url = None);
        }
        sites
    }
}

fn read_sites(
    listing: &TableRecordListing,
    snapshot: &TableSnapshot,
    config: &ActiveConfigSnapshot,
    own_host: &str,
) -> SortedSites {
    let is_site = |(kind, _): &(&SourceKind, SourceDetails)| is_site_kind(kind);
    let sources: Vec<_> = listing
        .sources()
        .map(|source| source.map(describe).filter(is_site))
        .collect();
    if sources.iter().all(Option::is_none) {
        return SortedSites::new();
    }
    let mut sites = SortedSites::new();
    listing.for_each(|wire, rows| {
        let of_rows: Vec<_> = rows
            .values()
            .map(|(source, _)| sources.get(source)?.as_ref())
            .collect();
        if of_rows.iter().all(Option::is_none) {
            return;
        }
        let name = Name::from_wire(wire).unwrap_or_else(|_| Name::root());
        let all = rows.explain();
        let records = TableRecordsOfName {
            snapshot,
            owner: &name,
            all: &all,
        };
        // A removed site is held for a moment, and is not listed.
        let current = all
            .iter()
            .zip(of_rows)
            .filter(|(row, _)| row.hidden != Some(HiddenRecordReason::Held));
        for (row, (kind, details)) in current.filter_map(|(row, source)| Some((row, source?))) {
            let owner = RecordProvenance::new(kind, details.clone(), own_host);
            let key = sort_key(&owner, &name);
            if row.hidden == Some(HiddenRecordReason::WithoutTls) {
                sites
                    .entry(key)
                    .or_insert_with(|| without_tls(&name, owner));
                continue;
            }
            // The site with TLS may be on the same host.
            if sites.get(&key).is_some_and(|site| site.left_out) {
                sites.remove(&key);
            }
            let record = record_item(&name, row, "", records.for_all_blocks(config, row), owner);
            let site = sites.entry(key).or_insert_with(|| SiteItem {
                name: display_name(&name),
                addresses: Vec::new(),
                url: row
                    .source
                    .facts()
                    .site_port()
                    .and_then(|port| site_url(&record.name, port.number, port.is_https)),
                reason: record
                    .reason
                    .as_ref()
                    .map(|_| format!("It is {}.", record.state_phrase())),
                owner: record.owner.clone(),
                left_out: false,
            });
            site.addresses.push(record.value);
        }
    });
    sites
}

fn without_tls(name: &Name, owner: RecordProvenance) -> SiteItem {
    let reason = "It has no TLS, so the name points to another site that has.";
    SiteItem {
        name: display_name(name),
        addresses: Vec::new(),
        url: None,
        owner,
        reason: Some(reason.to_owned()),
        left_out: true,
    }
}

fn sort_key(owner: &RecordProvenance, name: &Name) -> (bool, String, String) {
    (!owner.here, owner.host.clone(), name.to_string())
}
