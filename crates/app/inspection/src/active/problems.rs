//! Problems for the parts of a configuration that no query reaches.

use portolan_config::{ServerBlock, StageReachability};
use portolan_problems::{Problem, ProblemKind, ProblemReporter};
use portolan_proto::Name;

use super::directive::DirectiveKind;

const UNREACHABLE_BLOCK: ProblemKind = ProblemKind::warning("unreachable_block");
const UNREACHABLE_DIRECTIVE: ProblemKind = ProblemKind::warning("unreachable_directive");

/// Returns a problem report for each part of a server block that no query can reach, given the
/// reachability of its directives in `stages`.
pub(super) fn for_block(block: &ServerBlock, stages: &[StageReachability]) -> Vec<Problem> {
    let shadowed = block.shadowed_zones().map(|(zone, key, other)| {
        let title = format!("The server block at {key} gets no queries for \"{zone}\".");
        Problem::new(UNREACHABLE_BLOCK, format!("{key} {zone}"), title)
            .with_detail(format!(
                "The block at {other} comes first and has no view, so it takes all of them."
            ))
            .with_remedy(format!("Move this block above the one at {other}."))
            .with_zone(zone)
    });
    let mut problems: Vec<Problem> = shadowed.collect();
    // The directives of a block without queries need no problems of their own.
    if problems.len() < block.zones().count() {
        let faults = StageReachability::faults(stages).into_iter();
        let loses_public_names = loses_public_names(block, stages);
        problems
            .extend(faults.filter_map(|stage| unreachable_directive(stage, loses_public_names)));
    }
    problems
}

/// Replaces the reported problems about unreachable parts of the configuration with `problems`.
/// They are not logged, because loading the configuration has already logged a warning with the
/// line of each.
pub(super) fn replace<'p>(
    reporter: &ProblemReporter,
    problems: &(impl Iterator<Item = &'p Problem> + Clone),
) {
    for kind in [UNREACHABLE_BLOCK, UNREACHABLE_DIRECTIVE] {
        let of_kind = problems.clone().filter(|problem| problem.kind == kind);
        reporter.replace_with(kind, of_kind.cloned(), |_| {});
    }
}

/// Returns whether a block should forward all names, and no `forward .` gets them.
fn loses_public_names(block: &ServerBlock, stages: &[StageReachability]) -> bool {
    let mut forwards = block
        .forward
        .iter()
        .filter(|forward| forward.from.is_root())
        .peekable();
    block.zones().any(Name::is_root)
        && forwards.peek().is_some()
        && forwards.all(|forward| {
            stages
                .iter()
                .any(|stage| stage.position == forward.position && stage.remedy.is_some())
        })
}

fn unreachable_directive(stage: &StageReachability, loses_public_names: bool) -> Option<Problem> {
    let StageReachability {
        name,
        position,
        note,
        ..
    } = stage;
    let remedy = stage.remedy.as_ref()?;
    let (title, detail) = if stage.reached {
        (
            format!("Most queries do not reach {name} at {position}."),
            format!("It gets {note}."),
        )
    } else {
        (
            format!("No query reaches {name} at {position}."),
            format!("The reason is that {note}."),
        )
    };
    let is_forward = DirectiveKind::from_name(name) == DirectiveKind::Forward;
    let consequence = if is_forward && loses_public_names {
        "Public names do not resolve. "
    } else {
        ""
    };
    let problem = Problem::new(UNREACHABLE_DIRECTIVE, position.to_string(), title)
        .with_detail(format!("{consequence}{detail}"))
        .with_remedy(remedy)
        .with_plugin(name);
    Some(problem)
}
