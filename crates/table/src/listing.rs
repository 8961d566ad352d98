//! All that sources say, for people who want to see it.

use std::fmt;
use std::sync::Arc;

use portolan_proto::Rdata;

use crate::LayerId;
use crate::RecordSource;
use crate::RowExplanation;
use crate::TableSnapshot;
use crate::claim::RowClaims;
use crate::claim::claims_at;
use crate::merge::hidden_reasons;

/// Sources and their layers, by number.
pub(crate) type SourcesByNumber = Box<[Option<Arc<(LayerId, RecordSource)>>]>;

/// All that sources say at one moment. It is looked at without holding up the builder.
pub struct RowListing {
    /// The rows, with numbers for their sources.
    snapshot: TableSnapshot,
    /// The sources by number.
    sources: SourcesByNumber,
}

/// The rows of one name in a survey. They are read only if somebody asks.
pub struct NameRows<'s> {
    /// The survey.
    listing: &'s RowListing,
    /// The rows, with numbers for their sources.
    claims: RowClaims<'s>,
}

// === impl Survey ===

impl RowListing {
    /// What a snapshot has of these sources.
    pub(crate) fn new(snapshot: TableSnapshot, sources: SourcesByNumber) -> Self {
        Self { snapshot, sources }
    }

    /// The sources by number; none where a number is free.
    pub fn sources(&self) -> impl Iterator<Item = Option<&RecordSource>> {
        self.sources
            .iter()
            .map(|slot| slot.as_ref().map(|key| &key.1))
    }

    /// Shows the names that sources have, in wire form and in no order, with their rows.
    pub fn for_each(&self, mut visit: impl FnMut(&[u8], &NameRows<'_>)) {
        for shard in self.snapshot.shards() {
            for at in 0..shard.count() {
                let claims = claims_at(shard, at);
                if !claims.is_empty() {
                    visit(
                        shard.owner(at),
                        &NameRows {
                            listing: self,
                            claims,
                        },
                    );
                }
            }
        }
    }
}

impl fmt::Debug for RowListing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Survey")
            .field("sources", &self.sources.len())
            .finish()
    }
}

// === impl Surveyed ===

impl NameRows<'_> {
    /// How many rows there are.
    pub fn count(&self) -> usize {
        self.claims.len()
    }

    /// The number of the source and the value of each row.
    pub fn values(&self) -> impl Iterator<Item = (usize, Rdata)> {
        let claims = self.claims.iter();
        claims.filter_map(|claim| Some((usize::try_from(claim.source).ok()?, claim.rdata()?)))
    }

    /// The rows in full, in the order of their [`values`](Self::values).
    pub fn explain(&self) -> Vec<RowExplanation> {
        let source = |number: u32| {
            let slot = self.listing.sources.get(usize::try_from(number).ok()?)?;
            slot.as_ref().map(|key| &key.1)
        };
        explain(&self.claims, source)
    }
}

/// Claims to one owner, which are sorted, for people. `source` finds a source by number.
pub(crate) fn explain<'s>(
    claims: &RowClaims<'_>,
    source: impl Fn(u32) -> Option<&'s RecordSource>,
) -> Vec<RowExplanation> {
    let mut explanations = Vec::with_capacity(claims.len());
    for of_layer in claims.chunk_by(|left, right| left.layer == right.layer) {
        for (claim, hidden) in of_layer.iter().zip(hidden_reasons(of_layer)) {
            let (Some(source), Some(rdata)) = (source(claim.source), claim.rdata()) else {
                continue;
            };
            explanations.push(RowExplanation {
                layer: claim.layer,
                source: source.clone(),
                rdata,
                ttl: claim.seconds(),
                hidden,
            });
        }
    }
    explanations
}
