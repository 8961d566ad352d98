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
use crate::key::Key;

/// A name that has records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Node {
    /// Its place in the order.
    pub(crate) key: Key,
    /// Its RRsets by type; at least one. Signatures are RRsets of their own.
    /// Most names have one, which then takes no allocation.
    pub(crate) sets: SmallVec<[Rrset; 1]>,
}

/// The names in canonical order.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tree {
    /// The branches of the highest level.
    top: Arc<[Branch]>,
}

/// A part of a tree, which has at least one name. Branches side by side are of one
/// height.
#[derive(Clone, Debug)]
struct Branch {
    /// The beginning of the key of its last name.
    last: Head,
    /// What it has.
    below: Below,
}

/// What a branch has.
#[derive(Clone, Debug)]
enum Below {
    /// Names.
    Leaf(Arc<[Entry]>),
    /// Branches of the next lower level.
    Inner(Arc<[Branch]>),
}

/// A name in a leaf.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    /// The beginning of its key.
    head: Head,
    /// The name.
    pub(crate) node: Arc<Node>,
}

/// The first octets of a key, with zeros behind a shorter one. Heads that differ compare as
/// their keys do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Head([u64; 2]);

/// A way through a tree, in order.
struct Walk<'t> {
    /// What is left of each level, the highest first.
    levels: Vec<&'t [Branch]>,
    /// What is left of a leaf.
    leaf: &'t [Entry],
}

/// A way back through a tree, from some name on.
struct Backward<'t>(Walk<'t>);

