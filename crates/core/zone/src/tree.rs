//! A persistent B-tree of the names of a zone, in canonical order.
//!
//! Names are stored in leaves, and leaves in branches, each with at most [`MAX_FANOUT`] children.
//! Changing a name copies one leaf and the branches above it; everything else is shared with the
//! previous tree. Empty non-terminals, closest enclosers and the predecessor of a missing name
//! follow from the order and are not stored.
//!
//! In a large tree, nearly every pointer that is followed is a CPU cache miss. Leaves and branches
//! therefore store key prefixes ([`SortKeyPrefix`]) inline, and reference counts are prefetched before
//! they are incremented ([`prefetch`]).

use std::cmp::Ordering;
use std::hint::black_box;
use std::ops::ControlFlow;
use std::sync::Arc;

use portolan_proto::{Rrset, RrsetRef, Rtype};
use smallvec::SmallVec;

use crate::key;
use crate::key::NameSortKey;

/// A name of a zone, with its RRsets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ZoneNode {
    pub(crate) key: NameSortKey,
    /// The RRsets, sorted by type; there is at least one. Signatures form their own RRset. Most
    /// names have a single RRset, which is stored inline.
    pub(crate) sets: SmallVec<Rrset, 1>,
}

/// An immutable B-tree of the names of a zone, in canonical order.
#[derive(Clone, Debug, Default)]
pub(crate) struct NameTree {
    /// The subtrees at the highest level of the B-tree.
    top: Arc<[NameSubtree]>,
}

/// A non-empty subtree of a `NameTree`. Siblings have the same height.
#[derive(Clone, Debug)]
struct NameSubtree {
    /// The first 16 bytes of the sort key of the last name in the subtree.
    last: SortKeyPrefix,
    children: SubtreeChildren,
}

/// The children of a subtree: either names or lower subtrees.
#[derive(Clone, Debug)]
enum SubtreeChildren {
    Leaf(Arc<[NameTreeEntry]>),
    Inner(Arc<[NameSubtree]>),
}

/// A name in a leaf of the tree, with its key prefix for fast comparison.
#[derive(Clone, Debug)]
pub(crate) struct NameTreeEntry {
    prefix: SortKeyPrefix,
    pub(crate) node: Arc<ZoneNode>,
}

/// The first 16 bytes of a name's sort key, padded with zeros. Prefixes that differ compare like
/// their keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SortKeyPrefix([u64; 2]);

/// An in-order iterator over a tree that can skip whole subtrees.
struct NameTreeCursor<'t> {
    /// The unvisited subtrees of each level, highest level first.
    levels: Vec<&'t [NameSubtree]>,
    /// The unvisited entries of the current leaf.
    leaf: &'t [NameTreeEntry],
}

/// An iterator over the names of a tree in reverse order, starting before a given key.
struct ReverseNameTreeCursor<'t>(NameTreeCursor<'t>);

/// The next item of a `NameTreeCursor`: a name, or a subtree that has not been entered.
#[derive(Clone, Copy)]
enum NameTreeCursorItem<'t> {
    Node(&'t NameTreeEntry),
    Branch(&'t NameSubtree),
}

/// The result of searching a zone's tree for a name.
#[derive(Clone, Copy, Debug)]
pub(crate) enum NameSearchResult<'t> {
    /// The name has records.
    Node(&'t ZoneNode),
    /// The name is an empty non-terminal: only names below it have records.
    EmptyNonTerminal,
    /// The name does not exist. Contains the key length of its closest encloser.
    Missing(usize),
}

/// A change to one name: its new node, or `None` to remove it.
pub(crate) type ZoneNodeChange = (NameSortKey, Option<Arc<ZoneNode>>);

/// The memory of a node without its key and its RRsets, with its entries in a leaf and in a list of changes.
const COPY_BYTES: usize = 160;

impl ZoneNode {
    /// Estimates the most memory that a changed copy takes while it is put into a tree.
    pub(crate) fn copy_memory(&self) -> usize {
        let sets: usize = self
            .sets
            .iter()
            .map(|set| size_of::<Rrset>() + set.borrowed().as_wire().len())
            .sum();
        COPY_BYTES + 2 * self.key.octets().len() + sets
    }

    pub(crate) fn set(&self, rtype: Rtype) -> Option<RrsetRef<'_>> {
        let at = self.sets.binary_search_by_key(&rtype, Rrset::rtype).ok()?;
        self.sets.get(at).map(Rrset::borrowed)
    }

    pub(crate) fn has(&self, rtype: Rtype) -> bool {
        self.set(rtype).is_some()
    }
}

