//! Scans a snapshot of one member's history.

use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::ops::Range;

use portolan_clients::{ClientDirectory, DeviceAddresses};

use super::filter::HistoryFilter;
use super::item::LoggedQuery;
use super::names::{NameMatcher, presentation};
use super::request::{HistorySearch, MemberSearchResult};
use super::top::{TopCounter, as_text};
use crate::encoding::ByteReader;
use crate::entry::RecordedClient;
use crate::history::chunk::{ChunkCount, ChunkHeader, ChunkRow, ChunkTables, SealedChunk};
use crate::history::segments::HistorySegment;
use crate::identity::AddressedDevice;

/// The part of the history that a scan reads.
#[derive(Clone, Debug, Default)]
pub(crate) struct ScanBounds {
    /// The IDs of the entries that may be on the page. Higher IDs are only counted, and lower ones
    /// are ignored.
    pub(crate) ids: Range<u64>,
    /// The earliest time of an entry's last query, in milliseconds since the Unix epoch.
    pub(crate) since_ms: u64,
    /// The earliest time of an entry's first query.
    pub(crate) from_ms: u64,
    /// The latest time of an entry's first query.
    pub(crate) until_ms: Option<u64>,
    /// The current names of the clients.
    pub(crate) clients: ClientDirectory,
}

/// A scan in progress, from the newest chunk to the oldest.
struct HistoryScan<'a> {
    search: &'a HistorySearch,
    bounds: &'a ScanBounds,
    filter_hash: u64,
    matchers: Vec<NameMatcher>,
    devices: DeviceAddresses,
    /// The device that the address in the filter stands for.
    device: Option<AddressedDevice>,
    names: TopCounter,
    clients: TopCounter,
    result: MemberSearchResult,
}

/// For each value in the tables of a chunk, whether it meets the conditions of the search.
struct AcceptedValues {
    clients: Vec<bool>,
    details: Vec<bool>,
    /// `None` if the search has no condition for names.
    names: Option<Vec<bool>>,
}

/// Searches `segments`. This takes time in proportion to their size, so it must not run on a thread
/// that has other work.
pub(crate) fn scan(
    segments: &[HistorySegment],
    search: &HistorySearch,
    bounds: &ScanBounds,
) -> MemberSearchResult {
    let text = search.filter.text.as_deref().map(NameMatcher::containing);
    let name = search.filter.name.as_deref().map(NameMatcher::equal_to);
    let pattern = search.filter.client.as_ref();
    // Followers scan several times a second, and need no devices.
    let devices = if pattern.is_some() || search.top_clients > 0 {
        bounds.clients.device_addresses()
    } else {
        DeviceAddresses::default()
    };
    let mut scan = HistoryScan {
        device: pattern.and_then(|pattern| AddressedDevice::of(pattern, &devices)),
        devices,
        search,
        bounds,
        filter_hash: hash(&search.filter),
        matchers: text.into_iter().chain(name).collect(),
        names: TopCounter::default(),
        clients: TopCounter::default(),
        result: MemberSearchResult::default(),
    };
    for chunk in segments.iter().flat_map(|it| &it.chunks).rev() {
        scan.add_chunk(chunk);
    }
    MemberSearchResult {
        top_names: scan.names.finish(search.top_names, presentation),
        top_clients: scan.clients.finish(search.top_clients, as_text),
        ..scan.result
    }
}

fn hash(filter: &HistoryFilter) -> u64 {
    let mut hasher = DefaultHasher::new();
    portolan_admin::handler::json(filter).hash(&mut hasher);
    hasher.finish()
}

