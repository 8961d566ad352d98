//! The counts of the last 24 hours, and the settings of the query log.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};

use crate::api::{ApiClient, ApiResult};

/// The response of `/api/v1/queries/statistics`.
#[derive(Default, Deserialize)]
struct Statistics {
    queries: u64,
    blocked: u64,
    safe_search: u64,
    mean_duration_ms: Option<f64>,
    /// For each outcome, the queries of each hour.
    hours: BTreeMap<String, [u64; HOURS]>,
    names: Vec<Count>,
    blocked_names: Vec<Count>,
    clients: Vec<Count>,
}

#[derive(Deserialize)]
struct Count {
    value: String,
    count: u64,
}

/// The response of `/api/v1/queries/state`.
#[derive(Default, Deserialize)]
struct QueryLogState {
    history: bool,
    max_age_s: u64,
}

const HOURS: usize = 24;

/// Returns the counts, which are zero without `querylog`. Home Assistant's set-up needs them.
pub(crate) async fn stats(client: &ApiClient<'_>) -> ApiResult<Value> {
    let statistics: Statistics = client
        .get("queries/statistics?period=24h")
        .await?
        .unwrap_or_default();
    let hours = &statistics.hours;
    let zeros = [0; HOURS];
    let queries: [u64; HOURS] = std::array::from_fn(|hour| {
        hours
            .values()
            .map(|counts| counts[hour])
            .fold(0, u64::saturating_add)
    });
    Ok(json!({
        "time_units": "hours",
        "num_dns_queries": statistics.queries,
        "num_blocked_filtering": statistics.blocked,
        "num_replaced_safesearch": statistics.safe_search,
        "num_replaced_safebrowsing": 0,
        "num_replaced_parental": 0,
        "avg_processing_time": statistics.mean_duration_ms.unwrap_or(0.0) / 1_000.0,
        "dns_queries": queries,
        "blocked_filtering": hours.get("blocked").unwrap_or(&zeros),
        "replaced_safebrowsing": zeros,
        "replaced_parental": zeros,
        "top_queried_domains": ranking(&statistics.names),
        "top_blocked_domains": ranking(&statistics.blocked_names),
        "top_clients": ranking(&statistics.clients),
    }))
}

pub(crate) async fn query_log_config(client: &ApiClient<'_>) -> ApiResult<Value> {
    let state: QueryLogState = client.get("queries/state").await?.unwrap_or_default();
    Ok(json!({
        "enabled": state.history,
        "interval": state.max_age_s.saturating_mul(1_000),
        "anonymize_client_ip": false,
    }))
}

/// Returns an object with one entry for each value. Only the root keeps its final dot.
fn ranking(counts: &[Count]) -> Vec<Value> {
    let entry = |Count { value, count }: &Count| {
        let name = value.strip_suffix('.').filter(|name| !name.is_empty());
        json!({name.unwrap_or(value): count})
    };
    counts.iter().map(entry).collect()
}
