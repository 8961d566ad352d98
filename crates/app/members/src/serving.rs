//! Decides whether this host should get the queries, for a load balancer or keepalived.
//!
//! The check fails only while another member can do better, so the last host that answers keeps them.

use std::time::Duration;

use portolan_cluster::{MemberState, MemberStatus};
use portolan_forward::Resolver;
use portolan_inspection::ActiveConfigSnapshot;
use portolan_runtime::clock::now;
use portolan_runtime::readiness::ReadinessStatus;

use crate::reachability::DNS_UNREACHABLE;
use crate::report::{MemberFacts, ServiceLevel};
use crate::reporter::MemberReporter;

/// The interval at which the upstreams are probed while the check is in use.
const PROBE_INTERVAL: Duration = Duration::from_secs(30);

impl MemberReporter {
    pub(crate) fn service_level(&self, config: &ActiveConfigSnapshot) -> ServiceLevel {
        let readiness = self.readiness.status();
        // Without its engine a server is not ready either, but only its own containers are affected.
        let is_loading = readiness != ReadinessStatus::Ready && !config.is_docker_unreachable();
        let results: Vec<_> = config
            .resolvers()
            .filter_map(Resolver::resolves_all_names)
            .collect();
        match (results.contains(&false), results.contains(&true)) {
            _ if readiness == ReadinessStatus::ShuttingDown => ServiceLevel::Stopping,
            (true, false) => ServiceLevel::NoUpstream,
            (true, true) => ServiceLevel::SomeUpstreams,
            _ if is_loading || self.view.settings.is_incomplete() => ServiceLevel::Starting,
            _ => ServiceLevel::Full,
        }
    }

    /// Returns why the queries should now go to another member, if they should.
    pub fn reason_to_yield(&self) -> Option<&'static str> {
        let own = self.own_facts();
        let members = self.reports.members();
        let mut lists = own.blocking.iter().flat_map(|blocking| &blocking.lists);
        let is_loading = own.service == ServiceLevel::Starting
            || lists.any(|list| list.rules.is_none() && !list.has_failed);
        // After a restart, the first reports take a moment. An exchange that fails ends the wait.
        let is_awaited = |member: &MemberStatus| {
            member.state == MemberState::Alive && !self.reports.has_tried(&member.id)
        };
        if is_loading && self.view.clusters.members().iter().any(is_awaited) {
            return Some("the server is starting, and has not heard from the other members yet");
        }
        let reports: Vec<_> = members
            .iter()
            .filter(|member| member.is_reporting())
            .filter_map(|member| Some((&member.name, member.report()?)))
            .collect();
        let found = self.reports.differences().active();
        let is_unreachable = |name: &str| {
            found.iter().any(|active| {
                active.problem.kind == DNS_UNREACHABLE && active.problem.subject == name
            })
        };
        let host = self.view.host();
        let is_own_unreachable = reports.iter().all(|(_, report)| report.cannot_query(&host));
        let others: Vec<_> = reports
            .iter()
            .map(|(name, report)| (&report.facts, is_unreachable(name)))
            .collect();
        decide((&own, is_own_unreachable), &others)
    }

    /// Probes the upstreams now and then. On a standby, clients would otherwise be the first to find them gone.
    pub fn probe_upstreams(&self) {
        let mut last_probe = self.reports.last_probe.lock();
        if last_probe.is_none_or(|last| last + PROBE_INTERVAL <= now()) {
            *last_probe = Some(now());
            self.view
                .active_config
                .load()
                .resolvers()
                .for_each(Resolver::request_probes);
        }
    }
}

/// Returns why the queries should go to another member, given the facts of each and whether the
/// others cannot query it.
fn decide(
    (own, is_unreachable): (&MemberFacts, bool),
    others: &[(&MemberFacts, bool)],
) -> Option<&'static str> {
    let can_take_over = |&(other, is_other_unreachable): &(&MemberFacts, bool)| {
        !is_other_unreachable
            && other.is_resolver
            && other.service
                >= own
                    .service
                    .clamp(ServiceLevel::NoUpstream, ServiceLevel::SomeUpstreams)
    };
    if is_unreachable && others.iter().any(can_take_over) {
        return Some("the other members cannot query this host, and one of them can take over");
    }
    // If neither of two hosts can query the other, only the path between them may be closed.
    let candidates: Vec<_> = others
        .iter()
        .filter(|(_, is_other_unreachable)| is_unreachable || !is_other_unreachable)
        .map(|(other, _)| *other)
        .collect();
    reason_to_yield(own, &candidates)
}

