//! Problem reports for the secondaries of this server's zones.

use std::fmt;
use std::net::SocketAddr;

use portolan_problems::{Problem, ProblemKind};
use portolan_proto::{Name, Rcode};
use portolan_tsig::TsigVerifyError;

use super::notify_target::NotifyTarget;
use crate::problems::{key_remedy, subject};

pub(crate) const NOTIFY_FAILS: ProblemKind = ProblemKind::warning("notify_fails");
pub(crate) const SECONDARY_STALE: ProblemKind = ProblemKind::warning("secondary_stale");

/// The reason why a secondary has not acknowledged a NOTIFY.
#[derive(Clone, Debug)]
pub(crate) enum NotifyError {
    Unsent(String),
    Silent,
    Unverified(TsigVerifyError),
    Refused(Rcode),
}

impl fmt::Display for NotifyError {
    /// Writes the error as a phrase that continues a sentence whose subject is the secondary
    /// server.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unsent(error) => write!(f, "cannot be sent to: {error}"),
            Self::Silent => f.write_str("does not answer"),
            Self::Unverified(error) => write!(f, "gives no valid answer: {error}"),
            Self::Refused(rcode) => write!(f, "answers {rcode}"),
        }
    }
}

/// Builds the problem report for a secondary that does not acknowledge NOTIFY.
pub(crate) fn notify_fails(apex: &Name, secondary: &NotifyTarget, error: &NotifyError) -> Problem {
    let remedy = match error {
        NotifyError::Unsent(_) if secondary.source.is_some() => {
            "Check that this host has the 'source' address, and a route to the secondary."
        }
        NotifyError::Unsent(_) => "Check that this host has a route to the secondary.",
        NotifyError::Silent => {
            "Check that the secondary is running, and that its port is reachable over UDP."
        }
        NotifyError::Unverified(error) => key_remedy(error),
        NotifyError::Refused(_) => {
            "Configure the zone on the secondary, and name this server as its primary. Use the \
             address that NOTIFY comes from, and the TSIG key if one is set."
        }
    };
    let server = secondary.server;
    let zone = subject(apex);
    let title = format!("{} does not accept NOTIFY for {zone}.", short(server));
    secondary_problem(NOTIFY_FAILS, apex, server, title)
        .with_detail(format!(
            "The secondary {error}. It only sees changes when it polls for them."
        ))
        .with_remedy(remedy)
}

/// Builds the problem report for a secondary that has acknowledged the serial `expected`, but
/// serves the serial `found` or lacks the zone.
pub(crate) fn secondary_stale(
    apex: &Name,
    server: SocketAddr,
    expected: u32,
    found: Option<u32>,
) -> Problem {
    let title = format!(
        "{} does not have the current version of {}.",
        short(server),
        subject(apex)
    );
    let found = found.map_or_else(
        || "answers SERVFAIL".to_owned(),
        |serial| format!("still serves {serial}"),
    );
    secondary_problem(SECONDARY_STALE, apex, server, title)
        .with_detail(format!(
            "The secondary acknowledged NOTIFY for serial {expected}, but {found}."
        ))
        .with_remedy(
            "Check that the other server is a secondary of this zone, and look for failed \
             transfers in its log and for 'transfer refused' in this one. It \
             must reach this server's port over TCP from an address that \
             'to' lists, and use the TSIG key if one is set.",
        )
}

/// Returns the label under which the problems of one secondary with one zone are reported.
pub(crate) fn secondary_subject(apex: &Name, server: SocketAddr) -> String {
    format!("{} at {server}", subject(apex))
}

fn secondary_problem(kind: ProblemKind, apex: &Name, server: SocketAddr, title: String) -> Problem {
    Problem::new(kind, secondary_subject(apex, server), title)
        .with_plugin("transfer")
        .with_zone(apex)
}

/// Returns an address without its port if that is 53.
fn short(server: SocketAddr) -> String {
    match server.port() {
        53 => server.ip().to_string(),
        _ => server.to_string(),
    }
}
