//! Merges the problems of all members into one list.

use portolan_cluster::MEMBER_FAILED;
use portolan_household::host::often_off_hosts;
use portolan_inspection::status::problems::{own, problem_item};
use portolan_inspection::text::join_abridged;
use portolan_inspection::{MAX_NAMED_MEMBERS, ServerProblemItem};
use portolan_runtime::clock::now;

use crate::reachability::DNS_UNREACHABLE;
use crate::report::MemberReport;
use crate::reporter::MemberReporter;

impl MemberReporter {
    /// Returns the problems of all members and the differences between them, worst first, and the
    /// number of problems that did not fit into the reports.
    pub fn all_problems(&self, is_authorized: bool) -> (Vec<ServerProblemItem>, usize) {
        let redact = self.view.redact;
        let members = self.reports.members();
        let own = own(redact)
            .into_iter()
            .map(|problem| problem.into_item(is_authorized));
        let differences = self
            .reports
            .differences()
            .active()
            .into_iter()
            .map(|active| ServerProblemItem {
                remote: true,
                concerns_cluster: true,
                ..problem_item(active, redact)
            });
        let reports: Vec<_> = members
            .iter()
            .filter_map(|member| Some((&*member.name, member.report()?)))
            .collect();
        let omitted = reports
            .iter()
            .map(|(_, report)| report.omitted_problems)
            .fold(0, usize::saturating_add);
        let own = own.chain(differences).collect();
        let mut all = merge(&self.view.host(), own, &reports, is_authorized);

        // A member without the settings does not know which hosts are often off.
        let often_off = often_off_hosts(&self.view.settings.snapshot(), now());
        all.retain(|problem| {
            !problem.is_kind(MEMBER_FAILED) || !often_off.contains(&problem.subject)
        });
        (all, omitted)
    }
}

/// Adds the reported problems to those of the member `host`. One that several members have is listed
/// once.
fn merge(
    host: &str,
    mut all: Vec<ServerProblemItem>,
    reports: &[(&str, &MemberReport)],
    is_authorized: bool,
) -> Vec<ServerProblemItem> {
    for (member, report) in reports {
        for problem in &report.problems {
            let item = problem.clone().into_item(is_authorized);
            // Two members that disagree each report the other.
            let is_mirror = |known: &ServerProblemItem| {
                !known.remote && item.subject == host && known.subject == *member
            };
            let is_same = |known: &ServerProblemItem| {
                known.subject == item.subject && known.title == item.title
            };
            match all
                .iter_mut()
                .find(|known| known.code == item.code && (is_same(known) || is_mirror(known)))
            {
                Some(known) if is_mirror(known) => {}
                Some(known) => {
                    known.duplicate &= item.duplicate;
                    known.members.push((*member).to_owned());
                    if is_authorized
                        && !problem.private_text.is_empty()
                        && known.members.len() < MAX_NAMED_MEMBERS
                    {
                        known.text = format!("{} {}", known.text, problem.private_text);
                    }
                }
                None => all.push(ServerProblemItem {
                    remote: true,
                    // No member can test its own firewall, so it relies on the report of another.
                    concerns_cluster: item.is_kind(DNS_UNREACHABLE),
                    members: vec![(*member).to_owned()],
                    ..item
                }),
            }
        }
    }
    for problem in all.iter_mut().filter(|problem| !problem.members.is_empty()) {
        let members = join_abridged(&problem.members, MAX_NAMED_MEMBERS);
        if problem.remote {
            problem.title = format!("On {members}: {}", problem.title);
        } else {
            problem.text = format!("{} This is also reported by {members}.", problem.text)
                .trim_start()
                .to_owned();
        }
    }
    all.sort_by_key(ServerProblemItem::rank);
    all
}

#[cfg(test)]
mod tests {
    use portolan_inspection::ServerStatus;
    use portolan_inspection::status::problems::DetailedProblem;
    use portolan_inspection::status::summary::ServerStatusOverview;
    use portolan_problems::{Problem, ProblemKind, ProblemReporter, Severity};

