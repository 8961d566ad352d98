//! The names that clients ask for most, for whoever watches: not a page, and no other host.

use portolan_console::ListPage;
use serde::{Deserialize, Serialize};

use super::Console;

/// A name that clients ask for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TopName {
    /// The name.
    pub(crate) name: String,
    /// How often it was noted. Not every question is.
    pub(crate) count: u64,
}

// === impl Console ===

impl Console {
    /// The names asked for most since somebody watches, most often first.
    pub(super) fn top_names(&self) -> ListPage<TopName> {
        let most = self.0.server.watch_names(MAX_TOP_NAMES).into_iter();
        let items: Vec<TopName> = most
            .map(|(name, count)| TopName {
                name: name.to_string(),
                count,
            })
            .collect();
        ListPage {
            total: items.len(),
            items,
            next: None,
        }
    }
}

/// So many are told.
const MAX_TOP_NAMES: usize = 10;