/// What comes next on a way.
#[derive(Clone, Copy)]
enum Step<'t> {
    /// A name.
    Node(&'t Entry),
    /// A part that nobody has entered.
    Branch(&'t Branch),
}

/// Where a name is, or would be.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Spot<'t> {
    /// It has records.
    Node(&'t Node),
    /// Names below it have some: it is an empty non-terminal.
    Empty,
    /// It does not exist; the octets of the key of its closest encloser.
    Nowhere(usize),
}

/// A name that changes: its new records, or none.
pub(crate) type Change = (Key, Option<Arc<Node>>);

// === impl Node ===

impl Node {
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

impl Tree {
    /// Takes names that stand in order, none twice.
    pub(crate) fn of(nodes: &[Arc<Node>]) -> Self {
        debug_assert!(nodes.is_sorted_by(|a, b| a.key < b.key));
        let leaves = nodes.chunks(MOST / 2);
        let leaves = leaves.filter_map(|leaf| {
            let names = leaf.iter().cloned().map(Entry::new);
            Branch::leaf(names.collect::<Vec<Entry>>())
        });
        Self::topped(leaves.collect())
    }

    /// Puts branches above others until there are few enough.
    fn topped(mut top: Vec<Branch>) -> Self {
        while top.len() > MOST {
            let inner = top.chunks(MOST / 2);
            top = inner.filter_map(Branch::inner).collect();
        }
        Self { top: top.into() }
    }

    /// The records of a name.
    pub(crate) fn node(&self, key: &[u8]) -> Option<&Node> {
        // Each answer looks at the apex, which comes first.
        if key.is_empty() {
            let first = self.top.first()?.first_node();
            return first.filter(|node| node.key.octets().is_empty());
        }
        let next = self.some_from(key).first();
        let found = next.filter(|entry| entry.node.key.octets() == key);
        found.map(|entry| &*entry.node)
    }

    /// Where a name is.
    pub(crate) fn spot(&self, key: &[u8]) -> Spot<'_> {
        self.locate(key).0
    }

    /// Where a name is and, if it has no records, the nearest name before it.
    pub(crate) fn locate(&self, key: &[u8]) -> (Spot<'_>, Option<&Node>) {
        let (mut level, mut passed, head) = (&self.top[..], None, Head::of(key));
        let names: &[Entry] = loop {
            let at = level.partition_point(|branch| branch.is_before(head, key));
            let (low, high) = level.split_at(at);
            passed = low.last().or(passed);
            match high.first().map(|branch| &branch.below) {
                Some(Below::Inner(below)) => level = below,
                Some(Below::Leaf(names)) => break names,
                None => break &[],
            }
        };
        let (low, high) = names.split_at(names.partition_point(|entry| entry.is_before(head, key)));
        let next = high.first().map(|entry| &*entry.node);
        if let Some(node) = next.filter(|node| node.key.octets() == key) {
            return (Spot::Node(node), None);
        }
        let before = low.last().or_else(|| passed?.last_entry());
        let before = before.map(|entry| &*entry.node);
        if next.is_some_and(|node| node.key.octets().starts_with(key)) {
            return (Spot::Empty, before);
        }
        // Of all names, the neighbors have the most labels in common with it.
        let octets = |node: Option<&'_ Node>| node.map_or(0, |n| key::common(n.key.octets(), key));
        (Spot::Nowhere(octets(before).max(octets(next))), before)
    }

    /// The last name in the order.
    pub(crate) fn last(&self) -> Option<&Node> {
        Some(&self.top.last()?.last_entry()?.node)
    }

    /// The names before `key`, the nearest one first.
    pub(crate) fn before(&self, key: &[u8]) -> impl Iterator<Item = &Node> {
        let (mut levels, mut level) = (Vec::new(), &self.top[..]);
        let head = Head::of(key);
        loop {
            let at = level.partition_point(|branch| branch.is_before(head, key));
            let (low, high) = level.split_at(at);
            levels.push(low);
            match high.first().map(|branch| &branch.below) {
                Some(Below::Inner(below)) => level = below,
                Some(Below::Leaf(names)) => {
                    let at = names.partition_point(|entry| entry.is_before(head, key));
                    let (leaf, _) = names.split_at(at);
                    return Backward(Walk { levels, leaf });
                }
                None => return Backward(Walk { levels, leaf: &[] }),
            }
        }
    }

    /// All names in order.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.walk().map(|entry| &entry.node)
    }

    /// The next few names from `key` on: the rest of a leaf. None if there is none.
    pub(crate) fn some_from(&self, key: &[u8]) -> &[Entry] {
        let (mut level, head) = (&self.top[..], Head::of(key));
        loop {
            let at = level.partition_point(|branch| branch.is_before(head, key));
            match level.get(at).map(|branch| &branch.below) {
                Some(Below::Inner(below)) => level = below,
                Some(Below::Leaf(names)) => {
                    let at = names.partition_point(|entry| entry.is_before(head, key));
                    return names.get(at..).unwrap_or_default();
                }
                None => return &[],
            }
        }
    }

    /// A way through all names.
    fn walk(&self) -> Walk<'_> {
        Walk {
            levels: vec![&self.top],
            leaf: &[],
        }
    }

    /// The names that two trees do not share, those of parts that they share left out.
    /// `visit` sees what was there and what is there.
    pub(crate) fn compare<'t, B>(
        &'t self,
        newer: &'t Self,
        mut visit: impl FnMut(Option<&'t Node>, Option<&'t Node>) -> ControlFlow<B>,
    ) -> ControlFlow<B> {
        let (mut old, mut new) = (self.walk(), newer.walk());
        loop {
            let (was, is) = (old.peek(), new.peek());
            let order = match (was, is) {
                (None, None) => return ControlFlow::Continue(()),
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
                (Some(was), Some(is)) => was.first().cmp(&is.first()),
            };
            // What begins later stays whole until it has its turn.
            let (was, is) = (was.filter(|_| order.is_le()), is.filter(|_| order.is_ge()));
            let height = |step: Option<Step<'_>>| step.map_or(0, Step::height);
            let (old_height, new_height) = (height(was), height(is));
            if let (Some(was), Some(is)) = (was, is)
                && was.is_same(is)
            {
                old.pass();
                new.pass();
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
    pub(crate) fn with(&self, changes: &[Change]) -> Self {
        debug_assert!(changes.is_sorted_by(|a, b| a.0 < b.0));
        let mut top = changed(&self.top, changes);
        while let [only] = &top[..]
            && let Below::Inner(below) = &only.below
        {
            top = below.to_vec();
        }
        Self::topped(top)
    }
}

// === impl Branch ===

impl Branch {
    /// Names as a branch; nothing if there are none.
    fn leaf(names: impl Into<Arc<[Entry]>>) -> Option<Self> {
        let names = names.into();
        let last = names.last()?.head;
        let below = Below::Leaf(names);
        Some(Self { last, below })
    }

    /// Branches below one more; nothing if there are none.
    fn inner(branches: impl Into<Arc<[Self]>>) -> Option<Self> {
        let branches = branches.into();
        let last = branches.last()?.last;
        let below = Below::Inner(branches);
        Some(Self { last, below })
    }

    /// Whether all its names stand before a key, which begins with `head`.
    fn is_before(&self, head: Head, key: &[u8]) -> bool {
        let is_before = || self.last_key().is_some_and(|last| last < key);
        self.last < head || self.last == head && is_before()
    }

    /// The key of its first name.
    fn first_key(&self) -> Option<&[u8]> {
        self.first_node().map(|node| node.key.octets())
    }

    /// Its first name.
    fn first_node(&self) -> Option<&Node> {
        match &self.below {
            Below::Leaf(names) => names.first().map(|entry| &*entry.node),
            Below::Inner(below) => below.first()?.first_node(),
        }
    }

    /// The key of its last name.
    fn last_key(&self) -> Option<&[u8]> {
        self.last_entry().map(|entry| entry.node.key.octets())
    }

    /// Its last name.
    fn last_entry(&self) -> Option<&Entry> {
        match &self.below {
            Below::Leaf(names) => names.last(),
            Below::Inner(below) => below.last()?.last_entry(),
        }
    }

    /// How many levels it has.
    fn height(&self) -> usize {
        match &self.below {
            Below::Leaf(_) => 1,
            Below::Inner(below) => 1 + below.first().map_or(0, Self::height),
        }
    }

    /// How many share what it has.
    fn holders(&self) -> usize {
        match &self.below {
            Below::Leaf(names) => Arc::strong_count(names),
            Below::Inner(below) => Arc::strong_count(below),
        }
    }
}

// === impl Entry ===

impl Entry {
    /// A name as it stands in a leaf.
    fn new(node: Arc<Node>) -> Self {
        let head = Head::of(node.key.octets());
        Self { head, node }
    }

    /// Whether it stands before a key, which begins with `head`.
    fn is_before(&self, head: Head, key: &[u8]) -> bool {
        self.head < head || self.head == head && self.node.key.octets() < key
    }
}

// === impl Head ===

impl Head {
    /// That of a key.
    fn of(key: &[u8]) -> Self {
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

impl<'t> Walk<'t> {
    /// What comes next.
    fn peek(&mut self) -> Option<Step<'t>> {
        if let Some(entry) = self.leaf.first() {
            return Some(Step::Node(entry));
        }
        while self.levels.last()?.is_empty() {
            self.levels.pop();
        }
        let level: &'t [Branch] = self.levels.last()?;
        level.first().map(Step::Branch)
    }

    /// Leaves out what comes next.
    fn pass(&mut self) {
        if let Some((_, rest)) = self.leaf.split_first() {
            self.leaf = rest;
        } else if let Some(level) = self.levels.last_mut() {
            *level = level.get(1..).unwrap_or_default();
        }
    }

    /// Goes into the branch that comes next.
    fn enter(&mut self) {
        if let Some(Step::Branch(branch)) = self.peek() {
            self.pass();
            match &branch.below {
                Below::Leaf(names) => self.leaf = names,
                Below::Inner(below) => self.levels.push(below),
            }
        }
    }
}

impl<'t> Iterator for Walk<'t> {
    type Item = &'t Entry;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            match self.peek()? {
                Step::Node(entry) => {
                    self.pass();
                    return Some(entry);
                }
                Step::Branch(_) => self.enter(),
            }
        }
    }
}

