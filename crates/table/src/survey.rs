//! All that sources say, for people who want to see it.

use std::fmt;
use std::sync::Arc;

use portolan_proto::Rdata;

use crate::Explanation;
use crate::LayerId;
use crate::Snapshot;
use crate::Source;
use crate::claim::Claims;
use crate::claim::claims_at;
use crate::merge::judge;

/// Sources and their layers, by number.
pub(crate) type Numbered = Box<[Option<Arc<(LayerId, Source)>>]>;

/// All that sources say at one moment. It is looked at without holding up the builder.
pub struct Survey {
    /// The rows, with numbers for their sources.
    snapshot: Snapshot,
    /// The sources by number.
    sources: Numbered,
}

/// The rows of one name in a survey. They are read only if somebody asks.
pub struct Surveyed<'s> {
    /// The survey.
    survey: &'s Survey,
    /// The rows, with numbers for their sources.
    claims: Claims<'s>,
}

// === impl Survey ===

impl Survey {
    /// What a snapshot has of these sources.
    pub(crate) fn new(snapshot: Snapshot, sources: Numbered) -> Self {
        Self { snapshot, sources }
    }

    /// The sources by number; none where a number is free.
    pub fn sources(&self) -> impl Iterator<Item = Option<&Source>> {
        self.sources
            .iter()
            .map(|slot| slot.as_ref().map(|key| &key.1))
    }

    /// Shows the names that sources have, in wire form and in no order, with their rows.
    pub fn for_each(&self, mut show: impl FnMut(&[u8], &Surveyed<'_>)) {
        for shard in self.snapshot.shards() {
            for at in 0..shard.count() {
                let claims = claims_at(shard, at);
                if !claims.is_empty() {
                    show(
                        shard.owner(at),
                        &Surveyed {
                            survey: self,
                            claims,
                        },
                    );
                }
            }
        }
    }
}

impl fmt::Debug for Survey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Survey")
            .field("sources", &self.sources.len())
            .finish()
    }
}

// === impl Surveyed ===

impl Surveyed<'_> {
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
    pub fn explain(&self) -> Vec<Explanation> {
        let source = |number: u32| {
            let slot = self.survey.sources.get(usize::try_from(number).ok()?)?;
            slot.as_ref().map(|key| &key.1)
        };
        explain(&self.claims, source)
    }
}

/// Claims to one owner, which are sorted, for people. `source` finds a source by number.
pub(crate) fn explain<'s>(
    claims: &Claims<'_>,
    source: impl Fn(u32) -> Option<&'s Source>,
) -> Vec<Explanation> {
    let mut explanations = Vec::with_capacity(claims.len());
    for of_layer in claims.chunk_by(|left, right| left.layer == right.layer) {
        for (claim, hidden) in of_layer.iter().zip(judge(of_layer)) {
            let (Some(source), Some(rdata)) = (source(claim.source), claim.rdata()) else {
                continue;
            };
            explanations.push(Explanation {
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
