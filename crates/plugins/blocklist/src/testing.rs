//! Lists for tests.

use std::sync::Arc;

use portolan_filtering::list::{RunningList, SharedList};
use portolan_filtering::load::{ListAllowance, ListFormat};
use portolan_filtering::metrics::BlocklistMetrics;
use portolan_filtering::rule::ListAuthor;
use portolan_filtering::rule_set::RuleSet;
use portolan_household::ListLocation;
use prometheus::Registry;
use tokio_util::sync::CancellationToken;

/// Parses the text of a downloaded list.
pub(crate) fn rule_set(format: ListFormat, text: &str) -> RuleSet {
    let allowance = ListAllowance::default();
    format
        .parse(&mut text.as_bytes(), allowance, ListAuthor::Publisher)
        .unwrap()
        .rules
}

/// Returns a list that has this text and no task.
pub(crate) fn list(location: &ListLocation, format: ListFormat, text: &str) -> Arc<RunningList> {
    let metrics = BlocklistMetrics::register(&Registry::new()).unwrap();
    let list = SharedList::new(location.clone(), format, &metrics);
    list.publish(rule_set(format, text));
    let task = CancellationToken::new().drop_guard();
    Arc::new(RunningList::new(Arc::new(list), metrics, task))
}
