//! The problems of dynamic zones. The subject of each is the zone.

use portolan_problems::{Problem, ProblemKind};
use portolan_proto::Name;

use crate::PLUGIN;
use crate::refusal::Refusal;
use crate::rights::relative;
use crate::store::StoreError;

pub(crate) const STORE_FAILED: ProblemKind = ProblemKind::critical("dynupdate_store_failed");

pub(crate) const ZONE_FULL: ProblemKind = ProblemKind::warning("dynupdate_zone_full");

const NOT_STORED: ProblemKind = ProblemKind::warning("dynupdate_not_stored");

pub(crate) fn store_failed(apex: &Name, error: &StoreError, is_loaded: bool) -> Problem {
    let detail = match is_loaded {
        true => "Updates fail, and the last known records are still served.",
        false => "Updates fail, and the zone's dynamic records are not served.",
    };
    let title = format!(
        "The store of the zone {} has failed: {error}.",
        relative(apex)
    );
    problem(STORE_FAILED, apex, title)
        .with_detail(detail)
        .with_remedy(&error.remedy)
        .with_zone(apex)
}

pub(crate) fn zone_full(apex: &Name, refusal: &Refusal) -> Problem {
    let title = format!(
        "A change to {} was refused, because {refusal}.",
        relative(apex)
    );
    problem(ZONE_FULL, apex, title)
        .with_detail("Deletions are still accepted.")
        .with_remedy(refusal.hint.clone().unwrap_or_default())
}

pub(crate) fn not_stored(apex: &Name) -> Problem {
    let title = format!(
        "The dynamic records of {} are kept only in memory.",
        relative(apex)
    );
    problem(NOT_STORED, apex, title)
        .with_detail("They are lost when the server stops.")
        .with_remedy(
            "Set the environment variable STATE_DIRECTORY to a directory that the server's user \
             may write to, or add 'database PATH' to dynupdate, and restart the server.",
        )
}

fn problem(kind: ProblemKind, apex: &Name, title: String) -> Problem {
    Problem::new(kind, apex.to_string(), title).with_plugin(PLUGIN)
}
