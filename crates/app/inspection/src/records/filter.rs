//! Filtering and pagination of the list of records.

use std::collections::BTreeMap;

use portolan_proto::Name;

use super::order::{NameCollector, PageNames};
use super::sort_key::{sort_key, write_sort_key};
use crate::items::{RecordItem, RecordState};
use crate::list::ListPage;

/// The filter and page position for a listing of records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecordFilter {
    /// Lower-case search text that a record's name, value or source description must contain.
    pub text: Option<String>,
    /// The record type to match.
    pub rtype: Option<String>,
    /// The host that a record's source must be on, or `None` for any host.
    pub host: Option<String>,
    /// The state to match.
    pub state: Option<RecordState>,
    /// Whether reverse names are omitted.
    pub is_forward_only: bool,
    /// Whether the owners have their links, which only authorized readers may get.
    pub has_links: bool,
    /// The name after which the page starts.
    pub after: Option<Name>,
    /// The maximum number of names on a page.
    pub limit: usize,
}

/// Collects one page of records in a single pass over all names, in any order. It stores only that
/// page. If the [names of the page](Self::names_within) are known, the others need not be offered.
#[derive(Debug)]
pub struct RecordPageBuilder<'f> {
    /// The conditions that records must meet.
    pub filter: &'f RecordFilter,
    /// The sort key of the name after which the page starts.
    after: Option<Vec<u8>>,
    /// A reusable buffer for the sort key of the current name.
    key: Vec<u8>,
    /// The records of the names that sort first among those seen so far, by sort key.
    page: BTreeMap<Vec<u8>, Vec<RecordItem>>,
    /// The number of matching rows on all pages.
    total: usize,
    /// Whether more names follow the page.
    has_more: bool,
    /// The names of the page, if an earlier page has found them.
    pub(super) known_names: Option<&'f PageNames>,
    /// All matching names so far, if they are wanted for later pages and fit into the memory.
    pub(super) collector: Option<NameCollector>,
}

impl<'f> RecordPageBuilder<'f> {
    /// Starts an empty page for `filter`.
    pub(crate) fn new(filter: &'f RecordFilter) -> Self {
        Self {
            filter,
            after: filter.after.as_ref().map(sort_key),
            key: Vec::new(),
            page: BTreeMap::new(),
            total: 0,
            has_more: false,
            known_names: None,
            collector: None,
        }
    }

    /// Returns the names of the page at and below `apex`, or `None` if all names must be offered.
    pub fn names_within(&self, apex: &Name) -> Option<Vec<&'f Name>> {
        Some(self.known_names?.within(apex).collect())
    }

    /// Considers a name in wire form, with `count` matching records, for the page. `rows` is called
    /// only if the name belongs on the page. A name may be offered again with further records.
    pub fn offer(&mut self, name: &[u8], count: usize, rows: impl FnOnce() -> Vec<RecordItem>) {
        if count == 0 {
            return;
        }
        self.total += count;
        self.key.clear();
        write_sort_key(name, &mut self.key);
        if let Some(collector) = &mut self.collector
            && collector.add(&self.key).is_err()
        {
            self.collector = None;
        }
        if self.after.as_ref().is_some_and(|after| self.key <= *after) {
            return;
        }
        let is_full = self.page.len() >= self.filter.limit;
        let last = self.page.last_key_value();
        if is_full && last.is_none_or(|(last, _)| self.key > *last) {
            self.has_more = true;
            return;
        }
        self.page
            .entry(self.key.clone())
            .or_default()
            .extend(rows());
        if self.page.len() > self.filter.limit {
            self.page.pop_last();
            self.has_more = true;
        }
    }

    /// Returns the completed page.
    pub(crate) fn finish(self) -> ListPage<RecordItem> {
        let next = match self.page.last_key_value() {
            Some((_, rows)) if self.has_more => rows.first().map(|row| row.name.clone()),
            _ => None,
        };
        ListPage {
            next,
            total: self.total,
            items: self.page.into_values().flatten().collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::items::RecordProvenance;

    fn row(name: &str, value: &str) -> RecordItem {
        RecordItem {
            name: format!("{name}."),
            rtype: "A".to_owned(),
            value: value.to_owned(),
            ttl: 60,
            stage: "hosts".to_owned(),
            state: RecordState::Served,
            reason: None,
            owner: RecordProvenance::default(),
        }
    }

    /// Returns the names of each page of a listing.
    fn pages(names: &[&str], filter: &RecordFilter) -> Vec<Vec<String>> {
        let mut pages = Vec::new();
        let mut filter = filter.clone();
        loop {
            let mut records = RecordPageBuilder::new(&filter);
            for text in names {
                let name: Name = text.parse().unwrap();
                records.offer(name.as_wire(), 1, || vec![row(text, "192.0.2.1")]);
            }
            let ListPage { items, next, .. } = records.finish();
            pages.push(items.into_iter().map(|row| row.name).collect());
            match next {
                Some(next) => filter.after = Some(next.parse().unwrap()),
                None => return pages,
            }
        }
    }

    #[test]
    fn pages_follow_one_another_in_canonical_order() {
        let names = [
            "z.example",
            "a.z.example",
            "example",
            "yljkjljk.a.example",
            "a.example",
        ];
        let filter = RecordFilter {
            limit: 2,
            ..RecordFilter::default()
        };
        let found = pages(&names, &filter);
        let expected = [
            &["example.", "a.example."][..],
            &["yljkjljk.a.example.", "z.example."],
            &["a.z.example."],
        ];
        assert_eq!(found, expected);
    }

    #[test]
    fn forward_names_come_before_reverse_names_across_pages() {
        let names = [
            "1.2.0.192.in-addr.arpa",
            "a.org",
            "1.ip6.arpa",
            "a.home.arpa",
        ];
        let filter = RecordFilter {
            limit: 1,
            ..RecordFilter::default()
        };
        let expected = [
            "a.home.arpa.",
            "a.org.",
            "1.2.0.192.in-addr.arpa.",
            "1.ip6.arpa.",
        ];
        assert_eq!(pages(&names, &filter).concat(), expected);
    }

    #[test]
    fn the_total_counts_rows_on_all_pages() {
        let filter = RecordFilter {
            limit: 1,
            ..RecordFilter::default()
        };
        let mut records = RecordPageBuilder::new(&filter);
        for (name, count) in [("c", 2), ("a", 0), ("b", 1)] {
            let wire: Name = name.parse().unwrap();
            records.offer(wire.as_wire(), count, || {
                vec![row(name, "192.0.2.1"); count]
            });
        }
        let list = records.finish();
        assert_eq!((list.total, list.next.as_deref()), (3, Some("b.")));
    }
}
