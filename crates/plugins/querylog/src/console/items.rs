//! The JSON types of the query log's endpoints.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{HistorySearchResult, LoggedQuery, MissingMember, QueryCount};

/// One page of the query log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "QueryList")]
pub(crate) struct LoggedQueryList {
    /// The entries on this page, newest first.
    pub items: Vec<LoggedQuery>,
    /// The number of matching entries on all pages.
    pub total: u64,
    /// The value of `after` that requests the next page; `None` on the last page.
    pub next: Option<String>,
    /// The number of queries that the matching entries stand for.
    pub queries: u64,
    /// The number of queries that could not be recorded since the servers started.
    pub dropped: u64,
    /// The number of stored files that could not be read completely.
    pub skipped_files: u64,
    /// The cluster members whose entries are missing.
    pub missing_members: Vec<MissingMember>,
}

/// The most frequent names or clients in the query log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "TopQueries")]
pub(crate) struct TopQueryList {
    /// The names or clients, the most frequent first.
    pub items: Vec<QueryCount>,
    /// The number of all matching queries.
    pub queries: u64,
    /// The cluster members whose queries are missing.
    pub missing_members: Vec<MissingMember>,
}

/// The settings of the query log on this member.
#[derive(Clone, Debug, Serialize, JsonSchema)]
#[schemars(rename = "QueryLogState")]
pub(crate) struct QueryLogStateItem {
    /// Whether entries are kept, and not only the statistics.
    pub history: bool,
    /// The number of seconds for which names and clients are kept.
    pub max_age_s: u64,
}

/// The statistics of a period that ends now. A read-only token gets no names and no clients.
#[derive(Clone, Debug, Serialize, JsonSchema)]
#[schemars(rename = "QueryStatistics")]
pub(crate) struct StatisticsItem {
    /// The number of queries.
    pub queries: u64,
    /// The number of blocked queries.
    pub blocked: u64,
    /// The share of blocked queries in percent, if there were any queries.
    pub blocked_pct: Option<f64>,
    /// The number of answers that safe search has replaced.
    pub safe_search: u64,
    /// The mean time that an answer took, in milliseconds.
    pub mean_duration_ms: Option<f64>,
    /// For each outcome, the number of queries.
    pub totals: BTreeMap<&'static str, u64>,
    /// For each outcome, the number of queries in each hour, ending with the current one.
    pub hours: BTreeMap<&'static str, Vec<u64>>,
    /// The most frequent names that were not blocked.
    pub names: Vec<QueryCount>,
    /// The most frequent names that were blocked.
    pub blocked_names: Vec<QueryCount>,
    /// The clients, the busiest first.
    pub clients: Vec<QueryCount>,
    /// The cluster members whose queries are missing.
    pub missing_members: Vec<MissingMember>,
}

impl From<HistorySearchResult> for LoggedQueryList {
    fn from(result: HistorySearchResult) -> Self {
        Self {
            items: result.items,
            total: result.entries,
            next: result.next.map(|cursor| cursor.to_string()),
            queries: result.queries,
            dropped: result.dropped,
            skipped_files: result.skipped_files,
            missing_members: result.missing_members,
        }
    }
}
