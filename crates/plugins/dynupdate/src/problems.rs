//! The problems of dynamic zones. The subject of each is the zone, or a key in it.

use portolan_problems::{Problem, ProblemKind};
use portolan_proto::Name;

use crate::PLUGIN;
use crate::refusal::Refusal;
use crate::rights::relative;
use crate::store::StoreError;

pub(crate) const STORE_FAILED: ProblemKind = ProblemKind::critical("dynupdate_store_failed");

pub(crate) const ZONE_FULL: ProblemKind = ProblemKind::warning("dynupdate_zone_full");

const UPDATES_REFUSED: ProblemKind = ProblemKind::notice("updates_refused");

pub(crate) const BAD_KEYS: ProblemKind = ProblemKind::notice("dynupdate_bad_keys");

pub(crate) const NO_SERIAL: ProblemKind = ProblemKind::warning("dynupdate_no_serial");

/// The maximum number of bytes of a key that a problem shows.
const MAX_SHOWN_KEY: usize = 300;

const NOT_STORED: ProblemKind = ProblemKind::warning("dynupdate_not_stored");

pub(crate) fn store_failed(apex: &Name, error: &StoreError, is_loaded: bool) -> Problem {
    let detail = if is_loaded {
        "Updates fail, and the last known records are still served."
    } else {
        "Updates fail, and the zone's dynamic records are not served."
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

/// Describes `count` invalid keys by the first, which is given with its name if it has one.
pub(crate) fn bad_keys(
    apex: &Name,
    (key, name): (&[u8], Option<Name>),
    reason: &str,
    count: usize,
) -> Problem {
    let key = key.get(..MAX_SHOWN_KEY).unwrap_or(key).escape_ascii();
    let others = match count {
        0 | 1 => String::new(),
        _ => format!(" Other invalid keys: {}.", count - 1),
    };
    let remedy = match name.as_ref().map(relative) {
        Some(name) => format!(
            "Set the name's records again with 'portolan record set', or remove the key with \
             'portolan record delete {name} A'."
        ),
        None => "Delete the key with etcdctl.".to_owned(),
    };
    problem(
        BAD_KEYS,
        apex,
        format!("The etcd key {key} is invalid: {reason:.200}."),
    )
    .with_detail(format!("Its records are not served.{others}"))
    .with_remedy(remedy)
    .with_zone(name.as_ref().unwrap_or(apex))
}

pub(crate) fn no_serial(apex: &Name, cause: &str) -> Problem {
    let title = format!(
        "etcd does not issue a serial for {}: {cause}.",
        relative(apex)
    );
    problem(NO_SERIAL, apex, title)
        .with_detail("Secondaries do not receive the zone's changes.")
        .with_remedy(
            "Check that etcd's user may write the store's path, and that 'etcdctl alarm list' \
             shows no alarm.",
        )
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

pub(crate) fn updates_refused(apex: &Name, author: &str, refusal: &Refusal) -> Problem {
    let subject = key_in_zone(apex, author);
    let title = format!("The updates with the {subject} are refused.");
    let remedy = refusal.hint.as_deref();
    Problem::new(UPDATES_REFUSED, subject, title)
        .with_detail(format!("The last one was refused because {refusal}."))
        .with_remedy(remedy.unwrap_or("Correct the update in the client."))
        .with_plugin(PLUGIN)
}

pub(crate) fn key_in_zone(apex: &Name, author: &str) -> String {
    format!("{author} in {}", relative(apex))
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
