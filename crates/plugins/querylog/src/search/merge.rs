//! Combines the results of several members into one page.

use std::collections::VecDeque;

use super::item::LoggedQuery;
use super::request::{HistorySearch, HistorySearchResult, MemberSearchResult};
use super::top::{TopCounter, as_text};

/// The result of one member, with the member's names.
#[derive(Debug)]
pub(crate) struct MemberPage {
    /// The key of the member's position in the cursor.
    pub(crate) key: String,
    /// The name that users see; `None` outside a cluster.
    pub(crate) name: Option<String>,
    pub(crate) result: MemberSearchResult,
}

/// The entries of one member that are not on the page yet.
struct RemainingItems {
    key: String,
    items: VecDeque<LoggedQuery>,
    /// Whether the member has older entries than it returned.
    has_more: bool,
}

/// Merges the members' entries by time, keeping the order of each member, and adds up their counts.
pub(crate) fn merge(search: &HistorySearch, pages: Vec<MemberPage>) -> HistorySearchResult {
    let mut merged = HistorySearchResult::default();
    let mut names = TopCounter::default();
    let mut clients = TopCounter::default();
    let mut cursor = search.after.clone();
    let mut members = Vec::new();
    for MemberPage { key, name, result } in pages {
        merged.entries = merged.entries.saturating_add(result.entries);
        merged.queries = merged.queries.saturating_add(result.queries);
        merged.dropped = merged.dropped.saturating_add(result.dropped);
        merged.skipped_files = merged.skipped_files.saturating_add(result.skipped_files);
        for top in result.top_names {
            names.add(top.value.as_bytes(), top.count);
        }
        for top in result.top_clients {
            clients.add(top.value.as_bytes(), top.count);
        }
        // Later pages leave out the entries that arrive after this one.
        let start = result.items.first().map(|it| it.id.saturating_add(1));
        cursor.set_position(&key, start.unwrap_or_default());
        let items = result.items.into_iter().map(|item| LoggedQuery {
            member: name.clone(),
            ..item
        });
        members.push(RemainingItems {
            key,
            items: items.collect(),
            has_more: result.has_more,
        });
    }
    while merged.items.len() < search.limit
        && let Some(member) = members.iter_mut().max_by(|a, b| a.time().cmp(&b.time()))
        && let Some(item) = member.items.pop_front()
    {
        cursor.set_position(&member.key, item.id);
        // Members whose state directory was copied have the same earlier entries.
        let is_copy = |other: &mut LoggedQuery| {
            (other.id, &other.time, &other.name) == (item.id, &item.time, &item.name)
        };
        for member in &mut members {
            if member.items.pop_front_if(is_copy).is_some() {
                cursor.set_position(&member.key, item.id);
            }
        }
        merged.items.push(item);
    }
    let has_more = members.iter().any(|it| it.has_more || !it.items.is_empty());
    HistorySearchResult {
        next: (has_more && !merged.items.is_empty()).then_some(cursor),
        top_names: names.finish(search.top_names, as_text),
        top_clients: clients.finish(search.top_clients, as_text),
        ..merged
    }
}

impl RemainingItems {
    /// Returns the time of the newest entry. The times have a fixed width, so they sort as text.
    fn time(&self) -> Option<&str> {
        self.items.front().map(|item| &*item.time)
    }
}
