//! The policies of a server block, indexed by zone and client network.

use std::sync::Arc;

use portolan_proto::{Name, Rtype};
use portolan_server::{DnsRequest, RuleIndex};

use super::{AclAction, AclRule};

/// The policies of all `acl` directives of a server block.
#[derive(Debug, Default)]
pub(super) struct PolicyTable {
    /// The policies, in configuration order.
    policies: Vec<IndexedPolicy>,
    index: RuleIndex,
}

/// The parts of a policy that are still needed once the index has matched its networks.
#[derive(Debug)]
struct IndexedPolicy {
    action: AclAction,
    /// The query types to match. Empty matches all.
    types: Vec<Rtype>,
    /// The zones of the policy's directive.
    zones: Arc<[Name]>,
}

impl PolicyTable {
    pub(super) fn new<'a>(rules: impl IntoIterator<Item = &'a AclRule>) -> Self {
        let mut table = Self::default();
        for rule in rules {
            let zones: Arc<[Name]> = rule.zones.as_slice().into();
            for policy in &rule.policies {
                for zone in &rule.zones {
                    table
                        .index
                        .insert(table.policies.len(), zone, &policy.networks);
                }
                table.policies.push(IndexedPolicy {
                    action: policy.action,
                    types: policy.types.clone(),
                    zones: Arc::clone(&zones),
                });
            }
        }
        table
    }

    /// Returns the action for a query and the zones of the matching directive. A query that no
    /// policy matches is allowed.
    pub(super) fn decide(&self, request: &DnsRequest<'_>) -> (AclAction, &[Name]) {
        let query = request.query;
        let has_type = |number: usize| {
            let types = &self.policies[number].types;
            types.is_empty() || types.contains(&query.qtype)
        };
        let found = self
            .index
            .first(&query.qname, Some(request.client.ip()), has_type);
        match found.map(|number| &self.policies[number]) {
            Some(policy) => (policy.action, &policy.zones),
            None => (AclAction::Allow, &[]),
        }
    }
}
