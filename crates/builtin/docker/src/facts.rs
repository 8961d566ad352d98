//! The engine-independent model of containers and their events.

pub(crate) mod details;
pub(crate) mod network;
pub(crate) mod ports;
pub(crate) mod variables;

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use portolan_table::RecordSource;
use serde::{Deserialize, Serialize};

use crate::facts::details::ContainerDetails;
use crate::facts::network::ContainerNetworks;
use crate::facts::ports::PortMapping;

/// The ID of a container or Swarm service.
pub(crate) type ContainerId = Arc<str>;

/// Labels of a container.
pub(crate) type Labels = HashMap<String, String>;

/// The kind of Docker object whose labels provide names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WorkloadKind {
    /// A container.
    Container,
    /// A Swarm service.
    Service,
}

/// An engine event about a container.
#[derive(Clone, Debug)]
pub(crate) struct ContainerEvent {
    pub(crate) id: Arc<str>,
    pub(crate) action: ContainerEventAction,
    /// The container's name after the event.
    pub(crate) name: Option<String>,
    /// The container's labels. Some engines omit them.
    pub(crate) labels: Labels,
    /// The time in Unix nanoseconds on the engine's clock, or zero if unknown.
    pub(crate) time: i64,
}

/// The properties of a container from which its names are computed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ContainerNamingInputs<'a> {
    pub(crate) labels: &'a Labels,
    pub(crate) name: &'a str,
    /// The image reference as the user wrote it.
    pub(crate) image: &'a str,
    /// The inspection details, if the container was inspected.
    pub(crate) details: Option<&'a Arc<ContainerDetails>>,
}

/// The type of a container event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ContainerEventAction {
    /// The container was created, and has not been started yet.
    Create,
    /// The container started.
    Start,
    /// The container was restarted. A `Start` event precedes this one.
    Restart,
    /// The container's process exited.
    Die,
    /// The container was stopped. A `Die` event precedes this one.
    Stop,
    /// The container was removed.
    Destroy,
    Pause,
    Unpause,
    Rename,
    /// The result of the container's health check changed.
    Health(HealthStatus),
    /// Podman is running the health check. The status may be the one from before the check.
    PodmanHealth(HealthStatus),
    /// The container was sent a signal, which may or may not end it.
    Kill,
    /// The container joined or left a network.
    Network,
    /// Podman's form of [`ContainerEventAction::Network`].
    PodmanNetwork,
    /// A macvlan or ipvlan network was created. The ID is that of the network.
    LanNetwork,
    /// A Swarm service or node changed. The event is not about a container.
    Swarm,
    /// An event that does not affect names.
    Other,
}

/// The state of a container's process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProcessState {
    /// The container has never been started.
    Created,
    /// The container is running or paused.
    Running,
    /// The process exited, and it is not yet known whether the engine will restart it.
    Ended,
    /// The process exited, and the engine is about to restart it.
    Restarting,
    /// The container exists but is not running.
    Stopped,
    /// The container does not exist any more.
    Removed,
}

/// The health status of a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HealthStatus {
    /// The engine has not reported a status.
    Unknown,
    /// The container has no health check.
    Unchecked,
    /// The first checks are under way.
    Starting,
    /// The last check passed.
    Healthy,
    /// The most recent health checks failed.
    Unhealthy,
}

/// The state of a container as reported by a list or an inspection.
#[derive(Clone, Debug)]
pub(crate) struct ObservedContainer {
    pub(crate) id: Arc<str>,
    /// The container's name, without the leading slash.
    pub(crate) name: String,
    pub(crate) labels: Labels,
    /// The image reference as the user wrote it.
    pub(crate) image: String,
    /// The inspection details, or `None` for a list entry.
    pub(crate) details: Option<Arc<ContainerDetails>>,
    /// The container's networks, or `None` if a list shows that it shares those of another
    /// container.
    pub(crate) networks: Option<ContainerNetworks>,
    /// The published ports that a list shows for a running container.
    pub(crate) ports: Vec<PortMapping>,
    /// Whether a list shows it as paused.
    pub(crate) is_paused: bool,
    pub(crate) process: ProcessState,
    /// The health status, which may be `Unknown` in a list.
    pub(crate) health: HealthStatus,
    /// The end of the latest health check, in Unix nanoseconds on the engine's clock.
    pub(crate) checked_at: Option<i64>,
}

/// The result of inspecting a container.
#[derive(Clone, Debug)]
#[expect(
    clippy::large_enum_variant,
    reason = "nearly every inspection finds its container"
)]
pub(crate) enum ContainerInspectResult {
    Found(ObservedContainer),
    /// There is no such container.
    Gone,
    /// The engine, or a proxy in front of it, returned 403.
    Refused,
    /// The request failed for another reason.
    Failed,
}

impl WorkloadKind {
    /// Returns the record source that identifies a container or service of this kind on the cluster
    /// member `member`.
    pub fn source(self, member: Arc<str>, id: Arc<str>, name: Arc<str>) -> RecordSource {
        match self {
            Self::Container => RecordSource::Container { member, id, name },
            Self::Service => RecordSource::Service { member, id, name },
        }
    }
}

impl fmt::Display for WorkloadKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Container => "container",
            Self::Service => "service",
        })
    }
}

