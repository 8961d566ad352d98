//! The description of the API routes for `openapi.json`.

use portolan_console::Operation;
use serde_json::json;

use super::items::{LoggedQueryList, QueryLogStateItem, StatisticsItem, TopQueryList};
use super::overview::StatisticsParameters;
use super::parameters::{ClientParameter, DEFAULT_TOP_LIMIT, FilterParameters};
use super::range::RangeParameters;
use crate::HistoryClearReport;

pub(super) fn all() -> Vec<Operation> {
    let fields = json!({"type": "string", "enum": ["name", "client"], "default": "name"});
    let filtered = |operation: Operation| {
        operation
            .parameters::<FilterParameters>()
            .parameters::<ClientParameter>()
            .parameters::<RangeParameters>()
            .authorized()
    };
    vec![
        filtered(Operation::new::<LoggedQueryList>(
            "get",
            "/queries",
            "The entries of the query log on all members, newest first",
        ))
        .paginated(),
        filtered(Operation::new::<TopQueryList>(
            "get",
            "/queries/top",
            "The most frequent names or clients in the query log",
        ))
        .limited(DEFAULT_TOP_LIMIT)
        .typed_query("by", "The field to count", &fields),
        filtered(Operation::text(
            "/queries/export",
            "text/csv",
            "The newest matching entries as CSV",
        )),
        Operation::new::<StatisticsItem>(
            "get",
            "/queries/statistics",
            "The counts of queries on all members, with the most frequent names and clients",
        )
        .parameters::<StatisticsParameters>()
        .authorized(),
        Operation::new::<QueryLogStateItem>(
            "get",
            "/queries/state",
            "The settings of the query log",
        )
        .authorized(),
        Operation::new::<HistoryClearReport>(
            "post",
            "/queries/clear",
            "Removes all entries of the query log, or those of one client, on all members",
        )
        .parameters::<ClientParameter>()
        .authorized(),
    ]
}
