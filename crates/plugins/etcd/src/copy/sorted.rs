//! A sorted list of entries whose versions share most of their memory.

use std::sync::Arc;

use crate::entry::{Entry, EntryPosition};
use crate::key::labels;

/// The maximum number of entries in a chunk. It is near the square root of the number of keys, so
/// that a change copies about as many pointers to chunks as to entries.
const MAX_CHUNK: usize = 512;

/// Entries in the order of their positions. A clone shares all chunks, and a change copies one.
#[derive(Clone, Debug, Default)]
pub(crate) struct SortedEntries {
    /// The chunks, none of which is empty.
    chunks: Vec<Arc<Vec<Arc<Entry>>>>,
    len: usize,
}

impl SortedEntries {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Entry> {
        self.iter_from(|_| false)
    }

    /// Iterates over the entries at `path` and below it, beginning with those at `path`.
    pub(crate) fn subtree<'e>(&'e self, path: &[u8]) -> impl Iterator<Item = &'e Entry> {
        let entries = self.iter_from(move |entry| entry.path() < path);
        entries.take_while(move |entry| entry.path().starts_with(path))
    }

    /// Iterates from the first entry for which `is_before` is false.
    pub(crate) fn iter_from(
        &self,
        is_before: impl Fn(&Entry) -> bool,
    ) -> impl Iterator<Item = &Entry> {
        let (chunk, index) = self.locate(is_before);
        let mut chunks = self.chunks.iter().skip(chunk);
        let first = chunks.next().and_then(|it| it.get(index..));
        let later = chunks.flat_map(|it| it.iter());
        first
            .unwrap_or_default()
            .iter()
            .chain(later)
            .map(|entry| &**entry)
    }

    /// Returns the greatest number of leading labels that `path` shares with any entry.
    pub(crate) fn shared_labels(&self, path: &[u8]) -> usize {
        let mut end = 0;
        let shared = labels(path).take_while(|label| {
            end += label.len();
            self.subtree(&path[..end]).next().is_some()
        });
        shared.count()
    }

    pub(crate) fn get(&self, position: &EntryPosition) -> Option<&Entry> {
        self.iter_from(|entry| entry.position < *position)
            .next()
            .filter(|entry| entry.position == *position)
    }

    /// Adds an entry whose position is not in the list.
    pub(super) fn insert(&mut self, entry: Arc<Entry>) {
        let (at, index) = self.locate(|other| other.position < entry.position);
        self.len += 1;
        let Some(chunk) = self.chunks.get_mut(at) else {
            self.chunks.push(Arc::new(vec![entry]));
            return;
        };
        let chunk = Arc::make_mut(chunk);
        chunk.insert(index, entry);
        if chunk.len() > MAX_CHUNK {
            let upper = chunk.split_off(MAX_CHUNK / 2);
            chunk.shrink_to_fit();
            self.chunks.insert(at + 1, Arc::new(upper));
        }
    }

    pub(super) fn remove(&mut self, position: &EntryPosition) -> Option<Arc<Entry>> {
        let (at, index) = self.locate(|entry| entry.position < *position);
        let chunk = self.chunks.get_mut(at)?;
        chunk.get(index).filter(|it| it.position == *position)?;
        let removed = Arc::make_mut(chunk).remove(index);
        self.len -= 1;
        self.merge_if_small(at);
        Some(removed)
    }

    /// Removes an empty chunk, and joins a small one with the next, so that deletions do not leave
    /// a chunk for each entry.
    fn merge_if_small(&mut self, at: usize) {
        let len = |at: usize| self.chunks.get(at).map(|chunk| chunk.len());
        match (len(at), len(at + 1)) {
            (Some(0), _) => drop(self.chunks.remove(at)),
            (Some(own), Some(next)) if own + next <= MAX_CHUNK / 2 => {
                let next = self.chunks.remove(at + 1);
                Arc::make_mut(&mut self.chunks[at]).extend(next.iter().cloned());
            }
            _ => {}
        }
    }

    /// Returns the chunk and the index of the first entry for which `is_before` is false, or else
    /// the end of the last chunk.
    fn locate(&self, is_before: impl Fn(&Entry) -> bool) -> (usize, usize) {
        let chunks = &self.chunks;
        let at = chunks
            .partition_point(|chunk| chunk.last().is_some_and(|it| is_before(it)))
            .min(chunks.len().saturating_sub(1));
        let chunk = chunks.get(at);
        let index = chunk.map_or(0, |chunk| chunk.partition_point(|it| is_before(it)));
        (at, index)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::testing::entry;

    fn numbered(number: usize) -> Arc<Entry> {
        entry(&format!("org/n{number}"), "{}")
    }

    #[test]
    fn the_list_matches_a_sorted_set_through_growth_and_shrinking() {
        let mut list = SortedEntries::default();
        let mut model = BTreeSet::new();
        for step in 0..9_000 {
            let entry = numbered(step * 7_919 % 3_000);
            let was_present = model.remove(&entry.position);
            assert_eq!(list.remove(&entry.position).is_some(), was_present);
            if !was_present {
                model.insert(entry.position.clone());
                list.insert(entry);
            }
            if step % 500 == 499 {
                assert!(list.iter().map(|it| &it.position).eq(&model));
                assert_eq!(list.len(), model.len());
            }
        }
    }

    #[test]
    fn a_change_copies_one_chunk_and_leaves_the_old_version_intact() {
        let mut old = SortedEntries::default();
        (0..5_000).for_each(|number| old.insert(numbered(number)));
        let mut new = old.clone();
        new.remove(&numbered(77).position).unwrap();
        let pairs = old.chunks.iter().zip(&new.chunks);
        assert_eq!(pairs.filter(|(a, b)| !Arc::ptr_eq(a, b)).count(), 1);
        assert!(old.get(&numbered(77).position).is_some());
    }
}
