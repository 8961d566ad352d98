//! The most frequently queried names. They are available only on this host, and not as a console
//! page.

use crate::Console;
use crate::items::TopQueriedName;
use crate::list::ListPage;

impl Console {
    /// Returns the most frequently queried names since sampling was turned on, in descending order.
    pub(crate) fn top_names(&self) -> ListPage<TopQueriedName> {
        let most = self.view.server.watch_names(MAX_TOP_NAMES).into_iter();
        let items: Vec<TopQueriedName> = most
            .map(|(name, count)| TopQueriedName {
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

/// The number of names that `top_names` returns at most.
const MAX_TOP_NAMES: usize = 10;