impl NameTree {
    /// Builds a tree from nodes that are sorted and free of duplicates.
    pub(crate) fn from_sorted(nodes: &[Arc<ZoneNode>]) -> Self {
        debug_assert!(nodes.is_sorted_by(|a, b| a.key < b.key));
        let leaves = nodes
            .chunks(MAX_FANOUT / 2)
            .filter_map(|leaf| {
                let names: Arc<[_]> = leaf.iter().cloned().map(NameTreeEntry::new).collect();
                NameSubtree::leaf(names)
            })
            .collect();
        Self::from_subtrees(leaves)
    }

    /// Builds a tree by adding levels above `top` until the highest level is small enough.
    fn from_subtrees(mut top: Vec<NameSubtree>) -> Self {
        while top.len() > MAX_FANOUT {
            let inner = top.chunks(MAX_FANOUT / 2);
            top = inner.filter_map(NameSubtree::inner).collect();
        }
        Self { top: top.into() }
    }

    /// Returns the node with exactly this key.
    pub(crate) fn node(&self, key: &[u8]) -> Option<&ZoneNode> {
        // Fast path for the apex, which is the first name and is needed for every answer.
        if key.is_empty() {
            let first = self.top.first()?.first_node();
            return first.filter(|node| node.key.octets().is_empty());
        }
        self.leaf_from(key)
            .first()
            .filter(|entry| entry.node.key.octets() == key)
            .map(|entry| &*entry.node)
    }