// === impl Backward ===

impl<'t> Iterator for Backward<'t> {
    type Item = &'t Node;

    fn next(&mut self) -> Option<Self::Item> {
        let Walk { levels, leaf } = &mut self.0;
        loop {
            if let Some((last, rest)) = leaf.split_last() {
                *leaf = rest;
                return Some(&last.node);
            }
            match levels.last_mut()?.split_last() {
                Some((branch, rest)) => {
                    *levels.last_mut()? = rest;
                    match &branch.below {
                        Below::Leaf(names) => *leaf = names,
                        Below::Inner(below) => levels.push(below),
                    }
                }
                None => drop(levels.pop()),
            }
        }
    }
}

// === impl Step ===

impl Step<'_> {
    /// The key of the first name.
    fn first(&self) -> Option<&[u8]> {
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
            (Self::Branch(one), Self::Branch(other)) => match (&one.below, &other.below) {
                (Below::Leaf(one), Below::Leaf(other)) => Arc::ptr_eq(one, other),
                (Below::Inner(one), Below::Inner(other)) => Arc::ptr_eq(one, other),
                _ => false,
            },
            _ => false,
        }
    }
}

/// Branches of one level after changes.
fn changed(branches: &[Branch], mut changes: &[Change]) -> Vec<Branch> {
    warm(branches.iter().map(Branch::holders));
    let mut rest = branches;
    let mut out = Vec::with_capacity(branches.len() + 1);
    while let Some((first, _)) = changes.first() {
        let key = first.octets();
        let head = Head::of(key);
        // What comes behind the last name of all belongs to the last branch.
        let at = rest.partition_point(|branch| branch.is_before(head, key));
        let (before, here) = rest.split_at(at.min(rest.len().saturating_sub(1)));
        out.extend_from_slice(before);
        let count = match here {
            [branch, _, ..] => changes.partition_point(|(key, _)| {
                let key = key.octets();
                !branch.is_before(Head::of(key), key)
            }),
            _ => changes.len(),
        };
        let (own, others) = changes.split_at(count);
        match here.first().map(|branch| &branch.below) {
            Some(Below::Inner(below)) => push_inner(changed(below, own), &mut out),
            Some(Below::Leaf(names)) => push_leaves(merge(names, own), &mut out),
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
fn warm(counters: impl Iterator<Item = usize>) {
    black_box(counters.fold(0, usize::wrapping_add));
}

/// The names of a leaf after changes.
fn merge(names: &[Entry], changes: &[Change]) -> Vec<Entry> {
    warm(names.iter().map(|entry| Arc::strong_count(&entry.node)));
    let mut merged = Vec::with_capacity(names.len() + changes.len());
    let mut rest = names;
    for (key, node) in changes {
        let (head, key) = (Head::of(key.octets()), key.octets());
        let at = rest.partition_point(|entry| entry.is_before(head, key));
        let (before, here) = rest.split_at(at);
        merged.extend_from_slice(before);
        let is_it = here.first().is_some_and(|it| it.node.key.octets() == key);
        rest = here.get(usize::from(is_it)..).unwrap_or_default();
        merged.extend(node.clone().map(Entry::new));
    }
    merged.extend_from_slice(rest);
    merged
}

/// Appends names as one leaf, or as several if there are too many. Few join those before
/// them, so that names that go leave no small leaves.
fn push_leaves(mut names: Vec<Entry>, out: &mut Vec<Branch>) {
    if let Some(Below::Leaf(last)) = out.last().map(|branch| &branch.below)
        && last.len() + names.len() <= MOST / 2
    {
        names.splice(..0, last.iter().cloned());
        out.pop();
    }
    if names.len() <= MOST {
        out.extend(Branch::leaf(names));
    } else {
        out.extend(names.chunks(MOST / 2).filter_map(Branch::leaf));
    }
}

/// Appends branches below one more, or below several if there are too many.
fn push_inner(branches: Vec<Branch>, out: &mut Vec<Branch>) {
    if branches.len() <= MOST {
        out.extend(Branch::inner(branches));
    } else {
        out.extend(branches.chunks(MOST / 2).filter_map(Branch::inner));
    }
}

/// Most names of a leaf, and most branches below another.
const MOST: usize = 32;

#[cfg(test)]
mod tests;
