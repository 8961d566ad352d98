//! Fills an inventory from a server that can list all its items.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use portolan_problems::Problem;
use portolan_runtime::Backoff;
use portolan_table::LoadState;
use tokio::time::{sleep, timeout};

use super::Inventory;
use crate::Item;

/// All items of a source.
#[derive(Debug)]
pub struct ItemList<Items> {
    /// The items.
    pub items: Items,
    /// The progress, which is complete unless the source is still looking for the rows of some.
    pub reached: LoadState,
}

/// The time for which queries wait for the first list, before the earlier items are served.
const FIRST_LIST_WAIT: Duration = Duration::from_secs(1);

/// The first delay after a failure. The delays double, up to this many usual intervals.
const MIN_RETRY_DELAY: Duration = Duration::from_secs(1);
const MAX_RETRY_INTERVALS: u32 = 3;

/// The fraction by which an interval may be longer, so that members do not poll at the same moment.
const JITTER: f64 = 0.1;

impl Inventory {
    /// Replaces the items with those that `list` returns, again and again. They all belong to `group`, which
    /// is out of reach while `list` fails. Items that did not fit into the memory are tried again with each list.
    pub async fn poll<Items, Listing>(
        self,
        group: Arc<str>,
        interval: Duration,
        mut list: impl FnMut() -> Listing,
    ) where
        Items: IntoIterator<Item = Item>,
        Listing: Future<Output = Result<ItemList<Items>, Problem>>,
    {
        let mut backoff = Backoff::new(
            MIN_RETRY_DELAY.min(interval),
            interval * MAX_RETRY_INTERVALS,
        );
        loop {
            let mut listing = pin!(list());
            let listed = match timeout(FIRST_LIST_WAIT, &mut listing).await.ok() {
                Some(listed) => listed,
                None => {
                    self.edit().advance(LoadState::Unlisted);
                    listing.await
                }
            };
            let delay = if self.apply_list(&group, listed) {
                backoff.reset();
                interval.mul_f64(1.0 + JITTER * rand::random::<f64>())
            } else {
                backoff.next(rand::random())
            };
            sleep(delay).await;
        }
    }

    /// Applies the result of one list, and returns whether that has succeeded.
    fn apply_list(
        &self,
        group: &Arc<str>,
        listed: Result<ItemList<impl IntoIterator<Item = Item>>, Problem>,
    ) -> bool {
        let mut edit = self.edit();
        match listed {
            Ok(list) => {
                edit.reachable(group);
                edit.apply(list);
                true
            }
            Err(problem) => {
                edit.unreachable(group, problem);
                edit.advance(LoadState::Unlisted);
                false
            }
        }
    }
}
