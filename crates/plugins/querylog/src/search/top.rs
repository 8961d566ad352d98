//! Finds the most frequent names or clients.

use std::cmp::Reverse;

use foldhash::HashMap;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

/// A name or a client with its number of queries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct QueryCount {
    /// The name in presentation form, or the client's name or address.
    pub value: String,
    /// The number of queries.
    pub count: u64,
}

/// Counts the queries of byte strings in bounded memory. Most are stored inline, because rare
/// values are added and forgotten many times in one search.
#[derive(Debug, Default)]
pub(crate) struct TopCounter(HashMap<SmallVec<u8, 32>, u64>);

/// The number of distinct values that are counted exactly. When it is reached, the rarer half is
/// forgotten, so the counts of rare values may then be too low.
const MAX_VALUES: usize = 14_000;

impl TopCounter {
    pub(crate) fn add(&mut self, value: &[u8], count: u64) {
        if let Some(sum) = self.0.get_mut(value) {
            *sum = sum.saturating_add(count);
            return;
        }
        if self.0.len() >= MAX_VALUES {
            let mut kept: Vec<_> = self.0.drain().collect();
            kept.select_nth_unstable_by_key(MAX_VALUES / 2, |(_, count)| Reverse(*count));
            self.0.extend(kept.into_iter().take(MAX_VALUES / 2));
        }
        self.0.insert(SmallVec::from(value), count);
    }

    /// Returns the `limit` most frequent values, converted to text by `show`.
    pub(crate) fn finish(self, limit: usize, show: impl Fn(&[u8]) -> String) -> Vec<QueryCount> {
        let mut all: Vec<_> = self.0.into_iter().collect();
        all.sort_unstable_by(|a, b| b.1.cmp(&a.1).then_with(|| a.0.cmp(&b.0)));
        all.into_iter()
            .take(limit)
            .map(|(value, count)| QueryCount {
                value: show(&value),
                count,
            })
            .collect()
    }
}

/// Converts counted bytes that are text back to that text.
pub(crate) fn as_text(value: &[u8]) -> String {
    String::from_utf8_lossy(value).into_owned()
}
