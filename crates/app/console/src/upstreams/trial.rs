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

const CUT_OFF_ADVICE: &str = "Choose servers that all hosts can reach, or give that host its own with the variable UPSTREAMS.";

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
    let mut report = judge(&own, &others);
    let has_loop = !own.looping.is_empty()
        || others
            .iter()
            .flat_map(|(_, findings)| findings)
            .any(|other| !other.looping.is_empty());
    if has_loop && candidates.iter().all(Candidate::is_router) {
        report.objection = report
            .objection
            .map(|cause| format!("{cause}. {ROUTER_LOOP_ADVICE}"));
    }
    let is_any_cut_off = others
        .iter()
        .flat_map(|(_, findings)| findings)
        .any(|other| other.is_cut_off && other.is_affected);
    if is_any_cut_off
        && candidates
            .iter()
            .all(|candidate| *candidate.zone() == UpstreamZone::Public)
    {
        report.notes.push(CUT_OFF_ADVICE.to_owned());
    }
    report
}

/// Decides on a change from this host's findings and those of the other members, with their names.
fn judge(own: &HostFindings, others: &[(String, Option<HostFindings>)]) -> TrialReport {
    let mut report = TrialReport {
        objection: own.describe_loop("this host"),
        notes: Vec::new(),
    };
    // A host that would not use the servers need not reach them, if another one does.
    let work_elsewhere = others
        .iter()
        .flat_map(|(_, findings)| findings)
        .any(|other| other.is_affected && !other.is_cut_off);
    if own.is_cut_off && (own.is_affected || !work_elsewhere) {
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
        let Some(findings) = findings else {
            report
                .notes
                .push(format!("The member {name} has not finished its test."));
            continue;
        };
        report.objection = report.objection.or_else(|| findings.describe_loop(name));
        report.notes.extend(findings.describe_overrides(name));
        if findings.is_cut_off && findings.is_affected {
            let failures = findings.describe_failures();
            report.notes.push(format!(
                "The member {name} cannot reach these servers, and gets no answers: {failures}."
            ));
        }
    }
    report
}

#[cfg(test)]
mod tests {
    use super::*;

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
        assert!(judge(&own, &[]).objection.is_some());
        assert_eq!(
            judge(&own, &[("b".to_owned(), Some(other))]).objection,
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
        let report = judge(&HostFindings::default(), &others);
        assert_eq!(report.objection, None);
        assert!(report.notes[0].contains("b cannot reach"), "{report:?}");
        assert!(report.notes[1].contains("c has not finished"), "{report:?}");

        others[1].1 = Some(HostFindings {
            looping: ["public names".to_owned()].into(),
            ..HostFindings::default()
        });
        let objection = judge(&HostFindings::default(), &others).objection.unwrap();
        assert!(objection.ends_with("public names back to c"), "{objection}");
    }
}
