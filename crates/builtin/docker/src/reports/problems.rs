//! The problems of engines and their containers.

mod cause;

use std::net::IpAddr;

use portolan_health::HealthProbe;
use portolan_host_network::problems::NO_HOST_ADDRESS;
use portolan_namespace::SensitiveNameKind;
use portolan_problems::{Problem, ProblemKind};
use portolan_proto::Name;

pub(crate) use self::cause::{EngineOutageCause, PODMAN_SOCKET};
use crate::engine::endpoint::EngineEndpoint;
use crate::engine::error::EngineError;
use crate::engine::host::EngineHostError;
use crate::escape::escape_for_log;
use crate::facts::WorkloadKind;
use crate::facts::image::ImageUnavailable;
use crate::inventory::faults::ContainerProblem;
use crate::naming::LabelDiagnostics;
use crate::naming::flagged::{FlaggedContainerName, NameScreeningVerdict};
use crate::naming::labels::MisspelledTargetLabel;
use crate::source::probe_policy::HealthProbeRefusal;
use crate::verdict::location::ContainerAddressProblem;

/// The name of the directive under which Docker problems are reported.
pub(crate) const PLUGIN: &str = "docker-cluster";

/// The problem of an unreachable engine.
pub const DOCKER_AWAY: ProblemKind = ProblemKind::critical("docker_away");
pub(crate) const INSPECTION_FAILS: ProblemKind = ProblemKind::warning("inspection_fails");
pub(crate) const NETWORKS_REFUSED: ProblemKind = ProblemKind::info("networks_refused");
pub(crate) const IMAGE_UNKNOWN: ProblemKind = ProblemKind::info("image_unknown");
pub(crate) const SWARM_FAILS: ProblemKind = ProblemKind::warning("swarm_fails");
pub(crate) const TARGET_DOWN: ProblemKind = ProblemKind::warning("target_down");
const TOO_MANY_CONTAINERS: ProblemKind = ProblemKind::warning("too_many_containers");
const BAD_LABELS: ProblemKind = ProblemKind::notice("bad_labels");
const NAME_NOT_ALLOWED: ProblemKind = ProblemKind::notice("name_not_allowed");
pub(crate) const EVENTS_MISSING: ProblemKind = ProblemKind::warning("docker_events_missing");
const SENSITIVE_NAME: ProblemKind = ProblemKind::info("sensitive_name");
pub(crate) const NO_CONTAINER_ADDRESS: ProblemKind = ProblemKind::notice("no_container_address");
pub(crate) const CHECK_SKIPPED: ProblemKind = ProblemKind::notice("check_skipped");
const AMBIGUOUS_NAME: ProblemKind = ProblemKind::notice("ambiguous_name");
// A network may be empty for a while, and other containers may be meant to point to the host.
const UNUSED_NETWORK: ProblemKind = ProblemKind::info("unused_network");

pub(crate) fn docker_away(
    endpoint: &EngineEndpoint,
    error: &EngineError,
    cause: EngineOutageCause,
    was_synced: bool,
) -> Problem {
    let effect = if was_synced {
        "The last known records are served, and changes are not seen."
    } else {
        "The containers of this engine are unknown, and may have no DNS names."
    };
    let remedy = match cause {
        EngineOutageCause::NoSocket if was_synced => {
            "Start the engine. Its socket was at this path before.".to_owned()
        }
        _ => cause.remedy(),
    };
    let title = format!("Cannot get the containers from Docker at {endpoint}.");
    new(DOCKER_AWAY, endpoint.to_string(), title)
        .with_detail(format!("{effect} {}", last_error(error)))
        .with_remedy(remedy)
}

pub(crate) fn inspections_refused(endpoint: &EngineEndpoint) -> Problem {
    let title = format!("Docker at {endpoint} refuses to inspect containers.");
    new(INSPECTION_FAILS, endpoint.to_string(), title)
        .with_detail(
            "The response is HTTP 403. Names that depend on a container's variables, host name, \
             aliases or health are not served.",
        )
        .with_remedy("Configure the socket proxy to allow GET requests for /containers/ID/json.")
}