impl HistoryScan<'_> {
    /// Adds a chunk to the result. A later page reads only its own chunks, and takes the counts of the
    /// others from the first page.
    fn add_chunk(&mut self, chunk: &SealedChunk) {
        let is_whole = self.bounds.contain(&chunk.header);
        if is_whole && let Some(count) = self.earlier_count(chunk) {
            self.result.entries += count.entries;
            self.result.queries += count.queries;
            return;
        }
        let entries_before = self.result.entries;
        let queries_before = self.result.queries;
        self.read_chunk(chunk);
        if is_whole {
            *chunk.last_count.lock() = Some(ChunkCount {
                filter_hash: self.filter_hash,
                entries: self.result.entries - entries_before,
                queries: self.result.queries - queries_before,
            });
        }
    }

    /// Returns the count of an earlier page, if that is all that this page needs of the chunk.
    fn earlier_count(&self, chunk: &SealedChunk) -> Option<ChunkCount> {
        let is_first_page = self.bounds.ids.end == u64::MAX;
        let has_rankings = self.search.top_names > 0 || self.search.top_clients > 0;
        let may_have_items = chunk.header.first_id < self.bounds.ids.end && !self.result.has_more;
        if is_first_page || has_rankings || may_have_items {
            return None;
        }
        let count = *chunk.last_count.lock();
        count.filter(|count| count.filter_hash == self.filter_hash)
    }

    fn read_chunk(&mut self, chunk: &SealedChunk) {
        let Some(accepted) = self.accepted_values(chunk) else {
            return;
        };
        let ScanBounds {
            ids,
            since_ms,
            from_ms,
            until_ms,
            ..
        } = self.bounds;
        let mut name_counts = Vec::new();
        if self.search.top_names > 0 {
            name_counts.resize(chunk.tables().names.len(), 0);
        }
        let mut client_counts = vec![0; accepted.clients.len()];
        // The newest rows for the page, and one more that shows whether the page is the last.
        let mut page = VecDeque::new();
        let room = self.search.limit.saturating_sub(self.result.items.len());
        for row in chunk.rows() {
            if row.id < ids.start
                || row.last_ms() < *since_ms
                || row.first_ms < *from_ms
                || until_ms.is_some_and(|until_ms| row.first_ms > until_ms)
                || !accepted.contains(&row)
            {
                continue;
            }
            self.result.entries += 1;
            self.result.queries += u64::from(row.count);
            add_count(&mut name_counts, row.name, row.count);
            add_count(&mut client_counts, row.client, row.count);
            if row.id < ids.end && !self.result.has_more {
                if page.len() > room {
                    page.pop_front();
                }
                page.push_back(row);
            }
        }
        if !page.is_empty() || self.search.top_names > 0 || self.search.top_clients > 0 {
            let tables = chunk.tables();
            self.add_items(&tables, page.make_contiguous());
            self.add_top(&tables, &name_counts, &client_counts);
        }
    }

    /// Applies the conditions to the distinct values of a chunk. Returns `None` if no entry of the
    /// chunk can match.
    fn accepted_values(&self, chunk: &SealedChunk) -> Option<AcceptedValues> {
        let sections = chunk.sections();
        let filter = &self.search.filter;
        if chunk.header.last_id < self.bounds.ids.start
            || chunk.header.newest_ms < self.bounds.since_ms
            || !self.matchers.iter().all(|it| it.may_match_any(&sections))
        {
            return None;
        }

        let clients: Vec<_> = ByteReader(sections.clients)
            .strings()
            .map(|client| filter.accepts_client(client, &self.bounds.clients, self.device))
            .collect();
        if !clients.contains(&true) {
            return None;
        }

        let details: Vec<_> = ByteReader(sections.details)
            .strings()
            .map(|details| filter.accepts_details(details))
            .collect();
        if !details.contains(&true) {
            return None;
        }

        if self.matchers.is_empty() {
            return Some(AcceptedValues {
                names: None,
                clients,
                details,
            });
        }
        let mut wire = Vec::new();
        let mut text = Vec::new();
        let names: Vec<_> = chunk
            .tables()
            .names
            .into_iter()
            .map(|name| {
                self.matchers
                    .iter()
                    .all(|matcher| matcher.matches(name.join(&mut wire), &mut text))
            })
            .collect();
        if !names.contains(&true) {
            return None;
        }

        Some(AcceptedValues {
            names: Some(names),
            clients,
            details,
        })
    }

    fn add_items(&mut self, tables: &ChunkTables<'_>, rows: &[ChunkRow]) {
        let room = self.search.limit.saturating_sub(self.result.items.len());
        self.result.has_more |= rows.len() > room;
        let mut name = Vec::new();
        for row in rows.iter().rev().take(room) {
            let entry = tables.entry(row, &mut name);
            let item = entry.as_ref().and_then(LoggedQuery::decode);
            self.result.items.extend(item);
        }
    }

    fn add_top(&mut self, tables: &ChunkTables<'_>, names: &[u64], clients: &[u64]) {
        let mut wire = Vec::new();
        for (name, count) in tables.names.iter().zip(names) {
            if *count > 0 && self.search.top_names > 0 {
                self.names.add(name.join(&mut wire), *count);
            }
        }
        for (client, count) in tables.clients.iter().zip(clients) {
            if *count > 0
                && self.search.top_clients > 0
                && let Some(client) = RecordedClient::read(client)
            {
                self.clients
                    .add(client.label(&self.devices).as_bytes(), *count);
            }
        }
    }
}

impl ScanBounds {
    /// Returns whether the bounds leave out no entry of a chunk.
    fn contain(&self, chunk: &ChunkHeader) -> bool {
        chunk.first_id >= self.ids.start
            && chunk.oldest_ms >= self.since_ms.max(self.from_ms)
            && self
                .until_ms
                .is_none_or(|until_ms| chunk.newest_ms <= until_ms)
    }
}

impl AcceptedValues {
    #[inline]
    fn contains(&self, row: &ChunkRow) -> bool {
        let has = |values: &[bool], position: u16| values.get(usize::from(position)) == Some(&true);
        self.names.as_ref().is_none_or(|names| has(names, row.name))
            && has(&self.clients, row.client)
            && has(&self.details, row.details)
    }
}

#[inline]
fn add_count(counts: &mut [u64], position: u16, count: u32) {
    if let Some(sum) = counts.get_mut(usize::from(position)) {
        *sum += u64::from(count);
    }
}