impl ContainerEventAction {
    /// Parses a Docker or Podman action. Podman reports a health check's result separately, passed
    /// here as `health`.
    pub(crate) fn parse(text: &str, health: Option<&str>) -> Self {
        if let Some(rest) = text.strip_prefix("health_status") {
            return match rest.strip_prefix(':') {
                Some(status) => Self::Health(HealthStatus::parse(status.trim())),
                None => Self::PodmanHealth(HealthStatus::parse(health.unwrap_or_default().trim())),
            };
        }
        match text {
            "create" => Self::Create,
            "start" => Self::Start,
            "restart" => Self::Restart,
            "die" | "died" => Self::Die,
            "stop" => Self::Stop,
            "destroy" | "remove" => Self::Destroy,
            "pause" => Self::Pause,
            "unpause" => Self::Unpause,
            "rename" => Self::Rename,
            "kill" => Self::Kill,
            _ => Self::Other,
        }
    }

    /// Returns the action's name, from a small fixed set.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Start => "start",
            Self::Restart => "restart",
            Self::Die => "die",
            Self::Stop => "stop",
            Self::Destroy => "destroy",
            Self::Pause => "pause",
            Self::Unpause => "unpause",
            Self::Rename => "rename",
            Self::Health(_) | Self::PodmanHealth(_) => "health_status",
            Self::Kill => "kill",
            Self::Network | Self::PodmanNetwork | Self::LanNetwork => "network",
            Self::Swarm => "swarm",
            Self::Create | Self::Other => "other",
        }
    }
}

impl ContainerEvent {
    /// Returns the properties from which the container's DNS names are computed, or `None` if the
    /// engine omitted the labels and sent only event attributes.
    pub(crate) fn facts(&self) -> Option<ContainerNamingInputs<'_>> {
        let is_label = |key: &String| !EVENT_ATTRIBUTES.contains(&key.as_str());
        self.labels.keys().any(is_label).then(|| self.known_facts())
    }

    /// Returns the container's name and image, and its labels if the engine has sent them.
    pub(crate) fn known_facts(&self) -> ContainerNamingInputs<'_> {
        ContainerNamingInputs {
            labels: &self.labels,
            name: self.name.as_deref().unwrap_or_default(),
            image: self.labels.get("image").map_or("", String::as_str),
            details: None,
        }
    }
}

impl ObservedContainer {
    /// Returns the inputs for computing the container's names.
    pub(crate) fn facts(&self) -> ContainerNamingInputs<'_> {
        ContainerNamingInputs {
            labels: &self.labels,
            name: &self.name,
            image: &self.image,
            details: self.details.as_ref(),
        }
    }

    /// Returns whether the container is running or restarting.
    pub(crate) fn is_alive(&self) -> bool {
        matches!(
            self.process,
            ProcessState::Running | ProcessState::Restarting
        )
    }
}

impl ProcessState {
    /// Parses a container state. Returns `None` if it is empty.
    pub(crate) fn parse(state: &str) -> Option<Self> {
        match state {
            "running" | "paused" | "stopping" => Some(Self::Running),
            "created" => Some(Self::Created),
            "restarting" => Some(Self::Restarting),
            "" => None,
            _ => Some(Self::Stopped),
        }
    }
}

impl HealthStatus {
    pub(crate) fn parse(status: &str) -> Self {
        match status {
            "healthy" => Self::Healthy,
            "unhealthy" => Self::Unhealthy,
            "starting" => Self::Starting,
            "none" => Self::Unchecked,
            _ => Self::Unknown,
        }
    }

    /// Parses the status text of a list entry, such as `Up 3 minutes (healthy)`.
    pub(crate) fn from_status_text(text: &str) -> Self {
        if text.contains("(healthy)") {
            Self::Healthy
        } else if text.contains("(unhealthy)") {
            Self::Unhealthy
        } else if text.contains("(health: starting)") {
            Self::Starting
        } else {
            Self::Unknown
        }
    }
}

/// The attributes that Docker and Podman mix with a container's labels in events.
const EVENT_ATTRIBUTES: [&str; 9] = [
    "name",
    "image",
    "oldName",
    "exitCode",
    "execDuration",
    "signal",
    "containerExitCode",
    "podId",
    "health_status",
];

/// Strips the leading slash that engines put before a container's name.
pub(crate) fn strip_leading_slash(name: &str) -> String {
    name.strip_prefix('/').unwrap_or(name).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn actions_of_docker_and_podman_are_read() {
        for (text, expected) in [
            ("start", ContainerEventAction::Start),
            ("die", ContainerEventAction::Die),
            ("died", ContainerEventAction::Die),
            ("remove", ContainerEventAction::Destroy),
            (
                "health_status: healthy",
                ContainerEventAction::Health(HealthStatus::Healthy),
            ),
            (
                "health_status: starting",
                ContainerEventAction::Health(HealthStatus::Starting),
            ),
            (
                "health_status",
                ContainerEventAction::PodmanHealth(HealthStatus::Unhealthy),
            ),
            (
                "health_status: odd",
                ContainerEventAction::Health(HealthStatus::Unknown),
            ),
            ("exec_create: sh", ContainerEventAction::Other),
            ("", ContainerEventAction::Other),
        ] {
            assert_eq!(
                ContainerEventAction::parse(text, Some("unhealthy")),
                expected,
                "{text}"
            );
        }
    }

    #[test]
    fn health_is_read_from_the_text_of_a_list() {
        for (text, expected) in [
            ("Up 3 minutes (healthy)", HealthStatus::Healthy),
            ("Up 1 second (health: starting)", HealthStatus::Starting),
            ("Up 3 minutes (unhealthy)", HealthStatus::Unhealthy),
            ("Up 2 hours (Paused)", HealthStatus::Unknown),
        ] {
            assert_eq!(HealthStatus::from_status_text(text), expected, "{text}");
        }
    }
}