/// Describes a list of stopped containers that has failed. `lacks_names` is set if they have names.
pub(crate) fn stopped_list_fails(
    endpoint: &EngineEndpoint,
    error: &EngineError,
    lacks_names: bool,
) -> Problem {
    let effect = if lacks_names {
        "Running containers have their names, and stopped ones keep those that they had. \
             Publishers update and delete nothing without the list."
    } else {
        "Running containers have their names."
    };
    let remedy = if error.is_from_engine() {
        "If the error names a container, remove it with `podman rm` or `docker rm`."
    } else {
        "Check that `docker ps -a` responds, and remove the containers that are not needed."
    };
    let subject = format!("stopped containers at {endpoint}");
    let title = format!("The stopped containers at {endpoint} cannot be listed.");
    new(INSPECTION_FAILS, subject, title)
        .with_detail(format!("{effect} {}", last_error(error)))
        .with_remedy(remedy)
}

pub(crate) fn networks_refused(endpoint: &EngineEndpoint) -> Problem {
    let title = format!("Docker at {endpoint} refuses to list its networks.");
    new(NETWORKS_REFUSED, endpoint.to_string(), title)
        .with_detail(
            "If a container is in a macvlan or ipvlan network, its names from patterns may \
             point to this host.",
        )
        .with_remedy("Configure the socket proxy to allow GET requests for /networks.")
}

/// Describes that labels count unchecked, for example those of `container`.
pub(crate) fn image_unknown(
    endpoint: &EngineEndpoint,
    container: &str,
    cause: ImageUnavailable,
) -> Problem {
    let (fault, remedy) = match cause {
        ImageUnavailable::Refused => (
            "refuses to inspect images",
            "Configure the socket proxy to allow GET requests for /images/ID/json, for example \
             with IMAGES=1.",
        ),
        ImageUnavailable::Gone => (
            "does not find the image of a container",
            "Pull the image, and recreate the container. If a socket proxy is in between, let it \
             pass /images/ID/json.",
        ),
    };
    let title = format!("Docker at {endpoint} {fault}.");
    new(IMAGE_UNKNOWN, endpoint.to_string(), title)
        .with_detail(format!(
            "This affects container {}, and maybe others. All their labels and variables are used, \
             so one that is built into an image can take any name.",
            escape_for_log(container)
        ))
        .with_remedy(remedy)
}

pub(crate) fn events_missing(endpoint: &EngineEndpoint) -> Problem {
    let title = format!("The engine at {endpoint} does not send events.");
    new(EVENTS_MISSING, endpoint.to_string(), title)
        .with_detail("Names follow their containers only after up to a minute.")
        .with_remedy(
            "If a proxy is in between, turn off its buffering of responses. Otherwise restart the \
             engine.",
        )
}

pub(crate) fn unknown_host(endpoint: &EngineEndpoint, error: &EngineHostError) -> Problem {
    let title = format!("The address of the host of the engine at {endpoint} is unknown.");
    new(NO_HOST_ADDRESS, endpoint.to_string(), title)
        .with_detail(format!(
            "Its container names without portolan.target have no address: {error}."
        ))
        .with_remedy("Set host_ip to the address at which clients reach the containers.")
}

pub(crate) fn swarm_fails(endpoint: &EngineEndpoint, error: &EngineError) -> Problem {
    let remedy = if error.is_blocked() {
        "Remove 'swarm', or let the proxy pass /services, /tasks and /nodes."
    } else {
        "Run `docker node ls` on that host, and check that most managers are reachable."
    };
    let title = format!("Cannot list the Swarm services at {endpoint}.");
    new(SWARM_FAILS, endpoint.to_string(), title)
        .with_detail(format!(
            "Changes to services are not seen. Publishers update and delete nothing until the \
             services have been listed once. {}",
            last_error(error)
        ))
        .with_remedy(remedy)
}

/// Describes a failing check. `owner` is a container or service, as in `container web`.
pub(crate) fn target_down(owner: &str, address: IpAddr, probe: &HealthProbe) -> Problem {
    let check = probe.check();
    let cause = probe
        .cause()
        .map(|cause| format!(": {cause}"))
        .unwrap_or_default();
    let title = format!("The health check of {owner} fails at {address}.");
    new(TARGET_DOWN, format!("{owner} at {address}"), title)
        .with_detail(format!(
            "The check {check} failed{cause}. The address is left out of answers if the name has \
             another one that is up."
        ))
        .with_remedy("Fix the service at that address, or correct the label portolan.check.")
}

pub(crate) fn check_skipped(owner: &str, address: IpAddr, refusal: HealthProbeRefusal) -> Problem {
    let remedy = match refusal {
        HealthProbeRefusal::Forbidden => {
            "Change the label portolan.target, or remove portolan.check."
        }
        HealthProbeRefusal::OtherHost => {
            "Add 'label_checks any' to docker-cluster, or remove portolan.check."
        }
        HealthProbeRefusal::TooMany => {
            "Remove portolan.check from other containers, and restart this one."
        }
    };
    let title = format!("The health check of {owner} does not run.");
    new(CHECK_SKIPPED, owner.to_owned(), title)
        .with_detail(format!(
            "{address} is served, but is not checked: {refusal}."
        ))
        .with_remedy(remedy)
}

