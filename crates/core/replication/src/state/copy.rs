//! Copies the records of a member, so that its names are still known when they are no longer served.

use std::collections::HashSet;

use bytes::Bytes;
use portolan_proto::is_reverse;

use super::{RemoteRecordChange, ReplicationState, serve};
use crate::member::MemberId;
use crate::wire::{self, ClusterMessage, SourceRecords};

/// The first records of a member, with the descriptions of their sources.
#[derive(Clone, Debug)]
pub struct RecordSetCopy {
    /// The records, encoded as a snapshot message.
    pub octets: Bytes,
    /// The number of all its names, apart from reverse ones.
    pub name_count: usize,
}

impl ReplicationState {
    /// Copies the valid records of another member, up to `max_rows` of them.
    pub fn copy_records(&self, id: &MemberId, max_rows: usize) -> Option<RecordSetCopy> {
        let set = &self.members.get(id)?.set;
        let mut names = HashSet::new();
        let mut sources = Vec::new();
        let mut room = max_rows;
        for (key, source) in set.sources() {
            let mut rows = serve::valid_rows(source, &self.rules.allowed_zones);
            rows.retain(|row| !is_reverse(row.owner.as_wire()));
            names.extend(rows.iter().map(|row| row.owner.clone()));
            rows.truncate(room);
            room -= rows.len();
            if !rows.is_empty() {
                sources.push((*key, SourceRecords::new(source.origin.clone(), rows)));
            }
        }

        let entries = sources.iter().map(|(key, source)| (*key, source));
        let snapshot = wire::snapshot(id, set.stamp(), set.is_complete(), entries);
        Some(RecordSetCopy {
            octets: snapshot.with_items,
            name_count: names.len(),
        })
    }
}

impl RecordSetCopy {
    /// Returns the sources with their rows. There are none if the octets are damaged.
    pub fn sources(&self) -> Vec<RemoteRecordChange> {
        let Ok(ClusterMessage::Snapshot(set)) = ClusterMessage::decode(&self.octets) else {
            return Vec::new();
        };
        set.entries
            .into_iter()
            .map(|(key, source)| RemoteRecordChange {
                member: set.owner.clone(),
                key,
                origin: source.origin,
                rows: source.rows,
            })
            .collect()
    }
}
