//! Decides which layer gets the rows that another member shares.
//!
//! All rows of one name and one rank must meet in one layer, where the table merges them. So they go to a joined
//! layer of this member if that has the name, and otherwise to a receiving layer. An exact name always goes to the
//! receiving layer whose wildcards match one label. In the other one, it would hide a wildcard from the names below it.

use std::collections::HashSet;

use portolan_proto::Name;
use portolan_table::{HoldReason, RecordRow, Sharing, TableLayerId, WildcardDepth};

/// The layers that receive the rows of other members' [shared layers](crate::SharedLayer).
#[derive(Clone, Copy, Debug)]
pub struct ReceivingLayers {
    own_first: LayersByDepth,
    joined: LayersByDepth,
    machine: LayersByDepth,
    last: LayersByDepth,
}

#[derive(Clone, Copy, Debug)]
struct LayersByDepth {
    any_depth: TableLayerId,
    one_label: TableLayerId,
}

/// The names that this member shares from its joined layers.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct JoinedNames(pub(crate) Vec<JoinedLayer>);

/// The names of one joined layer.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct JoinedLayer {
    pub(crate) layer: TableLayerId,
    pub(crate) sharing: Sharing,
    pub(crate) wildcard_depth: WildcardDepth,
    pub(crate) names: HashSet<Name>,
    /// Whether any of its rows is active.
    pub(crate) has_active_row: bool,
}

impl ReceivingLayers {
    /// Takes each layer from `find`. Returns `None` if one is missing.
    pub fn new(find: impl Fn(Sharing, WildcardDepth) -> Option<TableLayerId>) -> Option<Self> {
        let by_depth = |sharing| {
            Some(LayersByDepth {
                any_depth: find(sharing, WildcardDepth::Any)?,
                one_label: find(sharing, WildcardDepth::One)?,
            })
        };
        Some(Self {
            own_first: by_depth(Sharing::OwnFirst)?,
            joined: by_depth(Sharing::Joined)?,
            machine: by_depth(Sharing::Machine)?,
            last: by_depth(Sharing::Last)?,
        })
    }
}

impl JoinedNames {
    /// Returns the joined layer for a row that another member shares in this way, and with wildcards of this depth.
    pub(crate) fn layer_for(
        &self,
        row: &RecordRow,
        (sharing, depth): (Sharing, WildcardDepth),
    ) -> Option<TableLayerId> {
        let has_name = |joined: &&JoinedLayer| {
            joined.names.contains(&row.owner)
                && (joined.wildcard_depth == depth || !row.owner.is_wildcard())
        };
        Some(self.of_rank(sharing).find(has_name)?.layer)
    }

    /// Returns whether a row is another member's last knowledge of a machine, while this member follows such
    /// machines itself. It would keep a name that this member knows to be gone.
    pub(crate) fn supersedes(&self, row: &RecordRow, sharing: Sharing) -> bool {
        if !matches!(
            row.state.hold,
            Some(HoldReason::MemberDown | HoldReason::SourceAway)
        ) {
            return false;
        }
        match sharing {
            Sharing::OwnFirst | Sharing::Joined => false,
            Sharing::Machine => self.of_rank(sharing).any(|joined| joined.has_active_row),
            // The devices come from the settings, so having none is knowledge too.
            Sharing::Last => self.of_rank(sharing).next().is_some(),
        }
    }

    /// Divides the rows of one source among the layers that may get them. Each of those gets an entry, so that
    /// it drops the rows that have left it.
    pub(crate) fn divide(
        &self,
        rows: &[RecordRow],
        (sharing, depth): (Sharing, WildcardDepth),
        receiving: ReceivingLayers,
    ) -> Vec<(TableLayerId, Vec<RecordRow>)> {
        let received = match sharing {
            Sharing::OwnFirst => receiving.own_first,
            Sharing::Joined => receiving.joined,
            Sharing::Machine => receiving.machine,
            Sharing::Last => receiving.last,
        };
        let layer_of = |row: &RecordRow| match self.layer_for(row, (sharing, depth)) {
            Some(layer) => layer,
            None if depth == WildcardDepth::Any && row.owner.is_wildcard() => received.any_depth,
            None => received.one_label,
        };
        let part = |layer| {
            let of_layer = rows
                .iter()
                .filter(|row| layer_of(row) == layer && !self.supersedes(row, sharing));
            (layer, of_layer.cloned().collect())
        };
        let any_depth = (depth == WildcardDepth::Any).then_some(received.any_depth);
        self.of_rank(sharing)
            .map(|joined| joined.layer)
            .chain(any_depth)
            .chain([received.one_label])
            .map(part)
            .collect()
    }

    fn of_rank(&self, sharing: Sharing) -> impl Iterator<Item = &JoinedLayer> {
        self.0
            .iter()
            .filter(move |joined| joined.sharing == sharing)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_equal_names_and_wildcards_of_equal_depth_join_a_layer() {
        assert_eq!(layers(Sharing::Joined, WildcardDepth::Any), [1, 1, 21, 20]);
        assert_eq!(layers(Sharing::Joined, WildcardDepth::One), [1, 21, 21, 21]);
    }

    #[test]
    fn the_names_of_another_rank_do_not_join_a_layer() {
        assert_eq!(layers(Sharing::Machine, WildcardDepth::One), [31; 4]);
        assert_eq!(layers(Sharing::Last, WildcardDepth::One), [41; 4]);
        assert_eq!(
            layers(Sharing::OwnFirst, WildcardDepth::Any),
            [11, 10, 11, 10]
        );
    }

    #[test]
    fn held_machines_of_another_member_yield_to_the_knowledge_of_this_one() {
        let row = RecordRow::placeholder("nas.example".parse().unwrap());
        let held = row.clone().held(HoldReason::MemberDown);
        for (sharing, has_active_row, is_superseded) in [
            (Sharing::Joined, true, false),
            (Sharing::Machine, false, false),
            (Sharing::Machine, true, true),
            (Sharing::Last, false, true),
        ] {
            let joined = JoinedNames(vec![JoinedLayer {
                layer: TableLayerId(1),
                sharing,
                wildcard_depth: WildcardDepth::Any,
                names: HashSet::new(),
                has_active_row,
            }]);
            assert_eq!(joined.supersedes(&held, sharing), is_superseded);
            assert!(!joined.supersedes(&row, sharing));
            assert!(!JoinedNames::default().supersedes(&held, sharing));
        }
    }

    /// Returns the layers for a name and a wildcard that this member has too, and for two that it lacks.
    fn layers(sharing: Sharing, depth: WildcardDepth) -> [u16; 4] {
        let name = |text: &str| text.parse::<Name>().unwrap();
        let joined = JoinedNames(vec![JoinedLayer {
            layer: TableLayerId(1),
            sharing: Sharing::Joined,
            wildcard_depth: WildcardDepth::Any,
            names: [name("a.example"), name("*.example")].into(),
            has_active_row: true,
        }]);
        let receiving = ReceivingLayers::new(|sharing, depth| {
            Some(TableLayerId(10 + 10 * sharing as u16 + depth as u16))
        });
        let rows = ["a.example", "*.example", "b.example", "*.b.example"]
            .map(|text| RecordRow::placeholder(name(text)));
        let parts = joined.divide(&rows, (sharing, depth), receiving.unwrap());
        rows.each_ref().map(|row| {
            let (layer, _) = parts.iter().find(|(_, part)| part.contains(row)).unwrap();
            layer.0
        })
    }
}