    /// Searches for a name. If it has no records, the result says whether it is an empty
    /// non-terminal or does not exist.
    pub(crate) fn search(&self, key: &[u8]) -> NameSearchResult<'_> {
        self.locate(key).0
    }

    /// Searches for a name. If it has no records, also returns the nearest name before it.
    pub(crate) fn locate(&self, key: &[u8]) -> (NameSearchResult<'_>, Option<&ZoneNode>) {
        let mut level = &self.top[..];
        let mut passed = None;
        let prefix = SortKeyPrefix::from_key(key);
        let names: &[NameTreeEntry] = loop {
            let at = level.partition_point(|branch| branch.is_before(prefix, key));
            let (low, high) = level.split_at(at);
            passed = low.last().or(passed);
            match high.first().map(|branch| &branch.children) {
                Some(SubtreeChildren::Inner(below)) => level = below,
                Some(SubtreeChildren::Leaf(names)) => break names,
                None => break &[],
            }
        };
        let (low, high) =
            names.split_at(names.partition_point(|entry| entry.is_before(prefix, key)));
        let next = high.first().map(|entry| &*entry.node);
        if let Some(node) = next.filter(|node| node.key.octets() == key) {
            return (NameSearchResult::Node(node), None);
        }
        let before = low
            .last()
            .or_else(|| passed?.last_entry())
            .map(|entry| &*entry.node);
        if next.is_some_and(|node| node.key.octets().starts_with(key)) {
            return (NameSearchResult::EmptyNonTerminal, before);
        }
        // The two neighbors share the most labels with the missing name.
        let octets = |node: Option<&'_ ZoneNode>| {
            node.map_or(0, |n| key::common_ancestor_len(n.key.octets(), key))
        };
        (
            NameSearchResult::Missing(octets(before).max(octets(next))),
            before,
        )
    }

    /// Returns the last name in canonical order.
    pub(crate) fn last(&self) -> Option<&ZoneNode> {
        Some(&self.top.last()?.last_entry()?.node)
    }

    /// Returns the names before `key`, nearest first.
    pub(crate) fn before(&self, key: &[u8]) -> impl Iterator<Item = &ZoneNode> {
        let mut levels = Vec::new();
        let mut level = &self.top[..];
        let prefix = SortKeyPrefix::from_key(key);
        loop {
            let at = level.partition_point(|branch| branch.is_before(prefix, key));
            let (low, high) = level.split_at(at);
            levels.push(low);
            match high.first().map(|branch| &branch.children) {
                Some(SubtreeChildren::Inner(below)) => level = below,
                Some(SubtreeChildren::Leaf(names)) => {
                    let at = names.partition_point(|entry| entry.is_before(prefix, key));
                    let (leaf, _) = names.split_at(at);
                    return ReverseNameTreeCursor(NameTreeCursor { levels, leaf });
                }
                None => return ReverseNameTreeCursor(NameTreeCursor { levels, leaf: &[] }),
            }
        }
    }

    /// Returns all names in canonical order.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = &Arc<ZoneNode>> {
        self.cursor().map(|entry| &entry.node)
    }

    /// Returns the entries from `key` to the end of its leaf. The slice is empty if no name is at
    /// or after `key`.
    pub(crate) fn leaf_from(&self, key: &[u8]) -> &[NameTreeEntry] {
        let mut level = &self.top[..];
        let prefix = SortKeyPrefix::from_key(key);
        loop {
            let at = level.partition_point(|branch| branch.is_before(prefix, key));
            match level.get(at).map(|branch| &branch.children) {
                Some(SubtreeChildren::Inner(below)) => level = below,
                Some(SubtreeChildren::Leaf(names)) => {
                    let at = names.partition_point(|entry| entry.is_before(prefix, key));
                    return names.get(at..).unwrap_or_default();
                }
                None => return &[],
            }
        }
    }

    fn cursor(&self) -> NameTreeCursor<'_> {
        NameTreeCursor {
            levels: vec![&self.top],
            leaf: &[],
        }
    }

    /// Calls `visit` with the old and the new node of each name that differs between two trees.
    /// Shared subtrees are skipped.
    pub(crate) fn compare<'t, B>(
        &'t self,
        newer: &'t Self,
        mut visit: impl FnMut(Option<&'t ZoneNode>, Option<&'t ZoneNode>) -> ControlFlow<B>,
    ) -> ControlFlow<B> {
        let mut old = self.cursor();
        let mut new = newer.cursor();
        loop {
            let was = old.peek();
            let is = new.peek();
            let order = match (was, is) {
                (None, None) => return ControlFlow::Continue(()),
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
                (Some(was), Some(is)) => was.first_key().cmp(&is.first_key()),
            };
            // Advance only the side that comes first, so that the other side's subtree stays whole
            // and may still be skipped.
            let (was, is) = match order {
                Ordering::Less => (was, None),
                Ordering::Equal => (was, is),
                Ordering::Greater => (None, is),
            };
            let old_height = was.map_or(0, NameTreeCursorItem::height);
            let new_height = is.map_or(0, NameTreeCursorItem::height);
            if let (Some(was), Some(is)) = (was, is)
                && was.is_same(is)
            {
                old.skip_item();
                new.skip_item();
            } else if old_height.max(new_height) > 0 {
                if old_height >= new_height {
                    old.enter();
                }
                if new_height >= old_height {
                    new.enter();
                }
            } else {
                let was = was.and_then(|_| old.next()).map(|entry| &*entry.node);
                let is = is.and_then(|_| new.next()).map(|entry| &*entry.node);
                if was != is {
                    visit(was, is)?;
                }
            }
        }
    }

    /// Returns the tree with `changes` applied. They must be sorted and free of duplicates.
    pub(crate) fn with_changes(&self, changes: &[ZoneNodeChange]) -> Self {
        debug_assert!(changes.is_sorted_by(|a, b| a.0 < b.0));
        let mut top = apply_changes(&self.top, changes);
        while let [only] = &top[..]
            && let SubtreeChildren::Inner(below) = &only.children
        {
            top = below.to_vec();
        }
        Self::from_subtrees(top)
    }
}

impl NameSubtree {
    /// Creates a leaf, or returns `None` if `names` is empty.
    fn leaf(names: impl Into<Arc<[NameTreeEntry]>>) -> Option<Self> {
        let names = names.into();
        let last = names.last()?.prefix;
        let children = SubtreeChildren::Leaf(names);
        Some(Self { last, children })
    }

    /// Creates an inner subtree, or returns `None` if `branches` is empty.
    fn inner(branches: impl Into<Arc<[Self]>>) -> Option<Self> {
        let branches = branches.into();
        let last = branches.last()?.last;
        let children = SubtreeChildren::Inner(branches);
        Some(Self { last, children })
    }

    /// Returns whether all names in the subtree sort before `key`. `prefix` is the prefix of `key`.
    fn is_before(&self, prefix: SortKeyPrefix, key: &[u8]) -> bool {
        match self.last.cmp(&prefix) {
            Ordering::Less => true,
            Ordering::Equal => self.last_key().is_some_and(|last| last < key),
            Ordering::Greater => false,
        }
    }

    fn first_key(&self) -> Option<&[u8]> {
        self.first_node().map(|node| node.key.octets())
    }

    fn first_node(&self) -> Option<&ZoneNode> {
        match &self.children {
            SubtreeChildren::Leaf(names) => names.first().map(|entry| &*entry.node),
            SubtreeChildren::Inner(below) => below.first()?.first_node(),
        }
    }

