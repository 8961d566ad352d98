//! Pagination of long lists.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// One page of a list in the API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "{T}List")]
pub struct ListPage<T> {
    /// The items on this page.
    pub items: Vec<T>,
    /// The number of items in the whole list.
    pub total: usize,
    /// The value of `after` that requests the next page; `None` on the last page.
    pub next: Option<String>,
}

/// The position and size of a requested page of a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PageRequest {
    /// The key of the item after which the page starts; `None` for the first page.
    pub after: Option<String>,
    /// The maximum number of items on the page.
    pub limit: usize,
}

impl<T> ListPage<T> {
    /// Returns the `wanted` page of the list `all`, whose items each have a unique `key`. Returns
    /// `None` if no item has the key `wanted.after`.
    pub fn paginate(all: Vec<T>, wanted: &PageRequest, key: impl Fn(&T) -> String) -> Option<Self> {
        let total = all.len();
        let first = match &wanted.after {
            None => 0,
            Some(after) => all.iter().position(|item| key(item) == *after)? + 1,
        };
        let items: Vec<T> = all.into_iter().skip(first).take(wanted.limit).collect();
        let has_more = first + items.len() < total;
        let next = if has_more {
            items.last().map(key)
        } else {
            None
        };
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
            let list = ListPage::paginate(vec![5, 4, 3, 2, 1], &wanted, i32::to_string).unwrap();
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
