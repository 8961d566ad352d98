//! Long lists, a part at a time.

use serde::Deserialize;
use serde::Serialize;

/// A part of a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListPage<T> {
    /// The items.
    pub items: Vec<T>,
    /// How many there are in all.
    pub total: usize,
    /// What to give as `after` to have the items that follow; none at the end.
    pub next: Option<String>,
}

/// Which part of a list is wanted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PageRequest {
    /// Only items behind the one with this key.
    pub after: Option<String>,
    /// How many items there are at most.
    pub limit: usize,
}

// === impl List ===

impl<T> ListPage<T> {
    /// The part of a whole list that is wanted. Each item has a `key` of its own. None if there
    /// is no item with the one that the part begins behind.
    pub fn paginate(all: Vec<T>, wanted: &PageRequest, key: impl Fn(&T) -> String) -> Option<Self> {
        let total = all.len();
        let first = match &wanted.after {
            None => 0,
            Some(after) => all.iter().position(|item| key(item) == *after)? + 1,
        };
        let items: Vec<T> = all.into_iter().skip(first).take(wanted.limit).collect();
        let has_more = first + items.len() < total;
        let next = items.last().filter(|_| has_more).map(key);
        Some(Self { items, total, next })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consecutive_pages_cover_the_whole_list() {
        let mut wanted = PageRequest {
            after: None,
            limit: 2,
        };
        let mut part = || {
            let list = ListPage::paginate(vec![5, 4, 3, 2, 1], &wanted, i32::to_string);
            let list = list.unwrap();
            wanted.after.clone_from(&list.next);
            (list.items, list.total, list.next)
        };
        assert_eq!(part(), (vec![5, 4], 5, Some("4".to_owned())));
        assert_eq!(part(), (vec![3, 2], 5, Some("2".to_owned())));
        assert_eq!(part(), (vec![1], 5, None));
        wanted.after = Some("9".to_owned());
        assert_eq!(ListPage::paginate(vec![1], &wanted, i32::to_string), None);
    }
}
