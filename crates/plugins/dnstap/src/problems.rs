//! The problem of a destination that cannot be written.

use std::io::{
    ErrorKind, {self},
};

use portolan_problems::{Problem, ProblemKind};

pub(crate) const DNSTAP_FAILS: ProblemKind = ProblemKind::warning("dnstap_fails");

/// Builds the problem report for a dnstap file or collector that frames cannot be written to.
pub(crate) fn dnstap_fails(name: &str, is_file: bool, error: &io::Error) -> Problem {
    let remedy = match error.kind() {
        ErrorKind::PermissionDenied => "Let the server's user write to it.",
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => "Free some space, or rotate the file.",
        _ if is_file => {
            "Check that its directory exists and is writable, and that it holds only dnstap data."
        }
        _ => {
            "Check that a collector listens there, speaks Frame Streams and keeps reading. The \
             server reconnects by itself."
        }
    };
    Problem::new(
        DNSTAP_FAILS,
        name,
        format!("Cannot write dnstap to {name}."),
    )
    .with_detail(format!("Queries are answered, but not recorded: {error}."))
    .with_remedy(remedy)
    .with_plugin("dnstap")
}
