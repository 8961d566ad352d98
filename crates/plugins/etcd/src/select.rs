//! Selects the entries for a name: its own key and all keys below it, with a bounded amount of
//! work.

use portolan_proto::Name;

use crate::copy::SortedEntries;
use crate::entry::Entry;
use crate::key::{labels, path_of};

/// The maximum number of keys that one selection examines.
pub(crate) const MAX_EXAMINED_KEYS: usize = 2_000;

/// The path of a queried name, in which some labels may match any label.
#[derive(Debug)]
pub(crate) struct KeyPattern {
    pub(crate) path: Vec<u8>,
    /// The length of the start of `path` in which all labels are literal.
    literal_len: usize,
}

/// The entries that match a pattern.
#[derive(Debug)]
pub(crate) struct Selection<'c> {
    pub(crate) entries: Vec<&'c Entry>,
    /// Whether the search ended before it reached its limit.
    pub(crate) is_complete: bool,
    /// The number of keys that the search may still examine.
    allowance: usize,
}

impl KeyPattern {
    /// Creates the pattern of a query, in which `*` and `any` below the apex match any one label.
    pub(crate) fn of_query(name: &Name, apex: &Name) -> Self {
        Self {
            path: path_of(name),
            literal_len: apex.as_wire().len() - 1,
        }
    }

    /// Creates a pattern in which all labels are literal.
    pub(crate) fn literal(name: &Name) -> Self {
        Self::of_query(name, name)
    }

    /// Selects the matching entries of `list`, and subtracts the keys that it examines from
    /// `budget`.
    pub(crate) fn select<'c>(&self, list: &'c SortedEntries, budget: &mut usize) -> Selection<'c> {
        let allowance = MAX_EXAMINED_KEYS.min(*budget);
        let mut selection = Selection {
            entries: Vec::new(),
            is_complete: true,
            allowance,
        };
        let (start, rest) = self.path.split_at(self.literal_len);
        selection.walk(list, start, rest);
        *budget -= allowance - selection.allowance;
        selection
    }
}

impl<'c> Selection<'c> {
    /// Adds the entries that match the path `start` followed by the pattern `rest`.
    fn walk(&mut self, list: &'c SortedEntries, start: &[u8], rest: &[u8]) {
        if !self.examine() {
            return;
        }
        let literal = labels(rest).take_while(|label| !matches!(*label, b"\x01*" | b"\x03any"));
        let (literal, rest) = rest.split_at(literal.map(<[u8]>::len).sum());
        let path = [start, literal].concat();
        let Some(placeholder) = labels(rest).next() else {
            for entry in list.subtree(&path) {
                if !self.examine() {
                    return;
                }
                self.entries.push(entry);
            }
            return;
        };
        let mut next = list.iter_from(|entry| entry.path() <= &path[..]).next();
        while let Some(child) = next.and_then(|entry| child_path(&path, entry))
            && self.is_complete
        {
            self.walk(list, child, &rest[placeholder.len()..]);
            let is_done = |entry: &Entry| entry.path() < child || entry.path().starts_with(child);
            next = list.iter_from(is_done).next();
        }
    }

    /// Counts one key against the limit. Returns `false` if the limit has been reached.
    fn examine(&mut self) -> bool {
        self.is_complete = self.allowance > 0;
        self.allowance = self.allowance.saturating_sub(1);
        self.is_complete
    }
}

/// Returns the path of the child of `parent` that contains `entry`, if there is one.
fn child_path<'c>(parent: &[u8], entry: &'c Entry) -> Option<&'c [u8]> {
    let label = labels(entry.path().strip_prefix(parent)?).next()?;
    entry.path().get(..parent.len() + label.len())
}

/// Iterates over the entries with the fewest labels.
pub(crate) fn shallowest<'c>(
    entries: impl Iterator<Item = &'c Entry> + Clone,
) -> impl Iterator<Item = &'c Entry> + Clone {
    let depth = entries.clone().map(Entry::depth).min();
    entries.filter(move |entry| Some(entry.depth()) == depth)
}

/// Returns the group on which the shallowest entries agree. Ungrouped entries are ignored.
pub(crate) fn agreed_group<'c>(entries: &[&'c Entry]) -> Option<&'c str> {
    let top = shallowest(entries.iter().copied());
    let mut groups = top.filter_map(|entry| entry.service.group.as_deref());
    let first = groups.next()?;
    groups.all(|group| group == first).then_some(first)
}

/// Removes the entries that belong to another group than `group`.
pub(crate) fn retain_group(entries: &mut Vec<&Entry>, group: Option<&str>) {
    if let Some(group) = group {
        entries.retain(|entry| entry.service.group.as_deref().is_none_or(|it| it == group));
    }
}
