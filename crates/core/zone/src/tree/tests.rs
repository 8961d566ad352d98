//! Tests that compare the tree with a `BTreeMap`.

use std::collections::BTreeMap;

use portolan_proto::{Name, Rdata};
use proptest::prelude::*;

use super::*;

fn key(text: &str) -> NameSortKey {
    NameSortKey::from_name(&text.parse().unwrap(), &Name::root()).unwrap()
}

fn node(key: &NameSortKey, last: u8) -> Arc<ZoneNode> {
    let address = Rdata::A([192, 0, 2, last].into());
    Arc::new(ZoneNode {
        key: key.clone(),
        sets: Rrset::encode([&address], 60).into_iter().collect(),
    })
}

#[test]
fn empty_non_terminals_and_enclosers_follow_from_the_order() {
    let mut keys = ["a", "d.c.b.a", "x.c.a", "z"].map(key);
    keys.sort();
    let nodes = keys.each_ref().map(|key| node(key, 1));
    let tree = NameTree::from_sorted(&nodes);
    for (name, expected) in [
        ("a", None),
        ("d.c.b.a", None),
        ("b.a", Some(NameSearchResult::EmptyNonTerminal)),
        ("c.a", Some(NameSearchResult::EmptyNonTerminal)),
        ("y.c.a", Some(NameSearchResult::Missing(4))),
        ("e.d.c.b.a", Some(NameSearchResult::Missing(8))),
        ("q.b.a", Some(NameSearchResult::Missing(4))),
        ("bb.a", Some(NameSearchResult::Missing(2))),
        ("b", Some(NameSearchResult::Missing(0))),
        ("zz", Some(NameSearchResult::Missing(0))),
    ] {
        let found = match tree.search(key(name).octets()) {
            NameSearchResult::Node(_) => None,
            result => Some(format!("{result:?}")),
        };
        assert_eq!(
            found,
            expected.map(|result| format!("{result:?}")),
            "{name}"
        );
    }
}

/// Returns whether no subtree is empty or too large, and siblings have the same height.
fn is_balanced(branches: &[NameSubtree]) -> bool {
    let height = |branch: &NameSubtree| match &branch.children {
        _ if Some(branch.last) != branch.last_key().map(SortKeyPrefix::from_key) => None,
        SubtreeChildren::Leaf(names) => (1..=MAX_FANOUT).contains(&names.len()).then_some(1),
        SubtreeChildren::Inner(below) => {
            let is_balanced = (1..=MAX_FANOUT).contains(&below.len()) && is_balanced(below);
            is_balanced.then(|| branch.height())
        }
    };
    let heights: Vec<_> = branches.iter().map(height).collect();
    heights.iter().all(|h| h.is_some() && *h == heights[0])
}

#[test]
fn a_change_copies_only_one_path_of_the_tree() {
    let mut keys: Vec<NameSortKey> = (0..20_000).map(|n| key(&format!("n{n}"))).collect();
    keys.sort();
    let nodes: Vec<_> = keys.iter().map(|key| node(key, 1)).collect();
    let tree = NameTree::from_sorted(&nodes);
    let next = tree.with_changes(&[(keys[777].clone(), Some(node(&keys[777], 2)))]);
    let parts = |tree: &NameTree| {
        let mut parts = Vec::new();
        let mut levels: Vec<&NameSubtree> = tree.top.iter().collect();
        while let Some(branch) = levels.pop() {
            match &branch.children {
                SubtreeChildren::Leaf(names) => parts.push(names.as_ptr().addr()),
                SubtreeChildren::Inner(below) => {
                    parts.push(below.as_ptr().addr());
                    levels.extend(below.iter());
                }
            }
        }
        parts
    };
    let old = parts(&tree);
    let new = parts(&next);
    assert_eq!(new.iter().filter(|part| !old.contains(part)).count(), 3);
}

/// Returns a change of the name whose labels have these lengths. `last` is the last octet of its
/// address, or `None` to remove the name.
fn change(lengths: [u8; 3], last: Option<u8>) -> ZoneNodeChange {
    let labels: Vec<String> = lengths
        .into_iter()
        .filter(|length| *length > 0)
        .map(|length| "a".repeat(usize::from(length)))
        .collect();
    let key = key(&format!("{}.", labels.join(".")));
    let node = last.map(|last| node(&key, last));
    (key, node)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(40))]

    #[test]
    fn the_tree_behaves_like_a_sorted_map(
        rounds in prop::collection::vec(
            prop::collection::vec(
                (0..20_u8, 0..20_u8, 0..4_u8, prop::option::of(any::<u8>())),
                0..1_500,
            ),
            1..4,
        ),
    ) {
        let mut tree = NameTree::default();
        let mut map: BTreeMap<NameSortKey, Arc<ZoneNode>> = BTreeMap::new();
        for round in rounds {
            let by_key: BTreeMap<_, _> = round
                .into_iter()
                .map(|(one, two, three, last)| change([one, two, three], last))
                .collect();
            let changes: Vec<ZoneNodeChange> = by_key.into_iter().collect();
            let before = map.clone();
            for (key, node) in &changes {
                match node {
                    Some(node) => map.insert(key.clone(), Arc::clone(node)),
                    None => map.remove(key),
                };
            }
            let next = tree.with_changes(&changes);
            let nodes: Vec<_> = next.nodes().cloned().collect();
            prop_assert_eq!(&nodes, &map.values().cloned().collect::<Vec<_>>());
            prop_assert!(is_balanced(&next.top));

            let mut different = BTreeMap::new();
            let _ = tree.compare(&next, |was, is| {
                let key = was.or(is).unwrap().key.clone();
                different.insert(key, (was.cloned(), is.cloned()));
                ControlFlow::<()>::Continue(())
            });
            let expected = before
                .keys()
                .chain(map.keys())
                .filter(|key| before.get(*key) != map.get(*key))
                .map(|key| {
                    let was = before.get(key).map(|node| (**node).clone());
                    let is = map.get(key).map(|node| (**node).clone());
                    (key.clone(), (was, is))
                });
            prop_assert_eq!(different, expected.collect::<BTreeMap<_, _>>());

            for (name, _) in changes.iter().take(5) {
                let earlier: Vec<&NameSortKey> =
                    next.before(name.octets()).map(|node| &node.key).collect();
                let expected: Vec<&NameSortKey> = map
                    .range::<NameSortKey, _>(..name)
                    .rev()
                    .map(|(key, _)| key)
                    .collect();
                prop_assert_eq!(earlier, expected);
            }
            tree = next;
        }
    }
}
