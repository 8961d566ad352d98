//! Raises problems when clients get many failed answers, whatever the cause.

use portolan_problems::{Problem, ProblemKind, ProblemReporter};
use portolan_server::QueryTotals;

const FAILURES: ProblemKind = ProblemKind::critical("failures");
const OVERLOADED: ProblemKind = ProblemKind::critical("overloaded");
const QUERIES_REFUSED: ProblemKind = ProblemKind::warning("queries_refused");

/// Failures are a problem once at least one in this many answers fails. The Prometheus alert uses
/// the same threshold.
const ONE_IN: u64 = 20;

/// The minimum number of failures per minute to report. One broken name on a quiet network causes
/// nearly this many.
const MIN_FAILURES: u64 = 10;

/// Raises or clears the problem reports about a high rate of failed queries, given the query totals
/// of the last minute.
pub(crate) fn report(reporter: &ProblemReporter, minute: &QueryTotals) {
    reporter.replace(FAILURES, failures(minute.all(), minute.failed));
    reporter.replace(OVERLOADED, overloaded(minute.rejected));
    reporter.replace(QUERIES_REFUSED, refused(minute.all(), minute.refused));
}

fn failures(answers: u64, failed: u64) -> Option<Problem> {
    (failed >= MIN_FAILURES && failed * ONE_IN >= answers).then(|| {
        Problem::new(FAILURES, "", "Many queries fail.")
            .with_detail(format!(
                "{failed} of {answers} answers in the last minute were SERVFAIL."
            ))
            .with_remedy(
                "Fix any other problem first. Then add the errors directive to log the \
                 failing names, and run portolan explain for one of them.",
            )
    })
}

fn refused(answers: u64, refused: u64) -> Option<Problem> {
    (refused >= MIN_FAILURES && refused == answers).then(|| {
        Problem::new(QUERIES_REFUSED, "", "Every query is being refused.")
            .with_detail(format!(
                "All {answers} answers in the last minute were REFUSED."
            ))
            .with_remedy(
                "Run portolan explain NAME --client ADDRESS for one of them. It shows whether \
                 acl, allow_from, an upstream or the lack of a server block is the cause.",
            )
    })
}

fn overloaded(rejected: u64) -> Option<Problem> {
    (rejected > 0).then(|| {
        Problem::new(
            OVERLOADED,
            "",
            "Too many queries are waiting for upstreams.",
        )
        .with_detail(format!(
            "{rejected} queries were answered with SERVFAIL in the last minute."
        ))
        .with_remedy("Run portolan top to see which upstream is slow and what is queried.")
        .with_plugin("forward")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_are_a_problem_when_they_are_many_and_a_large_share() {
        for (answers, failed, is_problem) in [
            (9, 9, false),
            (201, 10, false),
            (200, 10, true),
            (19, 10, true),
        ] {
            let problem = failures(answers, failed);
            assert_eq!(problem.is_some(), is_problem, "{failed} of {answers}");
        }
    }
}
