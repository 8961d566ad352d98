//! The words for machines, and for the problems of their source.

use portolan_problems::{Problem, ProblemKind};
use portolan_source::MemoryRefusal;
use portolan_table::{SourceGroupKind, SourceKind};

/// A machine as a source of rows. Its group is the URL of the API.
pub(crate) static MACHINE: SourceKind = SourceKind {
    word: "machine",
    label: "machine",
    noun: "machine",
    group: &SourceGroupKind {
        word: "machines",
        counted_as: Some("machine API"),
        has_connection: true,
        heading: |url| format!("Machines at {url}"),
    },
    phrase: |machine| {
        let node = machine.place.as_deref().unwrap_or_default();
        let phrase = format!("machine {} on {node}", machine.name());
        match &machine.host {
            Some(host) => format!("{phrase} (listed by {host})"),
            None => phrase,
        }
    },
    ..SourceKind::ITEM
};

const MACHINES_AWAY: ProblemKind = ProblemKind::warning("machines_away");
const TOO_MANY_MACHINES: ProblemKind = ProblemKind::warning("too_many_machines");

/// Describes an outage. `explain` finds the problem by its directive, and by the group as its subject.
pub(crate) fn outage(url: &str, error: &anyhow::Error) -> Problem {
    let title = format!("The machines at {url} cannot be listed.");
    Problem::new(MACHINES_AWAY, url, title)
        .with_detail(format!("Changes are not seen. Error: {error:#}."))
        .with_remedy(format!("Check that the API at {url} is running."))
        .with_plugin("machines")
}

/// Describes that some machines do not fit into the memory.
pub(crate) fn refusal(refusal: &MemoryRefusal) -> Problem {
    let title = "There is not enough memory for all machines.";
    let first = &refusal.source.name;
    let limit = refusal.error.limit_mib;
    Problem::new(TOO_MANY_MACHINES, "", title)
        .with_detail(format!("The first without a name is {first}."))
        .with_remedy(format!("Raise the memory limit of {limit} MiB."))
}
