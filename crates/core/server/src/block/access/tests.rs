use portolan_proto::{ExtendedDnsError, Rcode};
use proptest::prelude::*;

use super::*;
use crate::pipeline::tests::{TestComponent, with_components};
use crate::testing::{a, block, cname, layer, name, run_query, shared, table};
use crate::tsig::{TsigDirective, TsigRequirement};
use crate::{
    ListenerRouting, QueryFilter, QueryFilterVerdict, RuntimeServerBlock, ServerBlockComponents,
    TsigPolicy,
};

/// Names in two zones, which may have a server block each.
const NAMES: [&str; 6] = ["a.one", "b.one", "c.one", "a.two", "b.two", "c.two"];

/// A rule that may deny a name: `tsig` if there is no action, and a query filter otherwise.
#[derive(Clone, Debug)]
struct TestAccessRule {
    zone: &'static str,
    action: Option<TestAction>,
    qtype: Option<Rtype>,
    is_for_client: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TestAction {
    Allow,
    Block,
    Filter,
    Drop,
}

/// A query filter that applies the action of the first matching rule, as `acl` does.
#[derive(Debug)]
struct TestAccessFilter(Vec<TestAccessRule>);

impl QueryFilter for TestAccessFilter {
    fn plugin(&self) -> &'static str {
        "acl"
    }

    fn controls_access(&self) -> bool {
        true
    }

    fn permits(&self, request: &DnsRequest<'_>) -> bool {
        matches!(self.check(request), QueryFilterVerdict::Pass)
    }

    fn check(&self, request: &DnsRequest<'_>) -> QueryFilterVerdict {
        let rule = self.0.iter().find(|rule| {
            rule.is_for_client == request.client.ip().is_loopback()
                && request.query.qname.is_within(&name(rule.zone))
                && rule.qtype.is_none_or(|qtype| qtype == request.query.qtype)
        });
        let deny = |rcode, ede| QueryFilterVerdict::Deny { rcode, ede };
        match rule.and_then(|rule| rule.action) {
            None | Some(TestAction::Allow) => QueryFilterVerdict::Pass,
            Some(TestAction::Block) => deny(Rcode::REFUSED, ExtendedDnsError::BLOCKED),
            Some(TestAction::Filter) => deny(Rcode::NOERROR, ExtendedDnsError::FILTERED),
            Some(TestAction::Drop) => QueryFilterVerdict::Drop,
        }
    }
}

fn rules() -> impl Strategy<Value = Vec<TestAccessRule>> {
    use TestAction::{Allow, Block, Drop, Filter};
    let zone = prop::sample::select([&NAMES[..], &["one", "two"]].concat());
    let action = prop::option::of(prop::sample::select(vec![Allow, Block, Filter, Drop]));
    let qtype = prop::option::of(prop::sample::select(vec![Rtype::A, Rtype::AAAA]));
    let rule =
        (zone, action, qtype, any::<bool>()).prop_map(|(zone, action, qtype, is_for_client)| {
            TestAccessRule {
                zone,
                action,
                qtype,
                is_for_client,
            }
        });
    prop::collection::vec(rule, 0..3)
}

fn block_with(rules: &[TestAccessRule]) -> Arc<RuntimeServerBlock> {
    let acl: Vec<_> = rules
        .iter()
        .filter(|rule| rule.action.is_some())
        .cloned()
        .collect();
    let filter = (!acl.is_empty()).then(|| Arc::new(TestAccessFilter(acl)) as Arc<dyn QueryFilter>);
    let tsig = rules
        .iter()
        .find(|rule| rule.action.is_none())
        .map(|rule| TsigPolicy {
            keys: Arc::default(),
            settings: TsigDirective {
                require: rule.qtype.map_or(TsigRequirement::All, |qtype| {
                    TsigRequirement::Only(vec![qtype])
                }),
                ..TsigDirective::optional(vec![name(rule.zone)])
            },
        });
    Arc::new(RuntimeServerBlock::new(ServerBlockComponents {
        query_filters: filter.into_iter().collect(),
        tsig: tsig.map(Arc::new),
        ..block(vec![layer(0)])
    }))
}

proptest! {
    /// Each name is an alias of a later one, or has an address.
    #[test]
    fn an_alias_reveals_exactly_what_direct_queries_do(
        order in Just(NAMES.to_vec()).prop_shuffle(),
        steps in prop::collection::vec(0..3_usize, NAMES.len()),
        root_rules in rules(),
        own_rules in prop::option::of(rules()),
    ) {
        let next = |at: usize| {
            let next = at + steps[at];
            (next > at && next < order.len()).then_some(next)
        };
        let rows: Vec<_> = (0..order.len())
            .map(|at| (0, order[at], next(at).map_or_else(|| a(1), |next| cname(order[next]))))
            .collect();
        let shared = shared(table(&rows));
        let root = (Name::root(), block_with(&root_rules));
        let own = own_rules.map(|rules| (name("two"), block_with(&rules)));
        let routing = ListenerRouting::new(std::iter::once(root).chain(own), None);
        let owners = |at: usize| -> Vec<Name> {
            let response = run_query(&shared, &routing, order[at], Rtype::A);
            response
                .iter()
                .flat_map(Message::records)
                .filter_map(|record| record.owner())
                .collect()
        };
        for start in 0..order.len() {
            let expected: Vec<Name> = std::iter::successors(Some(start), |at| next(*at))
                .take_while(|at| !owners(*at).is_empty())
                .map(|at| name(order[at]))
                .collect();
            prop_assert_eq!(owners(start), expected);
        }
    }
}

#[test]
fn the_zones_of_a_block_share_one_copy_of_its_rules() {
    let parts = with_components(&[TestComponent::QueryFilter], block(Vec::new()));
    let guarded = Arc::new(RuntimeServerBlock::new(parts));
    let routes = ZoneRoutes::new(["one", "two"].map(|zone| (name(zone), Arc::clone(&guarded))));
    let access = AccessRules::from_routes(&routes).unwrap();
    let copies: Vec<_> = access.routes.iter().map(|(_, copy)| copy).collect();
    assert!(Arc::ptr_eq(copies[0], copies[1]));
}
