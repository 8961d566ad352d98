//! Helpers for the unit tests of this crate.

use std::time::Duration;

use portolan_proto::{Name, Rcode, Rtype};
use portolan_server::Transport;

use crate::entry::{EncodedEntry, QueryDetails, RecordedClient};
use crate::history::QueryHistory;
use crate::history::segments::HistorySegment;
use crate::limits::HistoryLimits;
use crate::outcome::RecordedOutcome;
use crate::search::filter::HistoryFilter;
use crate::search::request::{HistorySearch, MemberSearchResult};
use crate::search::scan::{ScanBounds, scan};

/// The time at which tests start, in milliseconds since the Unix epoch.
pub(crate) const START_MS: u64 = 1_800_000_000_000;

pub(crate) const WEEK: Duration = Duration::from_secs(168 * 3_600);

pub(crate) fn history(max_size: u64) -> QueryHistory {
    QueryHistory::new(HistoryLimits::new(max_size, WEEK))
}

/// Returns the details of a cache hit.
pub(crate) fn details() -> QueryDetails<'static> {
    QueryDetails {
        qtype: Rtype::A,
        outcome: RecordedOutcome::Cached,
        transport: Transport::Udp,
        is_authentic: false,
        rcode: Some(Rcode::NOERROR),
        ede: None,
        directive: "cache",
        source: "",
        target: &[],
    }
}

/// Records a cache hit of the client `192.0.2.HOST`, `offset_ms` after the start.
pub(crate) fn record(history: &mut QueryHistory, offset_ms: u64, host: u8, name: &str) {
    let client = RecordedClient {
        address: [192, 0, 2, host].into(),
        mac: None,
        name: None,
    };
    record_with(history, offset_ms, &client, name, &details());
}

/// Records a query whose answer is an address that depends on the name.
pub(crate) fn record_with(
    history: &mut QueryHistory,
    offset_ms: u64,
    client: &RecordedClient<'_>,
    name: &str,
    details: &QueryDetails<'_>,
) {
    let mut encoded_client = Vec::new();
    let mut encoded_details = Vec::new();
    client.write(&mut encoded_client);
    details.write(&mut encoded_details);
    history.record(&EncodedEntry {
        id: 0,
        first_ms: START_MS.wrapping_add(offset_ms),
        span_ms: 0,
        count: 1,
        duration_us: 40,
        client: &encoded_client,
        name: name.parse::<Name>().unwrap().as_wire(),
        details: &encoded_details,
        answer: &crc32fast::hash(name.as_bytes()).to_be_bytes(),
    });
}

/// Returns the newest 1,000 entries that match `filter`, and the most frequent values.
pub(crate) fn find(segments: &[HistorySegment], filter: HistoryFilter) -> MemberSearchResult {
    let search = HistorySearch {
        filter,
        limit: 1_000,
        top_names: 2,
        top_clients: 2,
        ..HistorySearch::default()
    };
    let bounds = ScanBounds {
        ids: 0..u64::MAX,
        ..ScanBounds::default()
    };
    scan(segments, &search, &bounds)
}

/// Returns the names of the newest entries, newest first.
pub(crate) fn names(segments: &[HistorySegment]) -> Vec<String> {
    let items = find(segments, HistoryFilter::default()).items;
    items.into_iter().map(|item| item.name).collect()
}

pub(crate) fn of_client(word: &str) -> HistoryFilter {
    HistoryFilter {
        client: Some(word.parse().unwrap()),
        ..HistoryFilter::default()
    }
}
