//! Pagination of long lists.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use std::vec;

use parking_lot::Mutex;
use portolan_runtime::Tasks;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep_until};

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

/// The pages of a list that has no version and must be made as a whole. A client that reads page after page
/// gets them from one list, so that the time is linear.
#[derive(Debug)]
pub struct ListPager<T> {
    /// The lists that clients are reading, oldest first.
    open: Arc<Mutex<VecDeque<Continuation<T>>>>,
    tasks: Tasks,
}

/// The request that would follow the last page, and the items for it.
#[derive(Debug)]
struct Continuation<T> {
    list_id: String,
    next: String,
    until: Instant,
    rest: ListRemainder<T>,
}

/// The items of a list that no page has taken yet.
#[derive(Debug)]
struct ListRemainder<T> {
    items: vec::IntoIter<T>,
    total: usize,
}

/// The time after a page in which the next one is taken from the same list.
const CONTINUATION_TIME: Duration = Duration::from_secs(1);

const MAX_OPEN_LISTS: usize = 4;

impl<T> ListPage<T> {
    /// Returns the `wanted` page of the list `all`, whose items each have a unique `key`. Returns
    /// `None` if no item has the key `wanted.after`.
    pub fn paginate(all: Vec<T>, wanted: &PageRequest, key: impl Fn(&T) -> String) -> Option<Self> {
        Some(ListRemainder::after(all, wanted, &key)?.take_page(wanted.limit, key))
    }
}

impl<T: Send + 'static> ListPager<T> {
    /// Creates a pager whose timers run as `tasks`.
    pub fn new(tasks: &Tasks) -> Self {
        Self {
            open: Arc::default(),
            tasks: tasks.clone(),
        }
    }

    /// Like [`ListPage::paginate`]. `all` makes the list that `list_id` identifies, and is not called
    /// for a request that continues an earlier page at once.
    pub fn page(
        &self,
        list_id: &str,
        wanted: &PageRequest,
        all: impl FnOnce() -> Vec<T>,
        key: impl Fn(&T) -> String,
    ) -> Option<ListPage<T>> {
        self.continued_page(list_id, wanted, &key)
            .or_else(|| self.page_of(list_id, wanted, all(), &key))
    }

    /// Returns the `wanted` page, if it continues a recent one of the same list.
    pub fn continued_page(
        &self,
        list_id: &str,
        wanted: &PageRequest,
        key: impl Fn(&T) -> String,
    ) -> Option<ListPage<T>> {
        let after = wanted.after.as_ref()?;
        let mut open = self.open.lock();
        let position = open
            .iter()
            .rposition(|list| list.list_id == list_id && list.next == *after)?;
        let rest = open.remove(position)?.rest;
        drop(open);
        Some(self.take_page(list_id, wanted, rest, key))
    }

    /// Like [`ListPage::paginate`], and keeps the rest of `all` for the next page.
    pub fn page_of(
        &self,
        list_id: &str,
        wanted: &PageRequest,
        all: Vec<T>,
        key: impl Fn(&T) -> String,
    ) -> Option<ListPage<T>> {
        let rest = ListRemainder::after(all, wanted, &key)?;
        Some(self.take_page(list_id, wanted, rest, key))
    }

    fn take_page(
        &self,
        list_id: &str,
        wanted: &PageRequest,
        mut rest: ListRemainder<T>,
        key: impl Fn(&T) -> String,
    ) -> ListPage<T> {
        let page = rest.take_page(wanted.limit, key);
        if let Some(next) = &page.next {
            self.keep(Continuation {
                list_id: list_id.to_owned(),
                next: next.clone(),
                until: Instant::now() + CONTINUATION_TIME,
                rest,
            });
        }
        page
    }

    /// Keeps the rest of a list until its time is up, in the place of the oldest if there are too many.
    fn keep(&self, list: Continuation<T>) {
        let until = list.until;
        let mut open = self.open.lock();
        if open.len() == MAX_OPEN_LISTS {
            open.pop_front();
        }
        open.push_back(list);
        let open = Arc::clone(&self.open);
        self.tasks.spawn(async move {
            sleep_until(until).await;
            open.lock().retain(|list| list.until > until);
        });
    }
}

impl<T> ListRemainder<T> {
    fn after(all: Vec<T>, wanted: &PageRequest, key: impl Fn(&T) -> String) -> Option<Self> {
        let total = all.len();
        let mut items = all.into_iter();
        if let Some(after) = &wanted.after {
            items.find(|item| key(item) == *after)?;
        }
        Some(Self { items, total })
    }

    fn take_page(&mut self, limit: usize, key: impl Fn(&T) -> String) -> ListPage<T> {
        let items: Vec<T> = self.items.by_ref().take(limit).collect();
        let is_last = self.items.as_slice().is_empty();
        ListPage {
            next: if is_last { None } else { items.last().map(key) },
            total: self.total,
            items,
        }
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

    /// Returns the page of one item that follows `after`. The list is `all`, unless the pager has kept one.
    fn page(pager: &ListPager<i32>, list_id: &str, after: Option<&str>, all: &[i32]) -> Vec<i32> {
        let wanted = PageRequest {
            after: after.map(str::to_owned),
            limit: 1,
        };
        pager
            .page(list_id, &wanted, || all.to_vec(), i32::to_string)
            .unwrap()
            .items
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_prompt_request_for_the_next_page_continues_the_list() {
        let pager = ListPager::new(&Tasks::default());
        assert_eq!(page(&pager, "", None, &[1, 2, 3]), [1]);
        assert_eq!(page(&pager, "", Some("1"), &[]), [2]);
        assert_eq!(page(&pager, "other", Some("2"), &[2, 4, 5]), [4]);
        tokio::time::sleep(2 * CONTINUATION_TIME).await;
        assert!(pager.open.lock().is_empty());
        assert_eq!(page(&pager, "other", Some("4"), &[4, 6]), [6]);
    }

    #[tokio::test(start_paused = true)]
    async fn two_clients_each_continue_their_own_list() {
        let pager = ListPager::new(&Tasks::default());
        assert_eq!(page(&pager, "odd", None, &[1, 3]), [1]);
        assert_eq!(page(&pager, "even", None, &[2, 4]), [2]);
        assert_eq!(page(&pager, "odd", Some("1"), &[]), [3]);
        assert_eq!(page(&pager, "even", Some("2"), &[]), [4]);
    }
}
