//! The names of a zone in canonical order, immutable.
//!
//! Names stand in leaves, and these in branches, each of at most [`MOST`]. A changed name
//! costs a new leaf and new branches above it, however many names there are; all else is
//! shared with the tree before. What lies between names (empty non-terminals, the closest
//! encloser, the name before a gap) follows from the order and is not stored.
//!
//! In a large tree each look at another place is one that no cache has. So leaves and
//! branches have the beginnings of keys ([`Head`]) beside them, and what is about to be
//! shared is looked at together ([`warm`]).

use std::cmp::Ordering;
use std::hint::black_box;
use std::ops::ControlFlow;
use std::sync::Arc;

use portolan_proto::Rrset;
use portolan_proto::RrsetRef;
use portolan_proto::Rtype;
use smallvec::SmallVec;

use crate::key;
use crate::key::NameKey;

/// A name that has records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ZoneNode {
    /// Its place in the order.
    pub(crate) key: NameKey,
    /// Its RRsets by type; at least one. Signatures are RRsets of their own.
    /// Most names have one, which then takes no allocation.
    pub(crate) sets: SmallVec<[Rrset; 1]>,
}

/// The names in canonical order.
#[derive(Clone, Debug, Default)]
pub(crate) struct NameTree {
    /// The branches of the highest level.
    top: Arc<[Subtree]>,
}

/// A part of a tree, which has at least one name. Branches side by side are of one
/// height.
#[derive(Clone, Debug)]
struct Subtree {
    /// The beginning of the key of its last name.
    last: KeyPrefix,
    /// What it has.
    children: SubtreeChildren,
}

/// What a branch has.
#[derive(Clone, Debug)]
enum SubtreeChildren {
    /// Names.
    Leaf(Arc<[LeafEntry]>),
    /// Branches of the next lower level.
    Inner(Arc<[Subtree]>),
}

/// A name in a leaf.
#[derive(Clone, Debug)]
pub(crate) struct LeafEntry {
    /// The beginning of its key.
    prefix: KeyPrefix,
    /// The name.
    pub(crate) node: Arc<ZoneNode>,
}

/// The first octets of a key, with zeros behind a shorter one. Heads that differ compare as
/// their keys do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct KeyPrefix([u64; 2]);

/// A way through a tree, in order.
struct TreeCursor<'t> {
    /// What is left of each level, the highest first.
    levels: Vec<&'t [Subtree]>,
    /// What is left of a leaf.
    leaf: &'t [LeafEntry],
}

/// A way back through a tree, from some name on.
struct ReverseTreeCursor<'t>(TreeCursor<'t>);

/// What comes next on a way.
#[derive(Clone, Copy)]
enum CursorItem<'t> {
    /// A name.
    Node(&'t LeafEntry),
    /// A part that nobody has entered.
    Branch(&'t Subtree),
}

/// Where a name is, or would be.
#[derive(Clone, Copy, Debug)]
pub(crate) enum NameSearchResult<'t> {
    /// It has records.
    Node(&'t ZoneNode),
    /// Names below it have some: it is an empty non-terminal.
    EmptyNonTerminal,
    /// It does not exist; the octets of the key of its closest encloser.
    Missing(usize),
}

/// A name that changes: its new records, or none.
pub(crate) type NodeChange = (NameKey, Option<Arc<ZoneNode>>);

// === impl Node ===

impl ZoneNode {
    /// The RRset of a type.
    pub(crate) fn set(&self, rtype: Rtype) -> Option<RrsetRef<'_>> {
        let at = self.sets.binary_search_by_key(&rtype, Rrset::rtype).ok()?;
        self.sets.get(at).map(Rrset::borrowed)
    }

    /// Whether there is an RRset of a type.
    pub(crate) fn has(&self, rtype: Rtype) -> bool {
        self.set(rtype).is_some()
    }
}

// === impl Tree ===

impl NameTree {
    /// Takes names that stand in order, none twice.
    pub(crate) fn from_sorted(nodes: &[Arc<ZoneNode>]) -> Self {
        debug_assert!(nodes.is_sorted_by(|a, b| a.key < b.key));
        let leaves = nodes.chunks(MAX_FANOUT / 2);
        let leaves = leaves.filter_map(|leaf| {
            let names = leaf.iter().cloned().map(LeafEntry::new);
            Subtree::leaf(names.collect::<Vec<LeafEntry>>())
        });
        Self::from_subtrees(leaves.collect())
    }

