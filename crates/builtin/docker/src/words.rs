//! The words for containers and services.

use portolan_table::{
    HoldReason, HoldWords, LocalSource, RequiredReach, SourceDetails, SourceGroupKind, SourceKind,
};

/// A container as a source of rows. Its group is the URL of its engine.
pub static CONTAINER: SourceKind = WORKLOAD;

/// A service of Docker Swarm as a source of rows.
pub static SERVICE: SourceKind = SourceKind {
    word: "service",
    label: "service",
    noun: "service",
    phrase: |service| {
        let host = service.host_phrase();
        format!("service {} in the swarm of {host}", service.name())
    },
    ..WORKLOAD
};

/// The containers and services of one engine.
pub static ENGINE: SourceGroupKind = SourceGroupKind {
    word: "docker",
    counted_as: Some("host"),
    has_connection: true,
    heading: |_| "Containers".to_owned(),
};

const WORKLOAD: SourceKind = SourceKind {
    word: SourceKind::CONTAINER_WORD,
    label: "container",
    noun: "container",
    edit_hint: "Edit its labels",
    is_workload: true,
    is_service: true,
    is_external: false,
    reach: RequiredReach::Block,
    group: &ENGINE,
    title: |source| format!("{} {} ({:.12})", source.kind.label, source.name, source.id),
    details,
    phrase: |container| {
        let host = container.host_phrase();
        format!("container {} on {host}", container.name())
    },
    hold: hold_words,
};

fn hold_words(reason: HoldReason, host: &str) -> HoldWords {
    match reason {
        HoldReason::Stopped => HoldWords {
            cause: "The container has stopped or is unhealthy. Its names are held for the linger \
                    time."
                .to_owned(),
            remedy: format!("If it should be running, check docker ps -a on {host}."),
        },
        HoldReason::Replacement => HoldWords {
            cause: "A replacement has been created, but has not started yet. The names are held \
                    for a few minutes."
                .to_owned(),
            remedy: format!(
                "If it should be running, check docker ps -a on {host}, or docker service ps for \
                 a service."
            ),
        },
        HoldReason::SourceAway => HoldWords {
            cause: format!(
                "Docker on {host} is not responding. Its last known names are held until it lists \
                 its containers."
            ),
            remedy: format!("Check that Docker is running on {host}."),
        },
        HoldReason::MemberDown => HoldWords {
            cause: format!(
                "Portolan on {host} cannot be reached, or has not listed its containers since it \
                 restarted."
            ),
            remedy: format!(
                "Check that Portolan is running on {host}, and that it reaches Docker."
            ),
        },
        HoldReason::Removed => HoldWords::usual(reason, host),
    }
}

fn details(source: &LocalSource) -> SourceDetails {
    // A remote engine is identified by its address.
    let host = source
        .group
        .split_once("://")
        .filter(|(scheme, _)| *scheme != "unix")
        .map(|(_, address)| address.to_owned());
    SourceDetails {
        name: Some(source.name.to_string()),
        id: Some(format!("{:.12}", source.id)),
        host,
        ..SourceDetails::default()
    }
}
