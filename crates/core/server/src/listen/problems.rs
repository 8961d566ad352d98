//! The problems that listeners report to the operator.

use std::io;

use portolan_problems::{Problem, ProblemKind};

use crate::ListenAddr;

const LISTENER_FAILED: ProblemKind = ProblemKind::critical("listener_failed");
pub(crate) const SOCKET_OPTIONS_PENDING: ProblemKind =
    ProblemKind::notice("socket_options_pending");

/// Builds the problem report for a part of a listener, such as `TCP`, that has stopped permanently.
pub(crate) fn listener_failed(addr: ListenAddr, part: &str, error: &io::Error) -> Problem {
    let label = addr.label();
    let title = format!("Cannot start {part} on {label}.");
    Problem::new(LISTENER_FAILED, format!("{label} {part}"), title)
        .with_detail(format!("Clients may get no answer there: {error}."))
        .with_remedy(
            "Check the limits of the process on open files, threads and memory, then restart the \
             server.",
        )
}

/// Builds the problem report for a listener that temporarily cannot accept connections.
pub(crate) fn cannot_accept(addr: ListenAddr, error: &io::Error) -> Problem {
    let label = addr.label();
    let title = format!("Cannot accept connections on {label}.");
    Problem::new(LISTENER_FAILED, label, title)
        .with_detail(format!("New clients have to wait: {error}."))
        .with_remedy(
            "Raise the limit of open files (ulimit -n, or LimitNOFILE in systemd), and check that \
             the host has free memory.",
        )
}

/// Builds the problem report for a reload that changed options which apply only to new sockets.
pub(crate) fn socket_options_pending(addr: ListenAddr) -> Problem {
    let label = addr.label();
    let title = format!("The change of multisocket on {label} is not in effect.");
    Problem::new(SOCKET_OPTIONS_PENDING, label, title)
        .with_detail("A reload keeps the open sockets, so that no query is lost.")
        .with_remedy("Restart the server.")
        .with_plugin("multisocket")
}
