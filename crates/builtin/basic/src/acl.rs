//! The `acl` directive: access control by zone, query type and client network.

mod metrics;
mod policies;
mod setup;

use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

use ipnet::IpNet;
use portolan_corefile::position::Located;
use portolan_corefile::zone::list;
use portolan_proto::{ExtendedDnsError, Name, Rcode, Rtype};
use portolan_server::{DnsRequest, QueryFilter, QueryFilterVerdict};
use prometheus::IntCounter;

use self::metrics::AclMetrics;
use self::policies::PolicyTable;
pub(crate) use self::setup::{FORM, setup};
use crate::install::{CounterRegistry, DirectiveInstallContext, ServerBlockHandlers};

/// An `acl` directive: the access policies for queries within some zones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AclRule {
    /// The zones that the policies apply to.
    pub zones: Vec<Name>,
    /// The policies, in order. The first one that matches a query decides.
    pub policies: Vec<AclPolicy>,
}

/// One line of an `acl` directive: an action for queries of some types from some networks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AclPolicy {
    /// The action for matching queries.
    pub action: AclAction,
    /// The query types to match. Empty matches all.
    pub types: Vec<Rtype>,
    /// The client networks to match. Empty matches all.
    pub networks: Vec<IpNet>,
}

/// The action that an ACL policy takes on a matching query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AclAction {
    /// Lets the query pass, skipping later rules.
    Allow,
    /// Answers with REFUSED.
    Block,
    /// Answers with no records.
    Filter,
    /// Sends no response.
    Drop,
}

pub(crate) fn note(rule: &AclRule) -> String {
    format!("may refuse queries for names within {}", list(&rule.zones))
}

pub(crate) fn install(
    rules: &[Located<AclRule>],
    context: &DirectiveInstallContext<'_>,
    handlers: &mut ServerBlockHandlers,
) -> anyhow::Result<()> {
    let policies = Arc::new(PolicyTable::new(rules.iter().map(|rule| &rule.value)));
    let families = AclMetrics::new(context.counters)?;
    let view = context.view.to_owned();
    handlers.add_listener_query_filter(move |server| {
        Arc::new(AclFilter {
            policies: Arc::clone(&policies),
            allowed: OnceLock::new(),
            families: families.clone(),
            server: server.to_owned(),
            view: view.clone(),
        })
    });
    Ok(())
}

/// The `acl` rules of a server block, with the metrics of one of its listeners.
#[derive(Debug)]
struct AclFilter {
    policies: Arc<PolicyTable>,
    families: AclMetrics,
    /// The counter of allowed queries. It is exported from the first such query on.
    allowed: OnceLock<IntCounter>,
    /// The value of the `server` metric label.
    server: String,
    /// The value of the `view` metric label; empty if the block has no view.
    view: String,
}

impl AclFilter {
    fn count_allowed(&self) {
        let create = || {
            self.families
                .allowed
                .with_label_values(&[&self.server, &self.view])
        };
        self.allowed.get_or_init(create).inc();
    }
}

impl QueryFilter for AclFilter {
    fn plugin(&self) -> &'static str {
        "acl"
    }

    fn may_apply(&self, request: &DnsRequest<'_>) -> bool {
        !self.permits(request)
    }

    fn count_skipped(&self) {
        self.count_allowed();
    }

    fn controls_access(&self) -> bool {
        true
    }

    fn permits(&self, request: &DnsRequest<'_>) -> bool {
        self.policies.decide(request).0 == AclAction::Allow
    }

    fn check(&self, request: &DnsRequest<'_>) -> QueryFilterVerdict {
        let (action, zones) = self.policies.decide(request);
        let (family, verdict) = match action {
            AclAction::Allow => {
                self.count_allowed();
                return QueryFilterVerdict::Pass;
            }
            AclAction::Block => (
                &self.families.blocked,
                QueryFilterVerdict::Deny {
                    rcode: Rcode::REFUSED,
                    ede: ExtendedDnsError::BLOCKED,
                },
            ),
            AclAction::Filter => (
                &self.families.filtered,
                QueryFilterVerdict::Deny {
                    rcode: Rcode::NOERROR,
                    ede: ExtendedDnsError::FILTERED,
                },
            ),
            AclAction::Drop => (&self.families.dropped, QueryFilterVerdict::Drop),
        };
        let zone = zones
            .iter()
            .filter(|zone| request.query.qname.is_within(zone))
            .max_by_key(|zone| zone.label_count())
            .map(ToString::to_string)
            .unwrap_or_default();
        family
            .with_label_values(&[&self.server, &zone, &self.view])
            .inc();
        verdict
    }

    fn without_metrics(&self) -> Option<Arc<dyn QueryFilter>> {
        let families = AclMetrics::new(&CounterRegistry::default());
        Some(Arc::new(Self {
            policies: Arc::clone(&self.policies),
            allowed: OnceLock::new(),
            families: families.expect("a new registry has no families"),
            server: self.server.clone(),
            view: self.view.clone(),
        }))
    }
}

