//! All that sources say, for people who want to see it.

use std::fmt;
use std::sync::Arc;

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

// === impl Survey ===

impl Survey {
    /// What a snapshot has of these sources.
    pub(crate) fn new(snapshot: Snapshot, sources: Numbered) -> Self {
        Self { snapshot, sources }
    }

    /// Shows the names that sources have, in wire form and in no order, with how many rows
    /// each has. The rows are made only if they are asked for.
    pub fn for_each(&self, mut show: impl FnMut(&[u8], usize, &dyn Fn() -> Vec<Explanation>)) {
        for shard in self.snapshot.shards() {
            for at in 0..shard.count() {
                let claims = claims_at(shard, at);
                if !claims.is_empty() {
                    show(shard.owner(at), claims.len(), &|| self.explain(&claims));
                }
            }
        }
    }

    /// Claims to one owner, for people.
    fn explain(&self, claims: &Claims<'_>) -> Vec<Explanation> {
        let source = |number: u32| {
            let slot = self.sources.get(usize::try_from(number).ok()?)?;
            slot.as_ref().map(|key| &key.1)
        };
        explain(claims, source)
    }
}

impl fmt::Debug for Survey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Survey")
            .field("sources", &self.sources.len())
            .finish()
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