pub(crate) fn public_address_pending(example: &str) -> Problem {
    let title = "Names of containers are waiting for the public address.".to_owned();
    new(NO_CONTAINER_ADDRESS, "wan".to_owned(), title)
        .with_detail(format!(
            "The names of {}, for example, have no address until the public address is found.",
            escape_for_log(example)
        ))
        .with_remedy("Run `portolan wan` to see the state of the search.")
}

/// Describes a fault that the inventory of an engine has found.
pub(crate) fn from_fault(fault: &ContainerProblem, endpoint: &str) -> Problem {
    match fault {
        ContainerProblem::Labels {
            kind, name, faults, ..
        } => bad_labels(*kind, name, faults),
        ContainerProblem::Name {
            kind,
            name,
            flagged,
            ..
        } => flagged_name(*kind, name, flagged),
        ContainerProblem::Address {
            name, zone, fault, ..
        } => scope_to_name(no_container_address(name, fault), zone.as_ref()),
        ContainerProblem::Inspection { name } => {
            let title = format!(
                "Docker fails to inspect container {}.",
                escape_for_log(name)
            );
            new(INSPECTION_FAILS, format!("container {name}"), title)
                .with_detail("Its names may be missing or out of date.")
                .with_remedy(
                    "Run `docker inspect` for the container, and check the logs of the engine \
                     and of any proxy in front of it.",
                )
        }
        ContainerProblem::ImageInspection { name } => image_inspection_fails(name),
        ContainerProblem::UnknownNetwork {
            wanted,
            name,
            networks,
        } => {
            let title = format!("No container is in the network {wanted}.");
            new(UNUSED_NETWORK, wanted.clone(), title)
                .with_detail(format!(
                    "Container {}, for example, is in {networks}, so its names point to this host.",
                    escape_for_log(name)
                ))
                .with_remedy(
                    "Compare the networks after 'target container' with `docker network ls`.",
                )
        }
        ContainerProblem::Clash {
            name,
            projects: [one, other],
            instead,
        } => {
            let plain = name.to_string().trim_end_matches('.').to_owned();
            let title = format!("Services of two projects are both called {plain}.");
            new(AMBIGUOUS_NAME, plain, title)
                .with_detail(format!(
                    "Clients reach either the service of project {} or that of project {}.",
                    escape_for_log(one),
                    escape_for_log(other)
                ))
                .with_remedy(format!("Write 'names {instead}' in docker-cluster."))
                .with_zone(name)
        }
        ContainerProblem::NoMemory {
            name,
            limit_mib,
            is_stopped,
        } => {
            let restart = if *is_stopped {
                " Then restart the server."
            } else {
                ""
            };
            let title =
                format!("There is not enough memory for all containers of Docker at {endpoint}.");
            new(TOO_MANY_CONTAINERS, format!("memory for {endpoint}"), title)
                .with_detail(format!("Some get no names, for example {}.", escape_for_log(name)))
                .with_remedy(format!(
                    "Raise the memory limit of {limit_mib} MiB, or remove the containers that are not needed.{restart}"
                ))
        }
        ContainerProblem::TooMany { kind, name } => {
            let title = format!("Docker at {endpoint} has more {kind}s than the server can track.");
            new(TOO_MANY_CONTAINERS, format!("{kind}s at {endpoint}"), title)
                .with_detail(format!(
                    "Some get no names, for example {}.",
                    escape_for_log(name)
                ))
                .with_remedy(format!(
                    "Remove the {kind}s that are not needed, or move some elsewhere."
                ))
        }
    }
}

fn image_inspection_fails(container: &str) -> Problem {
    let title = format!(
        "Docker fails to inspect the image of container {}.",
        escape_for_log(container)
    );
    new(INSPECTION_FAILS, format!("image of {container}"), title)
        .with_detail("The container keeps the names that it had, and gets no new ones.")
        .with_remedy(
            "Run `docker image inspect` for the image. If that fails too, pull the image again and \
             recreate the container.",
        )
}

