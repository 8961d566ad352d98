//! Reads the rows of the listed sources from the record table.

use portolan_proto::{Name, is_reverse};
use portolan_table::{HiddenRecordReason, TableRecordListing};

use super::{ServiceCollector, list_memory};
use crate::RecordProvenance;
use crate::records::hidden::TableRecordsOfName;
use crate::records::owner::{self, describe};
use crate::records::record_item;

impl ServiceCollector {
    pub(super) fn add_records(&mut self, listing: &TableRecordListing) {
        let sources: Vec<_> = listing
            .sources()
            .map(|source| self.identify(source?))
            .collect();
        listing.for_each(|wire, rows| {
            let of_rows: Vec<_> = rows
                .values()
                .map(|(source, _)| sources.get(source)?.as_ref())
                .collect();
            if is_reverse(wire) || of_rows.iter().all(Option::is_none) {
                return;
            }
            let name = Name::from_wire(wire).unwrap_or_else(|_| Name::root());
            let all = rows.explain();
            let records = TableRecordsOfName {
                snapshot: &self.table,
                owner: &name,
                all: &all,
            };
            // The rows of an item that has been replaced linger, but are not served.
            let current = || {
                all.iter()
                    .zip(&of_rows)
                    .filter(|(row, _)| row.hidden != Some(HiddenRecordReason::Held))
                    .filter_map(|(row, source)| Some((row, (*source)?)))
            };
            let is_shared = current()
                .zip(current().skip(1))
                .any(|((_, (one, _)), (_, (next, _)))| one.host != next.host);
            for (row, (key, owner)) in current() {
                let reason = records.for_all_blocks(&self.config, row);
                // Only for a machine is it usual that something else has its name.
                let winner = if reason.is_some() && owner.source_kind().is_external {
                    all.iter()
                        .filter(|other| records.for_all_blocks(&self.config, other).is_none())
                        .min_by_key(|other| other.rdata != row.rdata)
                } else {
                    None
                };
                let record =
                    |reason| record_item(&name, row, "", reason, RecordProvenance::default());
                let facts = self.rows.entry(key.clone()).or_default();
                match winner {
                    None => facts.add_record(owner, row, record(reason), is_shared),
                    // The name leads to it all the same, as it does if it runs this server.
                    Some(winner) if winner.rdata == row.rdata => {
                        facts.add_record(owner, row, record(None), is_shared);
                    }
                    Some(winner) => {
                        facts.add_record(owner, row, record(reason), is_shared);
                        facts.name_winner(&name, &owner::owner(&winner.source, &self.own_host));
                    }
                }
            }
        });
    }
}

/// Estimates the memory that the listed sources in the table take in the list.
pub(super) fn memory_of(listing: &TableRecordListing) -> usize {
    let listed: Vec<_> = listing
        .sources()
        .map(|source| {
            source
                .map(describe)
                .is_some_and(|(kind, _)| kind.is_service)
        })
        .collect();
    let sources = listed.iter().filter(|is_listed| **is_listed).count();
    let mut listed_rows = 0;
    listing.for_each(|_, rows| {
        listed_rows += rows
            .values()
            .filter(|(source, _)| listed.get(*source) == Some(&true))
            .count();
    });
    list_memory(sources, listed_rows)
}