    fn last_key(&self) -> Option<&[u8]> {
        self.last_entry().map(|entry| entry.node.key.octets())
    }

    fn last_entry(&self) -> Option<&NameTreeEntry> {
        match &self.children {
            SubtreeChildren::Leaf(names) => names.last(),
            SubtreeChildren::Inner(below) => below.last()?.last_entry(),
        }
    }

    fn height(&self) -> usize {
        match &self.children {
            SubtreeChildren::Leaf(_) => 1,
            SubtreeChildren::Inner(below) => 1 + below.first().map_or(0, Self::height),
        }
    }

    fn strong_count(&self) -> usize {
        match &self.children {
            SubtreeChildren::Leaf(names) => Arc::strong_count(names),
            SubtreeChildren::Inner(below) => Arc::strong_count(below),
        }
    }
}

impl NameTreeEntry {
    fn new(node: Arc<ZoneNode>) -> Self {
        let prefix = SortKeyPrefix::from_key(node.key.octets());
        Self { prefix, node }
    }

    /// Returns whether the entry sorts before `key`. `prefix` is the prefix of `key`.
    fn is_before(&self, prefix: SortKeyPrefix, key: &[u8]) -> bool {
        self.prefix < prefix || self.prefix == prefix && self.node.key.octets() < key
    }
}

impl SortKeyPrefix {
    pub(crate) fn from_key(key: &[u8]) -> Self {
        let mut octets = [0; 16];
        for (octet, own) in octets.iter_mut().zip(key) {
            *octet = *own;
        }
        let (numbers, _) = octets.as_chunks::<8>();
        let mut numbers = numbers.iter().map(|octets| u64::from_be_bytes(*octets));
        let mut next = || numbers.next().unwrap_or_default();
        Self([next(), next()])
    }
}

impl<'t> NameTreeCursor<'t> {
    fn peek(&mut self) -> Option<NameTreeCursorItem<'t>> {
        if let Some(entry) = self.leaf.first() {
            return Some(NameTreeCursorItem::Node(entry));
        }
        while self.levels.last()?.is_empty() {
            self.levels.pop();
        }
        let level: &'t [NameSubtree] = self.levels.last()?;
        level.first().map(NameTreeCursorItem::Branch)
    }

    fn skip_item(&mut self) {
        if let Some((_, rest)) = self.leaf.split_first() {
            self.leaf = rest;
        } else if let Some(level) = self.levels.last_mut() {
            *level = level.get(1..).unwrap_or_default();
        }
    }

    /// Descends into the next item if it is a subtree.
    fn enter(&mut self) {
        if let Some(NameTreeCursorItem::Branch(branch)) = self.peek() {
            self.skip_item();
            match &branch.children {
                SubtreeChildren::Leaf(names) => self.leaf = names,
                SubtreeChildren::Inner(below) => self.levels.push(below),
            }
        }
    }
}

impl<'t> Iterator for NameTreeCursor<'t> {
    type Item = &'t NameTreeEntry;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            match self.peek()? {
                NameTreeCursorItem::Node(entry) => {
                    self.skip_item();
                    return Some(entry);
                }
                NameTreeCursorItem::Branch(_) => self.enter(),
            }
        }
    }
}

impl<'t> Iterator for ReverseNameTreeCursor<'t> {
    type Item = &'t ZoneNode;

    fn next(&mut self) -> Option<Self::Item> {
        let NameTreeCursor { levels, leaf } = &mut self.0;
        loop {
            if let Some((last, rest)) = leaf.split_last() {
                *leaf = rest;
                return Some(&last.node);
            }
            match levels.last_mut()?.split_last() {
                Some((branch, rest)) => {
                    *levels.last_mut()? = rest;
                    match &branch.children {
                        SubtreeChildren::Leaf(names) => *leaf = names,
                        SubtreeChildren::Inner(below) => levels.push(below),
                    }
                }
                None => drop(levels.pop()),
            }
        }
    }
}

impl NameTreeCursorItem<'_> {
    fn first_key(&self) -> Option<&[u8]> {
        match self {
            Self::Node(entry) => Some(entry.node.key.octets()),
            Self::Branch(branch) => branch.first_key(),
        }
    }

    /// Returns the item's height in the tree, which is 0 for a name.
    fn height(self) -> usize {
        match self {
            Self::Node(_) => 0,
            Self::Branch(branch) => branch.height(),
        }
    }

    /// Returns whether both items are the same allocation, shared by two trees.
    fn is_same(self, other: Self) -> bool {
        match (self, other) {
            (Self::Node(one), Self::Node(other)) => Arc::ptr_eq(&one.node, &other.node),
            (Self::Branch(one), Self::Branch(other)) => match (&one.children, &other.children) {
                (SubtreeChildren::Leaf(one), SubtreeChildren::Leaf(other)) => {
                    Arc::ptr_eq(one, other)
                }
                (SubtreeChildren::Inner(one), SubtreeChildren::Inner(other)) => {
                    Arc::ptr_eq(one, other)
                }
                _ => false,
            },
            _ => false,
        }
    }
}

