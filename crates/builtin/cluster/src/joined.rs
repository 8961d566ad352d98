//! Decides which layer gets the rows that another member shares.
//!
//! They usually go to a layer of their own, which is searched last. But if a joined layer of this member has the
//! same name, they go there, so that the answer has the addresses of both hosts, as it does for containers.

use std::collections::HashSet;

use portolan_proto::Name;
use portolan_table::{RecordRow, TableLayerId, WildcardDepth};

/// The names that this member shares from its joined layers.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct JoinedNames(pub(crate) Vec<JoinedLayer>);

/// The names of one joined layer.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct JoinedLayer {
    pub(crate) layer: TableLayerId,
    pub(crate) wildcard_depth: WildcardDepth,
    pub(crate) names: HashSet<Name>,
}

impl JoinedNames {
    /// Returns the joined layer for a row of another member, whose wildcards have `depth`.
    pub(crate) fn layer_for(&self, row: &RecordRow, depth: WildcardDepth) -> Option<TableLayerId> {
        let has_name = |joined: &&JoinedLayer| {
            joined.names.contains(&row.owner)
                && (joined.wildcard_depth == depth || !row.owner.is_wildcard())
        };
        Some(self.0.iter().find(has_name)?.layer)
    }

    /// Divides the rows of one source among the joined layers and `received`. Each layer gets an entry, so
    /// that it drops the rows that have left it.
    pub(crate) fn divide(
        &self,
        rows: &[RecordRow],
        depth: WildcardDepth,
        received: TableLayerId,
    ) -> Vec<(TableLayerId, Vec<RecordRow>)> {
        let part = |layer| {
            let is_in_layer =
                |row: &&RecordRow| self.layer_for(row, depth).unwrap_or(received) == layer;
            (layer, rows.iter().filter(is_in_layer).cloned().collect())
        };
        let layers = self.0.iter().map(|joined| joined.layer);
        layers.chain([received]).map(part).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_equal_names_and_wildcards_of_equal_depth_join_a_layer() {
        let name = |text: &str| text.parse::<Name>().unwrap();
        let joined = JoinedNames(vec![JoinedLayer {
            layer: TableLayerId(1),
            wildcard_depth: WildcardDepth::Any,
            names: [name("a.example"), name("*.example")].into(),
        }]);
        let rows =
            ["a.example", "*.example", "b.example"].map(|text| RecordRow::placeholder(name(text)));
        for (depth, joined_count) in [(WildcardDepth::Any, 2), (WildcardDepth::One, 1)] {
            let (first, rest) = rows.split_at(joined_count);
            assert_eq!(
                joined.divide(&rows, depth, TableLayerId(9)),
                [
                    (TableLayerId(1), first.to_vec()),
                    (TableLayerId(9), rest.to_vec())
                ]
            );
        }
    }
}
