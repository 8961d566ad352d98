//! All that sources say, page by page.

use std::time::{SystemTime, UNIX_EPOCH};

use portolan_console::{Filter, List, Owner, Records, Row};
use portolan_proto::{Name, Rdata};
use portolan_table::{Explanation, Snapshot, Survey};
use portolan_telemetry::admin::{Request, Response};

use super::hidden::Rows;
use super::owner::owner;
use super::routes::json;
use super::search::Search;
use super::zone_records::ZoneRecords;
use super::{Console, parameters};
use crate::at_work::Layout;

// === impl Console ===

impl Console {
    /// The records that a request asks for, unless the client has them already.
    pub(super) async fn tagged_records(&self, request: &Request) -> Response {
        let filter = match parameters::records(&request.query) {
            Ok(filter) => filter,
            Err(fault) => return fault.told(),
        };
        // The tag is never newer than the records, so a client misses no change.
        let (census, _) = self.0.builder.census().await;
        let tag = self.tag(census.revision);
        if request.has(&tag) {
            return Response::Unchanged(tag);
        }
        let list = self.records(filter).await;
        Response::Tagged {
            tag,
            text: json(&list),
        }
    }

    /// Tells apart what is said of different revisions, by processes and configurations.
    fn tag(&self, revision: u64) -> String {
        let seconds = |time: Option<SystemTime>| {
            let since = time.and_then(|time| time.duration_since(UNIX_EPOCH).ok());
            since.unwrap_or_default().as_millis()
        };
        let started = seconds(Some(self.0.started));
        let layout = self.0.at_work.load();
        let (loaded, zones) = (seconds(layout.loaded), ZoneRecords::of(&layout).digest());
        format!("{started:x}-{loaded:x}-{revision:x}-{zones:x}")
    }

    /// The records that are wanted.
    pub(super) async fn records(&self, filter: Filter) -> List<Row> {
        let host = self.host();
        let layout = self.0.at_work.load().clone();
        let Some(survey) = self.0.builder.survey().await else {
            return Records::new(&filter).finish();
        };
        let snapshot = self.0.server.table().load_full();
        // It takes tens of milliseconds among a hundred thousand names: the other endpoints
        // do not wait for that.
        let page =
            tokio::task::spawn_blocking(move || page(&survey, &snapshot, &filter, &layout, &host));
        // It has no way to fail.
        let nothing = || Records::new(&Filter::default()).finish();
        page.await.unwrap_or_else(|_| nothing())
    }
}

/// The records of a survey and of the zones that a filter takes.
fn page(
    survey: &Survey,
    snapshot: &Snapshot,
    filter: &Filter,
    layout: &Layout,
    host: &str,
) -> List<Row> {
    let (mut records, mut search) = (Records::new(filter), Search::new(filter, survey, host));
    let mut taken = Vec::new();
    let reason = |owner: &Name, row: &Explanation, all: &[Explanation]| {
        Rows {
            snapshot,
            owner,
            all,
        }
        .everywhere(layout, row)
    };
    survey.for_each(|wire, rows| {
        search.judge(wire, rows, &mut taken);
        let name = || Name::from_wire(wire).unwrap_or_else(|_| Name::root());
        if let Some(state) = &filter.state
            && taken.contains(&true)
        {
            let (name, all) = (name(), rows.explain());
            for (is_taken, row) in taken.iter_mut().zip(&all) {
                *is_taken = *is_taken && reason(&name, row, &all).is_some() == (state == "hidden");
            }
        }
        let count = taken.iter().filter(|is_taken| **is_taken).count();
        records.offer(wire, count, || {
            let (name, all) = (name(), rows.explain());
            let wanted = all.iter().zip(&taken).filter(|(_, is_taken)| **is_taken);
            let wanted = wanted.map(|(row, _)| {
                let reason = reason(&name, row, &all);
                let owner = owner(&row.source, host);
                row_of(&name, row, layout.plugin(row.layer), reason, owner)
            });
            wanted.collect()
        });
    });
    ZoneRecords::of(layout).offer(&mut records, filter, host);
    records.finish()
}

/// One row of the table, as people are told.
pub(super) fn row_of(
    name: &Name,
    row: &Explanation,
    stage: &str,
    reason: Option<&str>,
    owner: Owner,
) -> Row {
    let (rtype, value) = shown(&row.rdata);
    Row {
        name: name.to_string(),
        rtype: rtype.to_owned(),
        value,
        ttl: row.ttl,
        stage: stage.to_owned(),
        state: if reason.is_none() { "served" } else { "hidden" }.to_owned(),
        reason: reason.map(str::to_owned),
        owner,
    }
}

/// Type and value of a record of the table.
pub(super) fn shown(rdata: &Rdata) -> (&'static str, String) {
    match rdata {
        Rdata::A(address) => ("A", address.to_string()),
        Rdata::Aaaa(address) => ("AAAA", address.to_string()),
        Rdata::Cname(name) => ("CNAME", name.to_string()),
        Rdata::Ptr(name) => ("PTR", name.to_string()),
    }
}
