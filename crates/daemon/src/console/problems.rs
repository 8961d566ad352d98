//! Reads the problem registry for `status` and `explain`.

use portolan_console::{Problem, Step};
use portolan_problems::{Active, Severity};
use portolan_proto::Name;

use super::stamp;

/// Returns all current problems, worst first.
pub(super) fn all() -> Vec<Problem> {
    portolan_problems::active().into_iter().map(shown).collect()
}

/// Returns the problems that can affect a query for `name` that takes these steps.
pub(super) fn affecting(name: &Name, steps: &[Step]) -> Vec<Problem> {
    let active = portolan_problems::active().into_iter();
    let related = active.filter(|active| affects(&active.problem, name, steps));
    Problem::abridged(related.map(shown).collect())
}

fn affects(problem: &portolan_problems::Problem, name: &Name, steps: &[Step]) -> bool {
    let is_reached = problem.plugin.map(|plugin| {
        let mut steps = steps.iter();
        steps.any(|it| it.step == plugin && !matches!(&*it.result, "skipped" | "not_reached"))
    });
    let is_within = problem.zone.as_ref().map(|zone| {
        let zone = format!("{zone}.").parse::<Name>();
        zone.is_ok_and(|zone| name.is_within(&zone))
    });
    match (is_reached, is_within) {
        (None, None) => false,
        // A notice is about one item, which is unrelated to most names.
        (Some(is_reached), None) => is_reached && problem.kind.severity <= Severity::Warning,
        (is_reached, Some(is_within)) => is_within && is_reached != Some(false),
    }
}

fn shown(Active { problem, since }: Active) -> Problem {
    Problem {
        code: problem.kind.code.to_owned(),
        severity: problem.kind.severity.as_str().to_owned(),
        subject: problem.subject,
        title: problem.title,
        text: problem.detail,
        remedy: problem.remedy,
        since: Some(stamp(since)),
    }
}
