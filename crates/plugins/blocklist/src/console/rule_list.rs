//! The pages of the API's list of rules.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use portolan_admin::error::UrlParameterError;
use portolan_console::parameters::{pagination, stale_cursor};
use portolan_household::Household;
use portolan_inspection::ListPage;

use super::device_names::DeviceNames;
use super::items::BlockRuleItem;

/// The list of rules. It remembers their order until the household changes, so that a page reads only
/// its own rules. Clones share the order.
#[derive(Clone, Default)]
pub(super) struct RuleList(Arc<Mutex<RuleOrder>>);

#[derive(Default)]
struct RuleOrder {
    household: Weak<Household>,
    /// The indexes of the household's rules, in the order of the list.
    indexes: Vec<usize>,
    hasher: RandomState,
    /// The position of each rule in the list, by the hash of its cursor.
    positions: HashMap<u64, usize>,
}

impl RuleList {
    /// Returns the page that a query string selects.
    pub(super) fn page(
        &self,
        household: &Arc<Household>,
        names: &DeviceNames,
        query: &str,
    ) -> Result<ListPage<BlockRuleItem>, UrlParameterError> {
        let wanted = pagination(query)?;
        let mut order = self.0.lock();
        if !order.household.ptr_eq(&Arc::downgrade(household)) {
            *order = RuleOrder::new(household);
        }
        let first = match &wanted.after {
            None => 0,
            Some(after) => {
                order
                    .positions
                    .get(&order.hasher.hash_one(after))
                    .ok_or_else(stale_cursor)?
                    + 1
            }
        };
        let rest = &order.indexes[first..];
        let items: Vec<_> = rest
            .iter()
            .take(wanted.limit)
            .map(|index| item_at(household, *index).with_client_name(names))
            .collect();
        Ok(ListPage {
            next: if items.len() < rest.len() {
                items.last().map(cursor)
            } else {
                None
            },
            total: order.indexes.len(),
            items,
        })
    }
}

impl RuleOrder {
    fn new(household: &Arc<Household>) -> Self {
        let mut items: Vec<_> = (0..household.rules().len())
            .map(|index| (item_at(household, index), index))
            .collect();
        items.sort_unstable();
        let hasher = RandomState::new();
        Self {
            household: Arc::downgrade(household),
            indexes: items.iter().map(|(_, index)| *index).collect(),
            positions: items
                .iter()
                .enumerate()
                .map(|(position, (item, _))| (hasher.hash_one(cursor(item)), position))
                .collect(),
            hasher,
        }
    }
}

fn item_at(household: &Household, index: usize) -> BlockRuleItem {
    let rule = &household.rules()[index];
    BlockRuleItem::new(rule, &rule.author)
}

/// Returns the value of `after` for the page that follows a rule.
fn cursor(rule: &BlockRuleItem) -> String {
    format!(
        "{} {} {} {}",
        rule.label(),
        rule.clients(),
        rule.slot().as_str(),
        rule.action
    )
}