    /// Puts branches above others until there are few enough.
    fn from_subtrees(mut top: Vec<Subtree>) -> Self {
        while top.len() > MAX_FANOUT {
            let inner = top.chunks(MAX_FANOUT / 2);
            top = inner.filter_map(Subtree::inner).collect();
        }
        Self { top: top.into() }
    }

    /// The records of a name.
    pub(crate) fn node(&self, key: &[u8]) -> Option<&ZoneNode> {
        // Each answer looks at the apex, which comes first.
        if key.is_empty() {
            let first = self.top.first()?.first_node();
            return first.filter(|node| node.key.octets().is_empty());
        }
        let next = self.leaf_from(key).first();
        let found = next.filter(|entry| entry.node.key.octets() == key);
        found.map(|entry| &*entry.node)
    }

    /// Where a name is.
    pub(crate) fn search(&self, key: &[u8]) -> NameSearchResult<'_> {
        self.locate(key).0
    }

    /// Where a name is and, if it has no records, the nearest name before it.
    pub(crate) fn locate(&self, key: &[u8]) -> (NameSearchResult<'_>, Option<&ZoneNode>) {
        let (mut level, mut passed, prefix) = (&self.top[..], None, KeyPrefix::from_key(key));
        let names: &[LeafEntry] = loop {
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
        let before = low.last().or_else(|| passed?.last_entry());
        let before = before.map(|entry| &*entry.node);
        if next.is_some_and(|node| node.key.octets().starts_with(key)) {
            return (NameSearchResult::EmptyNonTerminal, before);
        }
        // Of all names, the neighbors have the most labels in common with it.
        let octets = |node: Option<&'_ ZoneNode>| {
            node.map_or(0, |n| key::common_ancestor_len(n.key.octets(), key))
        };
        (
            NameSearchResult::Missing(octets(before).max(octets(next))),
            before,
        )
    }

    /// The last name in the order.
    pub(crate) fn last(&self) -> Option<&ZoneNode> {
        Some(&self.top.last()?.last_entry()?.node)
    }

    /// The names before `key`, the nearest one first.
    pub(crate) fn before(&self, key: &[u8]) -> impl Iterator<Item = &ZoneNode> {
        let (mut levels, mut level) = (Vec::new(), &self.top[..]);
        let prefix = KeyPrefix::from_key(key);
        loop {
            let at = level.partition_point(|branch| branch.is_before(prefix, key));
            let (low, high) = level.split_at(at);
            levels.push(low);
            match high.first().map(|branch| &branch.children) {
                Some(SubtreeChildren::Inner(below)) => level = below,
                Some(SubtreeChildren::Leaf(names)) => {
                    let at = names.partition_point(|entry| entry.is_before(prefix, key));
                    let (leaf, _) = names.split_at(at);
                    return ReverseTreeCursor(TreeCursor { levels, leaf });
                }
                None => return ReverseTreeCursor(TreeCursor { levels, leaf: &[] }),
            }
        }
    }

    /// All names in order.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = &Arc<ZoneNode>> {
        self.cursor().map(|entry| &entry.node)
    }

    /// The next few names from `key` on: the rest of a leaf. None if there is none.
    pub(crate) fn leaf_from(&self, key: &[u8]) -> &[LeafEntry] {
        let (mut level, prefix) = (&self.top[..], KeyPrefix::from_key(key));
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

    /// A way through all names.
    fn cursor(&self) -> TreeCursor<'_> {
        TreeCursor {
            levels: vec![&self.top],
            leaf: &[],
        }
    }

    /// The names that two trees do not share, those of parts that they share left out.
    /// `visit` sees what was there and what is there.
    pub(crate) fn compare<'t, B>(
        &'t self,
        newer: &'t Self,
        mut visit: impl FnMut(Option<&'t ZoneNode>, Option<&'t ZoneNode>) -> ControlFlow<B>,
    ) -> ControlFlow<B> {
        let (mut old, mut new) = (self.cursor(), newer.cursor());
        loop {
            let (was, is) = (old.peek(), new.peek());
            let order = match (was, is) {
                (None, None) => return ControlFlow::Continue(()),
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
                (Some(was), Some(is)) => was.first_key().cmp(&is.first_key()),
            };
            // What begins later stays whole until it has its turn.
            let (was, is) = (was.filter(|_| order.is_le()), is.filter(|_| order.is_ge()));
            let height = |step: Option<CursorItem<'_>>| step.map_or(0, CursorItem::height);
            let (old_height, new_height) = (height(was), height(is));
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

    /// The tree after changes, which stand in order, none of them twice.
    pub(crate) fn with_changes(&self, changes: &[NodeChange]) -> Self {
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

// === impl Branch ===

impl Subtree {
    /// Names as a branch; nothing if there are none.
    fn leaf(names: impl Into<Arc<[LeafEntry]>>) -> Option<Self> {
        let names = names.into();
        let last = names.last()?.prefix;
        let children = SubtreeChildren::Leaf(names);
        Some(Self { last, children })
    }

    /// Branches below one more; nothing if there are none.
    fn inner(branches: impl Into<Arc<[Self]>>) -> Option<Self> {
        let branches = branches.into();
        let last = branches.last()?.last;
        let children = SubtreeChildren::Inner(branches);
        Some(Self { last, children })
    }

    /// Whether all its names stand before a key, which begins with `head`.
    fn is_before(&self, prefix: KeyPrefix, key: &[u8]) -> bool {
        let is_before = || self.last_key().is_some_and(|last| last < key);
        self.last < prefix || self.last == prefix && is_before()
    }

    /// The key of its first name.
    fn first_key(&self) -> Option<&[u8]> {
        self.first_node().map(|node| node.key.octets())
    }

    /// Its first name.
    fn first_node(&self) -> Option<&ZoneNode> {
        match &self.children {
            SubtreeChildren::Leaf(names) => names.first().map(|entry| &*entry.node),
            SubtreeChildren::Inner(below) => below.first()?.first_node(),
        }
    }

    /// The key of its last name.
    fn last_key(&self) -> Option<&[u8]> {
        self.last_entry().map(|entry| entry.node.key.octets())
    }

    /// Its last name.
    fn last_entry(&self) -> Option<&LeafEntry> {
        match &self.children {
            SubtreeChildren::Leaf(names) => names.last(),
            SubtreeChildren::Inner(below) => below.last()?.last_entry(),
        }
    }

    /// How many levels it has.
    fn height(&self) -> usize {
        match &self.children {
            SubtreeChildren::Leaf(_) => 1,
            SubtreeChildren::Inner(below) => 1 + below.first().map_or(0, Self::height),
        }
    }

    /// How many share what it has.
    fn strong_count(&self) -> usize {
        match &self.children {
            SubtreeChildren::Leaf(names) => Arc::strong_count(names),
            SubtreeChildren::Inner(below) => Arc::strong_count(below),
        }
    }
}

// === impl Entry ===

impl LeafEntry {
    /// A name as it stands in a leaf.
    fn new(node: Arc<ZoneNode>) -> Self {
        let prefix = KeyPrefix::from_key(node.key.octets());
        Self { prefix, node }
    }

    /// Whether it stands before a key, which begins with `head`.
    fn is_before(&self, prefix: KeyPrefix, key: &[u8]) -> bool {
        self.prefix < prefix || self.prefix == prefix && self.node.key.octets() < key
    }
}

// === impl Head ===

impl KeyPrefix {
    /// That of a key.
    fn from_key(key: &[u8]) -> Self {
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

// === impl Walk ===

impl<'t> TreeCursor<'t> {
    /// What comes next.
    fn peek(&mut self) -> Option<CursorItem<'t>> {
        if let Some(entry) = self.leaf.first() {
            return Some(CursorItem::Node(entry));
        }
        while self.levels.last()?.is_empty() {
            self.levels.pop();
        }
        let level: &'t [Subtree] = self.levels.last()?;
        level.first().map(CursorItem::Branch)
    }

    /// Leaves out what comes next.
    fn skip_item(&mut self) {
        if let Some((_, rest)) = self.leaf.split_first() {
            self.leaf = rest;
        } else if let Some(level) = self.levels.last_mut() {
            *level = level.get(1..).unwrap_or_default();
        }
    }

    /// Goes into the branch that comes next.
    fn enter(&mut self) {
        if let Some(CursorItem::Branch(branch)) = self.peek() {
            self.skip_item();
            match &branch.children {
                SubtreeChildren::Leaf(names) => self.leaf = names,
                SubtreeChildren::Inner(below) => self.levels.push(below),
            }
        }
    }
}

impl<'t> Iterator for TreeCursor<'t> {
    type Item = &'t LeafEntry;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            match self.peek()? {
                CursorItem::Node(entry) => {
                    self.skip_item();
                    return Some(entry);
                }
                CursorItem::Branch(_) => self.enter(),
            }
        }
    }
}

// === impl Backward ===

impl<'t> Iterator for ReverseTreeCursor<'t> {
    type Item = &'t ZoneNode;

    fn next(&mut self) -> Option<Self::Item> {
        let TreeCursor { levels, leaf } = &mut self.0;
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

// === impl Step ===

impl CursorItem<'_> {
    /// The key of the first name.
    fn first_key(&self) -> Option<&[u8]> {
        match self {
            Self::Node(entry) => Some(entry.node.key.octets()),
            Self::Branch(branch) => branch.first_key(),
        }
    }

    /// How many levels are to be entered before names come.
    fn height(self) -> usize {
        match self {
            Self::Node(_) => 0,
            Self::Branch(branch) => branch.height(),
        }
    }

    /// Whether two trees share it.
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

/// Branches of one level after changes.
fn apply_changes(branches: &[Subtree], mut changes: &[NodeChange]) -> Vec<Subtree> {
    prefetch(branches.iter().map(Subtree::strong_count));
    let mut rest = branches;
    let mut out = Vec::with_capacity(branches.len() + 1);
    while let Some((first, _)) = changes.first() {
        let key = first.octets();
        let prefix = KeyPrefix::from_key(key);
        // What comes behind the last name of all belongs to the last branch.
        let at = rest.partition_point(|branch| branch.is_before(prefix, key));
        let (before, here) = rest.split_at(at.min(rest.len().saturating_sub(1)));
        out.extend_from_slice(before);
        let count = match here {
            [branch, _, ..] => changes.partition_point(|(key, _)| {
                let key = key.octets();
                !branch.is_before(KeyPrefix::from_key(key), key)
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

/// Reads the counters of what is about to be shared. Reads overlap; to raise a counter that
/// no cache has holds up the next one.
fn prefetch(counters: impl Iterator<Item = usize>) {
    black_box(counters.fold(0, usize::wrapping_add));
}

/// The names of a leaf after changes.
fn merge(names: &[LeafEntry], changes: &[NodeChange]) -> Vec<LeafEntry> {
    prefetch(names.iter().map(|entry| Arc::strong_count(&entry.node)));
    let mut merged = Vec::with_capacity(names.len() + changes.len());
    let mut rest = names;
    for (key, node) in changes {
        let (prefix, key) = (KeyPrefix::from_key(key.octets()), key.octets());
        let at = rest.partition_point(|entry| entry.is_before(prefix, key));
        let (before, here) = rest.split_at(at);
        merged.extend_from_slice(before);
        let is_it = here.first().is_some_and(|it| it.node.key.octets() == key);
        rest = here.get(usize::from(is_it)..).unwrap_or_default();
        merged.extend(node.clone().map(LeafEntry::new));
    }
    merged.extend_from_slice(rest);
    merged
}

/// Appends names as one leaf, or as several if there are too many. Few join those before
/// them, so that names that go leave no small leaves.
fn push_leaves(mut names: Vec<LeafEntry>, out: &mut Vec<Subtree>) {
    if let Some(SubtreeChildren::Leaf(last)) = out.last().map(|branch| &branch.children)
        && last.len() + names.len() <= MAX_FANOUT / 2
    {
        names.splice(..0, last.iter().cloned());
        out.pop();
    }
    if names.len() <= MAX_FANOUT {
        out.extend(Subtree::leaf(names));
    } else {
        out.extend(names.chunks(MAX_FANOUT / 2).filter_map(Subtree::leaf));
    }
}

/// Appends branches below one more, or below several if there are too many.
fn push_inner(branches: Vec<Subtree>, out: &mut Vec<Subtree>) {
    if branches.len() <= MAX_FANOUT {
        out.extend(Subtree::inner(branches));
    } else {
        out.extend(branches.chunks(MAX_FANOUT / 2).filter_map(Subtree::inner));
    }
}

/// Most names of a leaf, and most branches below another.
const MAX_FANOUT: usize = 32;

#[cfg(test)]
mod tests;