    use super::*;

    /// Another test keeps this page equal to the kinds in the code.
    const CATALOG: &str = include_str!("../../../../docs/reference/problems.md");

    fn kinds() -> impl Iterator<Item = ProblemKind> {
        CATALOG.lines().filter_map(|line| {
            let (code, rest) = line.strip_prefix("| `")?.split_once("` | ")?;
            let all = [
                Severity::Critical,
                Severity::Warning,
                Severity::Notice,
                Severity::Info,
            ];
            let severity = all
                .into_iter()
                .find(|severity| rest.starts_with(severity.as_str()))?;
            Some(ProblemKind { severity, code })
        })
    }

    #[test]
    fn every_kind_of_problem_is_shown_on_another_member_and_only_silence_degrades_it() {
        assert!(kinds().count() > 150);
        for kind in kinds() {
            let reporter = ProblemReporter::new();
            let title = format!("It has {}.", kind.code);
            reporter.raise(
                Problem::new(kind, "reported", &*title)
                    .with_private_detail("A secret.")
                    .with_remedy("Fix it."),
            );
            let mut raised = own(str::to_owned);
            raised.retain(|problem| problem.item.subject == "reported");
            let report = MemberReport::decode(&MemberReport::of_problems(raised).encode()).unwrap();
            for is_authorized in [false, true] {
                let problems = merge("nas", Vec::new(), &[("attic", &report)], is_authorized);
                let mut overview = ServerStatusOverview::default();
                overview.problems = problems;
                overview.names = 1;
                let status = overview.describe(ServerStatus::default());
                let shown = crate::report::json(&status);
                let expected = format!("On attic: {title}");
                assert!(
                    shown.contains(&expected) && shown.contains("Fix it."),
                    "{shown}"
                );
                assert_eq!(shown.contains("A secret."), is_authorized);
                assert_eq!(
                    status.state.to_string() == "healthy",
                    kind != DNS_UNREACHABLE
                );
                assert_eq!(
                    status.title == "All is well.",
                    kind.severity == Severity::Info && kind != portolan_cluster::MEMBER_ABSENT
                );
            }
        }
    }

    fn problem(code: &str, subject: &str, text: &str) -> DetailedProblem {
        let item = ServerProblemItem {
            code: code.to_owned(),
            subject: subject.to_owned(),
            title: format!("{code} {subject}."),
            text: text.to_owned(),
            ..ServerProblemItem::default()
        };
        DetailedProblem {
            item,
            private_text: String::new(),
        }
    }

    #[test]
    fn a_problem_that_several_members_have_is_listed_once() {
        let own =
            [problem("list", "ads", ""), problem("differs", "b", "")].map(|problem| problem.item);
        let report = MemberReport::of_problems(vec![
            problem("list", "ads", ""),
            problem("disk", "x", ""),
            problem("differs", "a", ""),
        ]);
        let merged = merge("a", own.into(), &[("b", &report), ("c", &report)], false);
        assert_eq!(
            Vec::from_iter(
                merged
                    .iter()
                    .map(|problem| format!("{} {}", problem.title, problem.text))
            ),
            [
                "list ads. This is also reported by b and c.",
                "differs b. ",
                "On b and c: disk x. ",
                "On c: differs a. "
            ]
        );
    }

    #[test]
    fn a_report_with_very_many_problems_fits_into_a_request() {
        let problems = (0..5_000)
            .map(|number| problem(&format!("code{}", number / 100), "", &"\"".repeat(600)));
        let report = MemberReport::of_problems(problems.collect());
        assert_eq!(report.problems.len() + report.omitted_problems, 5_000);
        assert_eq!(report.problems[3].item.code, "code1");
        assert_eq!(MemberReport::decode(&report.encode()), Ok(report));
    }
}
