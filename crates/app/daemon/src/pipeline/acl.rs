//! The `acl` directive: access control by client network, zone and query type.

use std::sync::Arc;

use portolan_config as config;
use portolan_config::ServerBlock;
use portolan_server::Acl;
use portolan_server::AclAction;
use portolan_server::AclPolicy;
use portolan_server::AclRule;
use portolan_server::Families;
use portolan_server::QueryFilter;

/// Returns a factory for the block's ACL filter, given the listener label for its metrics. Returns
/// `None` if the block has no `acl`.
pub(super) fn query_filter(
    block: &ServerBlock,
    families: &Families,
) -> Option<impl Fn(&str) -> Arc<dyn QueryFilter> + use<>> {
    let rules: Arc<[_]> = rules(block);
    let (families, view) = (families.clone(), block.view_name().to_owned());
    let guard = move |listener: &str| -> Arc<dyn QueryFilter> {
        Arc::new(Acl::new(Arc::clone(&rules), &families, listener, &view))
    };
    (!block.acl.is_empty()).then_some(guard)
}

/// Returns the rules of a block, in configuration order.
pub(crate) fn rules(block: &ServerBlock) -> Arc<[AclRule]> {
    block.acl.iter().map(|rule| acl_rule(&rule.value)).collect()
}

fn acl_rule(from: &config::Acl) -> AclRule {
    let policies = from.policies.iter().map(|policy| AclPolicy {
        action: match policy.action {
            config::AclAction::Allow => AclAction::Allow,
            config::AclAction::Block => AclAction::Block,
            config::AclAction::Filter => AclAction::Filter,
            config::AclAction::Drop => AclAction::Drop,
        },
        types: policy.types.clone(),
        networks: policy.networks.clone(),
    });
    AclRule {
        zones: from.zones.clone(),
        policies: policies.collect(),
    }
}
