//! The problems of updates that keep being rejected before they reach a handler.

use std::net::IpAddr;
use std::time::Duration;

use portolan_problems::{CorefileAdvice, Problem, ProblemKind};
use portolan_proto::Name;

/// Anyone can send such an update, so this does not make the server unhealthy.
const UPDATES_REJECTED: ProblemKind = ProblemKind::info("updates_rejected");

/// The time after the last rejection at which a problem ends that no valid update can end.
const LIFETIME: Duration = Duration::from_hours(1);

pub(super) fn bad_signature(key: &Name, reason: &str) -> Problem {
    let title = format!("Updates with the key {} are rejected.", relative(key));
    problem(key.to_string(), title)
        .with_detail(format!("{reason}. The log names the client."))
        .with_remedy(
            "Give the client the name, the algorithm and the secret of the key in tsig, and check \
             the clocks of both hosts.",
        )
}

pub(super) fn unknown_zone(zone: &Name) -> Problem {
    let title = format!(
        "Signed updates of the zone {} are rejected.",
        relative(zone)
    );
    problem(format!("zone {zone}"), title)
        .with_detail("It is not a dynamic zone. The log names the client.")
        .with_remedy(
            "Correct the zone in the client's settings. If no other server has that zone, you can \
             add dynupdate for it.",
        )
}

/// Returns the problem of signed updates on a listener without `dynupdate`.
pub(crate) fn not_implemented(zone: &Name) -> Problem {
    unknown_zone(zone)
        .with_detail("This server has no dynupdate directive, and does not pass updates on.")
        .with_remedy(format!(
            "Send the updates to the zone's primary. Only if the zone has none, add dynupdate \
             for it, which hides the names that other servers have there{CorefileAdvice}."
        ))
        .with_lifetime(LIFETIME)
}

pub(super) fn unsigned(client: IpAddr) -> Problem {
    let title = format!("The updates from {client} are refused.");
    problem(client.to_string(), title)
        .with_detail("They are not signed with TSIG.")
        .with_remedy("Give the client a key that an allow line of dynupdate names.")
}

fn problem(subject: String, title: String) -> Problem {
    Problem::new(UPDATES_REJECTED, subject, title).with_plugin("dynupdate")
}

fn relative(name: &Name) -> String {
    name.to_string().trim_end_matches('.').to_owned()
}