/// Applies `changes` to the subtrees of one level and returns the new subtrees.
fn apply_changes(branches: &[NameSubtree], mut changes: &[ZoneNodeChange]) -> Vec<NameSubtree> {
    prefetch(branches.iter().map(NameSubtree::strong_count));
    let mut rest = branches;
    let mut out = Vec::with_capacity(branches.len() + 1);
    while let Some((first, _)) = changes.first() {
        let key = first.octets();
        let prefix = SortKeyPrefix::from_key(key);
        // Keys after the last name go into the last subtree.
        let at = rest.partition_point(|branch| branch.is_before(prefix, key));
        let (before, here) = rest.split_at(at.min(rest.len().saturating_sub(1)));
        out.extend_from_slice(before);
        let count = match here {
            [branch, _, ..] => changes.partition_point(|(key, _)| {
                let key = key.octets();
                !branch.is_before(SortKeyPrefix::from_key(key), key)
            }),
            _ => changes.len(),
        };
        let (own, others) = changes.split_at(count);
        match here.first().map(|branch| &branch.children) {
            Some(SubtreeChildren::Inner(below)) => push_inner(apply_changes(below, own), &mut out),
            Some(SubtreeChildren::Leaf(names)) => push_leaves(merge(names, own), &mut out),
            None => push_leaves(merge(&[], own), &mut out),
        }
        rest = here.get(1..).unwrap_or_default();
        changes = others;
    }
    out.extend_from_slice(rest);
    out
}

/// Loads reference counts into the CPU cache before they are incremented. Plain reads overlap,
/// whereas an atomic increment that misses the cache stalls the next one.
fn prefetch(counters: impl Iterator<Item = usize>) {
    black_box(counters.fold(0, usize::wrapping_add));
}

/// Applies `changes` to the entries of a leaf.
fn merge(names: &[NameTreeEntry], changes: &[ZoneNodeChange]) -> Vec<NameTreeEntry> {
    prefetch(names.iter().map(|entry| Arc::strong_count(&entry.node)));
    let mut merged = Vec::with_capacity(names.len() + changes.len());
    let mut rest = names;
    for (key, node) in changes {
        let key = key.octets();
        let prefix = SortKeyPrefix::from_key(key);
        let at = rest.partition_point(|entry| entry.is_before(prefix, key));
        let (before, here) = rest.split_at(at);
        merged.extend_from_slice(before);
        let is_it = here.first().is_some_and(|it| it.node.key.octets() == key);
        rest = here.get(usize::from(is_it)..).unwrap_or_default();
        merged.extend(node.clone().map(NameTreeEntry::new));
    }
    merged.extend_from_slice(rest);
    merged
}

/// Appends `names` as one leaf, or as several if there are too many. A small leaf is merged into
/// the previous one, so that removals do not leave many tiny leaves.
fn push_leaves(mut names: Vec<NameTreeEntry>, out: &mut Vec<NameSubtree>) {
    if let Some(SubtreeChildren::Leaf(last)) = out.last().map(|branch| &branch.children)
        && last.len() + names.len() <= MAX_FANOUT / 2
    {
        names.splice(..0, last.iter().cloned());
        out.pop();
    }
    if names.len() <= MAX_FANOUT {
        out.extend(NameSubtree::leaf(names));
    } else {
        out.extend(names.chunks(MAX_FANOUT / 2).filter_map(NameSubtree::leaf));
    }
}

/// Appends `branches` under one new parent, or under several if there are too many.
fn push_inner(branches: Vec<NameSubtree>, out: &mut Vec<NameSubtree>) {
    if branches.len() <= MAX_FANOUT {
        out.extend(NameSubtree::inner(branches));
    } else {
        out.extend(
            branches
                .chunks(MAX_FANOUT / 2)
                .filter_map(NameSubtree::inner),
        );
    }
}

/// The maximum number of names in a leaf, and of children of an inner subtree.
const MAX_FANOUT: usize = 32;

#[cfg(test)]
mod tests;