/// Returns why the queries should go to one of the `others`, if they should.
fn reason_to_yield(own: &MemberFacts, others: &[&MemberFacts]) -> Option<&'static str> {
    let others = || {
        others
            .iter()
            .filter(|other| other.is_resolver == own.is_resolver)
    };
    let has_better = others().any(|other| other.service > own.service);
    match own.service {
        ServiceLevel::Stopping => Some("the server is stopping"),
        ServiceLevel::NoUpstream | ServiceLevel::SomeUpstreams if has_better => {
            Some("its upstreams do not work, and another member can do better")
        }
        ServiceLevel::Starting if has_better => {
            Some("the server is starting, and another member can do better")
        }
        _ if others().any(|other| other.service == own.service && has_more_lists(other, own)) => {
            Some("a list is not loaded, and another member has it")
        }
        _ => None,
    }
}

/// Returns whether `other` has loaded all the lists that `own` has loaded, and one that `own` waits for.
fn has_more_lists(other: &MemberFacts, own: &MemberFacts) -> bool {
    let Some((other, own)) = other.blocking.as_ref().zip(own.blocking.as_ref()) else {
        return false;
    };
    let is_loaded_there = |source| {
        other
            .lists
            .iter()
            .any(|list| list.source == source && list.rules.is_some())
    };
    let (loaded, awaited): (Vec<_>, Vec<_>) =
        own.lists.iter().partition(|list| list.rules.is_some());
    loaded.iter().all(|list| is_loaded_there(list.source))
        && awaited.iter().any(|list| is_loaded_there(list.source))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Returns a member whose lists have these numbers of rules.
    fn member(service: &str, rules: &[Option<usize>]) -> MemberFacts {
        let lists: Vec<_> = rules
            .iter()
            .enumerate()
            .map(|(source, rules)| json!({"source": source, "rules": rules}))
            .collect();
        let blocking = (!lists.is_empty()).then(|| json!({"lists": lists}));
        serde_json::from_value(
            json!({"is_resolver": true, "service": service, "blocking": blocking}),
        )
        .unwrap()
    }

    #[test]
    fn a_host_that_cannot_be_queried_yields_unless_it_is_the_last() {
        let members = ["no_upstream", "some_upstreams", "starting", "full"]
            .map(|service| member(service, &[]));
        let [broken, .., full] = &members;
        assert!(decide((full, true), &[(full, false)]).is_some());
        assert_eq!(decide((full, true), &[(broken, false)]), None);
        let states: Vec<_> = members
            .iter()
            .flat_map(|facts| [(facts, false), (facts, true)])
            .collect();
        for &first in &states {
            assert_eq!(decide(first, &[]), None);
            for &second in &states {
                assert_eq!(
                    decide(first, &[second]).and_then(|_| decide(second, &[first])),
                    None,
                    "{first:?} {second:?}"
                );
            }
        }
    }

    #[test]
    fn of_two_running_members_at_most_one_yields() {
        let loaded = Some(1);
        let lacking = None;
        for (first, second, does_first_yield) in [
            (member("no_upstream", &[loaded]), member("full", &[]), true),
            (
                member("no_upstream", &[]),
                member("some_upstreams", &[]),
                true,
            ),
            (
                member("no_upstream", &[]),
                member("no_upstream", &[]),
                false,
            ),
            (member("starting", &[]), member("full", &[]), true),
            (
                member("full", &[loaded, lacking]),
                member("full", &[loaded, loaded]),
                true,
            ),
            (
                member("full", &[loaded, lacking]),
                member("full", &[lacking, loaded]),
                false,
            ),
            (
                member("full", &[loaded, lacking]),
                member("full", &[]),
                false,
            ),
        ] {
            assert_eq!(
                reason_to_yield(&first, &[&second]).is_some(),
                does_first_yield,
                "{first:?} {second:?}"
            );
            assert_eq!(reason_to_yield(&second, &[&first]), None);
            assert_eq!(reason_to_yield(&first, &[]), None);
        }
    }
}
