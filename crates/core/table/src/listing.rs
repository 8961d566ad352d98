//! Listing of all rows and their sources, for the console and the API.

use std::fmt;
use std::sync::Arc;

use portolan_proto::Rdata;

use crate::claim::{SourcedRecords, claims_at};
use crate::merge::hidden_reasons;
use crate::shard::ShardView;
use crate::{RecordServingStatus, RecordSource, TableLayerId, TableSnapshot};

/// The table layer and description of each record source, indexed by source number. Unused numbers
/// are `None`.
pub(crate) type SourcesByNumber = Box<[Option<Arc<(TableLayerId, RecordSource)>>]>;

/// A point-in-time listing of all rows and their sources, which can be read without blocking the
/// builder.
pub struct TableRecordListing {
    /// The table snapshot that holds the records. It refers to their sources by number.
    snapshot: TableSnapshot,
    sources: SourcesByNumber,
}

/// The rows of one name in a listing. They are decoded only on demand.
pub struct ListedNameRecords<'s> {
    listing: &'s TableRecordListing,
    /// The name's records, each with the number of its source.
    claims: SourcedRecords<'s>,
}

impl TableRecordListing {
    pub(crate) fn new(snapshot: TableSnapshot, sources: SourcesByNumber) -> Self {
        Self { snapshot, sources }
    }

    /// Leaves out the rows of each layer for which `is_kept` is false, and frees their sources.
    pub fn retain_layers(&mut self, is_kept: impl Fn(TableLayerId) -> bool) {
        for slot in &mut self.sources {
            slot.take_if(|key| !is_kept(key.0));
        }
    }

    /// Iterates over the sources in order of their number, with `None` for a free number.
    pub fn sources(&self) -> impl Iterator<Item = Option<&RecordSource>> {
        self.sources
            .iter()
            .map(|slot| slot.as_ref().map(|key| &key.1))
    }

    /// Calls `visit` with each name that has rows, in wire form and in no particular order.
    pub fn for_each(&self, mut visit: impl FnMut(&[u8], &ListedNameRecords<'_>)) {
        for shard in self.snapshot.shards() {
            for at in 0..shard.count() {
                if let Some(rows) = self.rows_at(shard, at) {
                    visit(shard.owner(at), &rows);
                }
            }
        }
    }

    /// Returns the rows of a name in wire form, if it has any.
    pub fn get(&self, name: &[u8]) -> Option<ListedNameRecords<'_>> {
        let hash_slot = self.snapshot.hash_slot(name);
        let shard = self.snapshot.shard(hash_slot.shard);
        self.rows_at(shard, shard.position(hash_slot.tag, name).ok()?)
    }

    fn rows_at<'s>(&'s self, shard: ShardView<'s>, at: usize) -> Option<ListedNameRecords<'s>> {
        let mut claims = claims_at(shard, at);
        claims.retain(|claim| self.source(claim.source).is_some());
        (!claims.is_empty()).then_some(ListedNameRecords {
            listing: self,
            claims,
        })
    }

    /// Returns the source with a number, as [`ListedNameRecords::values`] gives it.
    pub fn source_at(&self, number: usize) -> Option<&RecordSource> {
        self.sources.get(number)?.as_ref().map(|key| &key.1)
    }

    fn source(&self, number: u32) -> Option<&RecordSource> {
        self.source_at(usize::try_from(number).ok()?)
    }
}

impl fmt::Debug for TableRecordListing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TableRecordListing")
            .field("sources", &self.sources.len())
            .finish()
    }
}

impl ListedNameRecords<'_> {
    /// Returns the number of rows.
    pub fn count(&self) -> usize {
        self.claims.len()
    }

    /// Iterates over the source number and value of each row.
    pub fn values(&self) -> impl Iterator<Item = (usize, Rdata)> {
        self.claims
            .iter()
            .filter_map(|claim| Some((usize::try_from(claim.source).ok()?, claim.rdata()?)))
    }

    /// Returns each record with its source and whether it is served, in the order of
    /// [`values`](Self::values).
    pub fn explain(&self) -> Vec<RecordServingStatus> {
        explain(&self.claims, |number| self.listing.source(number))
    }
}

/// Describes each record of one owner name: its source and whether it is served. The records must
/// be sorted. `source` looks up a source by its number.
pub(crate) fn explain<'s>(
    claims: &SourcedRecords<'_>,
    source: impl Fn(u32) -> Option<&'s RecordSource>,
) -> Vec<RecordServingStatus> {
    let mut explanations = Vec::with_capacity(claims.len());
    for of_layer in claims.chunk_by(|left, right| left.layer == right.layer) {
        for (claim, hidden) in of_layer.iter().zip(hidden_reasons(of_layer)) {
            let (Some(source), Some(rdata)) = (source(claim.source), claim.rdata()) else {
                continue;
            };
            explanations.push(RecordServingStatus {
                layer: claim.layer,
                source: source.clone(),
                rdata,
                ttl: claim.ttl,
                held: claim.marks.state.hold,
                hidden,
            });
        }
    }
    explanations
}
