//! The decisions of a household's own rules, without a running server. The importers check their result
//! with them.

use std::sync::Arc;

use portolan_clients::{ClientIdentity, ClientName};
use portolan_config::ServerBlock;
use portolan_filtering::filter::{BlockFilter, RuleOrigin};
use portolan_filtering::index::HouseholdIndex;
use portolan_filtering::subject::CheckedName;
use portolan_household::rule::{NamePattern, Rule, RuleAction};
use portolan_household::{Audience, Household, Moment};
use portolan_proto::{Name, Rtype};
use portolan_runtime::clock::now;

use crate::directive::{BlocklistSettings, block_filter};

/// The rules of a server block and of a household. Lists are left out, because every rule wins over them.
pub struct RulePreview {
    filter: BlockFilter,
    index: HouseholdIndex,
}

impl RulePreview {
    /// Indexes the rules. Neither the block nor the household may have lists.
    pub fn new(block: &ServerBlock, household: Arc<Household>) -> Self {
        const NO_LISTS: &str = "a preview has no lists";
        Self {
            filter: block_filter(block.plugins.get::<BlocklistSettings>(), |_, _| {
                unreachable!("{NO_LISTS}")
            }),
            index: HouseholdIndex::new(household, Moment::now(), None, |_| {
                unreachable!("{NO_LISTS}")
            }),
        }
    }

    /// Returns the rule that decides about a name for a client of a group. A line of the Corefile is
    /// returned as a rule for all clients.
    pub fn winner(&self, client: ClientIdentity, group: ClientName, name: &Name) -> Option<Rule> {
        let mut filter = self.filter.for_client(&self.index, || client, now);
        filter.group = self.index.group(group)?;
        let rules = filter.check_name(&CheckedName::new(name.as_wire(), Rtype::A));
        let (verdict, action) = rules
            .allowing()
            .map(|rule| (rule, RuleAction::Allow))
            .or_else(|| Some((rules.blocking(false)?, RuleAction::Deny)))?;
        match verdict.origin {
            RuleOrigin::Runtime(rule) => Some(rule.clone()),
            RuleOrigin::Configured(line) => Some(Rule::new(
                action,
                NamePattern::Subdomains(line.name.value.clone()),
                Audience::All,
            )),
            RuleOrigin::List(..) => None,
        }
    }
}
