//! The problems that listeners report to the operator.

use std::io;
use std::net::{IpAddr, SocketAddr};

use portolan_problems::{Problem, ProblemKind};

use crate::{ListenAddr, Transport};

const LISTENER_FAILED: ProblemKind = ProblemKind::critical("listener_failed");
pub(crate) const INHERITED_SOCKET_UNUSED: ProblemKind =
    ProblemKind::warning("inherited_socket_unused");
pub(crate) const SOCKET_OPTIONS_PENDING: ProblemKind =
    ProblemKind::notice("socket_options_pending");
const SEND_BUFFER_FULL: ProblemKind = ProblemKind::warning("send_buffer_full");
const CLIENT_UNREACHABLE: ProblemKind = ProblemKind::info("client_unreachable");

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

/// Builds the problem report for a listener whose responses leave more slowly than they are made.
pub(crate) fn send_buffer_full(addr: ListenAddr) -> Problem {
    let label = addr.label();
    let title = format!("Answers on {label} are being lost.");
    Problem::new(SEND_BUFFER_FULL, label, title)
        .with_detail("The send buffer is full, because the network does not take them fast enough.")
        .with_remedy(
            "Look for a saturated or stalled interface, and for a client that floods the server. \
             If the load comes in bursts, raise net.core.wmem_max and send_buffer in multisocket.",
        )
}

/// Builds the problem report for a client that keeps sending queries, but cannot be sent responses.
pub(crate) fn client_unreachable(addr: ListenAddr, client: IpAddr, cause: &str) -> Problem {
    let label = addr.label();
    let title = format!("A client of {label} sends queries, but cannot be reached.");
    Problem::new(CLIENT_UNREACHABLE, label, title)
        .with_detail("Its answers are dropped. That does not affect other clients.")
        .with_private_detail(format!("The latest was {client}. {cause}."))
        .with_remedy("Check that client's connection, and this host's routes and firewall.")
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

/// Builds the problem report for an inherited socket that no server block listens on.
pub(crate) fn inherited_socket_unused(transport: Transport, bound: SocketAddr) -> Problem {
    let socket = format!("{} {bound}", transport.as_str());
    let title = format!("No server block listens on the inherited socket {socket}.");
    Problem::new(INHERITED_SOCKET_UNUSED, socket, title)
        .with_detail("Queries that are sent to it get no answer.")
        .with_remedy(
            "Give the socket unit the same port as the server block, and the same addresses as \
             its bind directive.",
        )
}
