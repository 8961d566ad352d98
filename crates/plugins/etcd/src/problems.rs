//! The problems of the `etcd` directive.

use portolan_etcd_client::EtcdError;
use portolan_problems::{Problem, ProblemKind};

use crate::copy::SortedEntries;
use crate::directive::PLUGIN;

pub(crate) const UNREACHABLE: ProblemKind = ProblemKind::critical("etcd_unreachable");
pub(crate) const TOO_LARGE: ProblemKind = ProblemKind::critical("etcd_too_large");
pub(crate) const BAD_KEYS: ProblemKind = ProblemKind::notice("etcd_bad_keys");

pub(crate) const BAD_KEYS_REMEDY: &str = "Correct or delete the key with etcdctl.";

/// Describes an error that keeps the copy of `source` from being loaded or updated.
pub(crate) fn cannot_read(source: &str, error: &EtcdError, has_copy: bool) -> Problem {
    let (kind, remedy) = match error {
        _ if error.is_over_limit() => (
            TOO_LARGE,
            "Delete keys, or set 'path' to a prefix that contains only DNS records.",
        ),
        EtcdError::Unauthenticated(_) | EtcdError::Refused(_) => (
            UNREACHABLE,
            "Check 'credentials', and that the user's role may read the path.",
        ),
        _ => (
            UNREACHABLE,
            "Check that etcd is running and has a leader, and check 'endpoint' and 'tls'.",
        ),
    };
    let effect = if has_copy {
        "The last complete copy is served, without later changes."
    } else {
        "Queries for its names get SERVFAIL."
    };
    Problem::new(kind, source, format!("etcd ({source}) cannot be read."))
        .with_detail(format!("The last error is: {error}. {effect}"))
        .with_remedy(remedy)
        .with_plugin(PLUGIN)
}

/// Describes the skipped keys of `source`, if it has any.
pub(crate) fn bad_keys(source: &str, skipped: &SortedEntries) -> Option<Problem> {
    let first = skipped.iter().next()?;
    let title = match skipped.len() {
        1 => format!("1 key in etcd ({source}) is skipped."),
        count => format!("{count} keys in etcd ({source}) are skipped."),
    };
    let problem = Problem::new(BAD_KEYS, source, title)
        .with_detail(format!(
            "In {}, {}.",
            first.key_text(),
            first.skip_reason.as_ref()?
        ))
        .with_remedy(BAD_KEYS_REMEDY);
    Some(problem.with_plugin(PLUGIN))
}
