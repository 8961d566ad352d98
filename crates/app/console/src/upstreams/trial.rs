//! Tests the servers of a change on every host, and decides whether the change may be made.

use portolan_forward::UpstreamZone;

use super::candidate::{Candidate, mark};
use super::findings::{HostFindings, test_here};
use super::members;
use crate::Console;

/// The result of the tests on all hosts.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct TrialReport {
    /// The cause for which the change is refused unless it is forced.
    pub(super) objection: Option<String>,
    /// Sentences for the confirmation.
    pub(super) notes: Vec<String>,
}

const ROUTER_LOOP_ADVICE: &str = "Make the router answer these names itself, or give it only the zones that \
                                  it does not pass on (portolan upstreams set ADDRESS --zone ZONE)";

const CUT_OFF_ADVICE: &str = "Choose servers that all hosts can reach, or give that \
                              host its own with the variable UPSTREAMS.";

/// Tests `candidates` here, and on the other members unless that cannot change the outcome.
pub(super) async fn run(
    console: &Console,
    candidates: &[Candidate],
    is_forced: bool,
) -> TrialReport {
    if candidates.is_empty() {
        return TrialReport::default();
    }
    let marked = mark(candidates.iter().cloned());
    let requests = &console.members.requests;
    let (watchers, silent) = members::ask_to_watch(requests, &marked).await;
    let own = test_here(&console.view.upstreams, &marked).await;

    let mut others: Vec<_> = silent
        .into_iter()
        .map(|member| (member.name, None))
        .collect();
    let is_refused = !is_forced && own.is_affected && (own.is_cut_off || !own.looping.is_empty());
    if !is_refused {
        others.extend(members::ask_to_test(requests, &watchers, &marked).await);
    }
    judge(candidates, &own, &others)
}

/// Decides on a change from this host's findings and those of the other members, with their names.
fn judge(
    candidates: &[Candidate],
    own: &HostFindings,
    others: &[(String, Option<HostFindings>)],
) -> TrialReport {
    let tested: Vec<_> = others
        .iter()
        .filter_map(|(name, findings)| Some((name, findings.as_ref()?)))
        .collect();
    let mut report = TrialReport {
        objection: own.describe_loop("this host").or_else(|| {
            tested
                .iter()
                .find_map(|(name, other)| other.describe_loop(name))
        }),
        notes: Vec::new(),
    };
    if candidates.iter().all(Candidate::is_router) {
        report.objection = report
            .objection
            .map(|cause| format!("{cause}. {ROUTER_LOOP_ADVICE}"));
    }

    // A host that would not use the servers need not reach them, if another one does.
    let (cut_off, served): (Vec<_>, Vec<_>) = tested
        .iter()
        .copied()
        .filter(|(_, other)| other.is_affected)
        .partition(|(_, other)| other.is_cut_off);
    if own.is_cut_off && (own.is_affected || served.is_empty()) {
        let cause = format!("the test fails on this host: {}", own.describe_failures());
        report.objection.get_or_insert(cause);
    } else if own.is_affected && !own.failures.is_empty() {
        let failures = own.describe_failures();
        report
            .notes
            .push(format!("Not all servers work: {failures}."));
    }
    report.notes.extend(own.describe_overrides("this host"));

    for (name, findings) in others {
        match findings {
            Some(findings) => report.notes.extend(findings.describe_overrides(name)),
            None => report
                .notes
                .push(format!("The member {name} has not finished its test.")),
        }
    }
    for (name, findings) in &cut_off {
        let failures = findings.describe_failures();
        report.notes.push(format!(
            "The member {name} cannot reach these servers, and gets no answers: {failures}."
        ));
    }
    let is_public = |candidate: &Candidate| *candidate.zone() == UpstreamZone::Public;
    if !cut_off.is_empty() && candidates.iter().all(is_public) {
        report.notes.push(CUT_OFF_ADVICE.to_owned());
    }
    report
}

#[cfg(test)]
mod tests {
    use super::*;

    const PUBLIC: [Candidate; 1] = [Candidate::Reset(UpstreamZone::Public)];

    #[test]
    fn a_host_that_would_not_use_the_servers_need_not_reach_them() {
        let own = HostFindings {
            is_cut_off: true,
            ..HostFindings::default()
        };
        let other = HostFindings {
            is_affected: true,
            ..HostFindings::default()
        };
        assert!(judge(&PUBLIC, &own, &[]).objection.is_some());
        assert_eq!(
            judge(&PUBLIC, &own, &[("b".to_owned(), Some(other))]).objection,
            None
        );
    }

    #[test]
    fn another_member_refuses_a_change_only_for_a_loop() {
        let cut_off = HostFindings {
            is_cut_off: true,
            is_affected: true,
            failures: [("times out".to_owned(), ["192.0.2.1".to_owned()].into())].into(),
            ..HostFindings::default()
        };
        let mut others = vec![("b".to_owned(), Some(cut_off)), ("c".to_owned(), None)];
        let report = judge(&PUBLIC, &HostFindings::default(), &others);
        assert_eq!(report.objection, None);
        assert!(report.notes[1].contains("b cannot reach"), "{report:?}");
        assert!(report.notes[0].contains("c has not finished"), "{report:?}");

        others[1].1 = Some(HostFindings {
            looping: ["public names".to_owned()].into(),
            ..HostFindings::default()
        });
        let objection = judge(&PUBLIC, &HostFindings::default(), &others)
            .objection
            .unwrap();
        assert!(objection.ends_with("public names back to c"), "{objection}");
    }
}