fn bad_labels(kind: WorkloadKind, name: &str, faults: &LabelDiagnostics) -> Problem {
    let LabelDiagnostics {
        ignored,
        misspelt,
        zone,
        ..
    } = faults;
    let what = if ignored.count > 0 && ignored.are_all_variables() {
        "variables"
    } else {
        "labels"
    };
    let mut sentences = Vec::new();
    if ignored.count > 0 {
        let more = match ignored
            .count
            .saturating_sub(ignored.descriptions.len() as u64)
        {
            0 => String::new(),
            _ => format!(" ({} in all)", ignored.count),
        };
        sentences.push(format!(
            "Ignored{more}: {}.",
            ignored.descriptions.join("; ")
        ));
    }
    if let Some(MisspelledTargetLabel { word, meant }) = misspelt {
        sentences.push(format!(
            "portolan.target makes its names aliases of the name {word}, but {meant} was \
             probably meant."
        ));
    }
    let remedy = match kind {
        WorkloadKind::Container => {
            format!("Correct the {what}, and recreate the container.")
        }
        WorkloadKind::Service => "Correct the labels, and update the service.".to_owned(),
    };
    let title = format!(
        "The {kind} {} has {what} that cannot be used.",
        escape_for_log(name)
    );
    let problem = new(BAD_LABELS, format!("{kind} {name}"), title)
        .with_detail(sentences.join(" "))
        .with_remedy(remedy);
    scope_to_name(problem, zone.as_ref())
}

fn flagged_name(kind: WorkloadKind, owner: &str, flagged: &FlaggedContainerName) -> Problem {
    let name = flagged.text();
    let subject = format!("{kind} {owner}: {name}");
    let owner = format!("{kind} {}", escape_for_log(owner));
    let problem = if let Some((cause, remedy)) = flagged.verdict.refusal() {
        let title = format!("The {owner} is not allowed the name {name}.");
        new(NAME_NOT_ALLOWED, subject, title)
            .with_detail(format!("The name is rejected because {cause}."))
            .with_remedy(remedy)
    } else {
        let effect = match flagged.verdict {
            NameScreeningVerdict::Served(SensitiveNameKind::PublicWildcard) => {
                "Every name below this public suffix points to this host."
            }
            NameScreeningVerdict::Served(SensitiveNameKind::Wpad) => {
                "Clients that detect their proxy automatically take its settings from this name."
            }
            _ => "Clients that query this name expect their own loopback address.",
        };
        let title = format!("The {owner} has the sensitive name {name}.");
        new(SENSITIVE_NAME, subject, title)
            .with_detail(effect)
            .with_remedy(format!(
                "Remove the name, which may come from a label of the image. If it is intended, \
                 list {} and the zones of all other container names in label_allowed_zones in \
                 docker-cluster.",
                name.trim_start_matches("*.")
            ))
    };
    scope_to_name(problem, Some(&flagged.name))
}

fn no_container_address(name: &str, fault: &ContainerAddressProblem) -> Problem {
    let (cause, remedy) = match fault {
        ContainerAddressProblem::NotInNetwork(label) => (
            format!(
                "It is not in the network that its label names: {}",
                label.descriptions.join("; ")
            ),
            "Connect the container to that network, or correct the label portolan.target.",
        ),
        ContainerAddressProblem::Unknown => (
            "Docker reports no address for the container, as happens with DHCP in a macvlan \
             network"
                .to_owned(),
            "Write its address into the label portolan.target.",
        ),
        ContainerAddressProblem::UnknownShared => (
            "The container whose network it shares has no address".to_owned(),
            "Start that container and then recreate this one, or write the address into the label \
             portolan.target.",
        ),
    };
    let title = format!(
        "The names of container {} point to this host instead of the container.",
        escape_for_log(name)
    );
    new(NO_CONTAINER_ADDRESS, format!("container {name}"), title)
        .with_detail(format!("{cause}."))
        .with_remedy(remedy)
}

/// Marks a problem as affecting only `name`, or the names that it covers if it is a wildcard.
pub(crate) fn scope_to_name(problem: Problem, name: Option<&Name>) -> Problem {
    match name {
        Some(name) => problem.with_zone(&name.to_string().trim_start_matches("*.")),
        None => problem,
    }
}

fn new(kind: ProblemKind, subject: String, title: String) -> Problem {
    Problem::new(kind, subject, title).with_plugin(PLUGIN)
}

/// Formats an engine error on one line, because a proxy may refuse a request with a whole page of
/// HTML.
fn last_error(error: &EngineError) -> String {
    let text = error.to_string().replace(char::is_control, " ");
    format!("The last error was: {}.", text.trim_end_matches([' ', '.']))
}
