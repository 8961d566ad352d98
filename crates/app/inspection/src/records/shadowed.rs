//! Finds the sources that lose a name to an earlier directive.

use portolan_proto::Name;
use portolan_table::RecordServingStatus;

use super::hidden::TableRecordsOfName;
use super::owner::owner;
use crate::items::{RecordProvenance, UnservedRecordReason};
use crate::view::ServerView;

impl ServerView {
    /// Returns the sources, also those of other members, that have `name` in a server block in which
    /// `directive` answers for it first.
    pub async fn shadowed_sources(&self, name: &Name, directive: &str) -> Vec<RecordProvenance> {
        let rows = self.builder.explain(name.clone()).await.unwrap_or_default();
        let config = self.active_config.load();
        let snapshot = self.server.table().load_full();
        let records = TableRecordsOfName {
            snapshot: &snapshot,
            owner: name,
            all: &rows,
        };
        let (own, others): (Vec<&RecordServingStatus>, Vec<_>) = rows
            .iter()
            .partition(|row| config.plugin(row.layer) == directive);

        let host = self.host();
        let mut sources = Vec::new();
        for block in &config.blocks {
            let is_answered = own.iter().any(|row| {
                block.has_layer(row.layer) && records.for_query(block, name, row).is_none()
            });
            if !is_answered {
                continue;
            }
            for row in &others {
                if records.for_query(block, name, row) == Some(UnservedRecordReason::EarlierStage) {
                    sources.push(&row.source);
                }
            }
        }
        sources.sort_unstable();
        sources.dedup();
        sources
            .into_iter()
            .map(|source| owner(source, &host))
            .collect()
    }
}