/// Returns whether the rules of a block deny a client something because of its address.
///
/// A rule that treats all clients alike, such as `filter type AAAA`, is ignored.
pub fn restricts(rules: &[Located<AclRule>], client: IpAddr) -> bool {
    let policies = || rules.iter().flat_map(|rule| &rule.policies);
    if policies().all(|policy| policy.networks.is_empty()) {
        return false;
    }
    // Type 0 is reserved, and stands for all types that no rule names.
    let types: Vec<Rtype> = policies()
        .flat_map(|policy| policy.types.iter().copied())
        .chain([Rtype(0)])
        .collect();
    let is_denied = |zone: &Name, qtype: Rtype| {
        let policies = rules
            .iter()
            .filter(|rule| rule.zones.iter().any(|own| zone.is_within(own)))
            .flat_map(|rule| &rule.policies)
            .filter(|policy| policy.types.is_empty() || policy.types.contains(&qtype));
        let mut are_others_allowed = false;
        for policy in policies {
            let allows = policy.action == AclAction::Allow;
            if policy.matches(qtype, client.to_canonical()) {
                return !allows && (are_others_allowed || !policy.networks.is_empty());
            }
            are_others_allowed |= allows;
        }
        false
    };
    rules
        .iter()
        .flat_map(|rule| &rule.zones)
        .any(|zone| types.iter().any(|qtype| is_denied(zone, *qtype)))
}

impl AclPolicy {
    fn matches(&self, qtype: Rtype, client: IpAddr) -> bool {
        let has_type = self.types.is_empty() || self.types.contains(&qtype);
        has_type
            && (self.networks.is_empty() || self.networks.iter().any(|net| net.contains(&client)))
    }
}

#[cfg(test)]
mod tests {
    use portolan_proto::Query;
    use prometheus::Registry;

    use super::*;
    use crate::testing::{name, query, request};

    fn policy(action: AclAction, types: &[Rtype], networks: &[&str]) -> AclPolicy {
        AclPolicy {
            action,
            types: types.to_vec(),
            networks: networks.iter().map(|net| net.parse().unwrap()).collect(),
        }
    }

    /// Returns the action for a query from `client`, and checks that only the query filter, not
    /// `decide`, updates metrics.
    fn decide(rules: &[AclRule], qname: &str, qtype: Rtype, client: &str) -> AclAction {
        let registry = Registry::new();
        let acl = AclFilter {
            policies: Arc::new(PolicyTable::new(rules)),
            allowed: OnceLock::new(),
            families: AclMetrics::new(&CounterRegistry::new(&registry)).unwrap(),
            server: "dns://:53".to_owned(),
            view: String::new(),
        };
        let octets = query(qname, qtype);
        let query = Query::read(&octets).unwrap();
        let request = DnsRequest {
            client: (client.parse::<IpAddr>().unwrap(), 4000).into(),
            ..request(&query)
        };
        let (action, _) = acl.policies.decide(&request);
        assert_eq!(acl.may_apply(&request), action != AclAction::Allow);
        let counted = registry.gather().iter().any(|f| f.name().contains("_acl_"));
        assert!(!counted);
        let passes = matches!(acl.check(&request), QueryFilterVerdict::Pass);
        assert!(acl.controls_access());
        assert_eq!(acl.permits(&request), passes);
        let counted = registry.gather().iter().any(|f| f.name().contains("_acl_"));
        assert!(counted);
        action
    }

    #[test]
    fn the_first_matching_policy_decides() {
        use AclAction::{Allow, Block, Drop, Filter};
        let rules = [
            AclRule {
                zones: vec![name("home.test")],
                policies: vec![
                    policy(Allow, &[], &["192.168.1.0/24", "fd00::/8"]),
                    policy(Filter, &[Rtype::AAAA], &[]),
                ],
            },
            AclRule {
                zones: vec![Name::root()],
                policies: vec![
                    policy(Drop, &[Rtype::ANY], &[]),
                    policy(Block, &[], &["192.0.2.0/24", "::ffff:0:0/96"]),
                ],
            },
        ];
        for (qname, qtype, client, expected) in [
            ("x.home.test", Rtype::AAAA, "192.168.1.7", Allow),
            ("x.home.test", Rtype::ANY, "fd00::7", Allow),
            ("x.home.test", Rtype::AAAA, "192.168.2.7", Filter),
            // No policy of the first rule matches these queries.
            ("x.home.test", Rtype::A, "192.0.2.7", Block),
            ("x.home.test", Rtype::A, "::ffff:192.0.2.7", Block),
            ("x.test", Rtype::AAAA, "192.0.2.7", Block),
            ("x.test", Rtype::ANY, "192.0.2.7", Drop),
            ("x.test", Rtype::A, "192.168.1.7", Allow),
        ] {
            assert_eq!(
                decide(&rules, qname, qtype, client),
                expected,
                "{qname} {qtype} {client}"
            );
        }
    }
}
