//! What an engine tells about containers, in our own words.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use portolan_table::RecordSource;

use crate::details::ContainerDetails;
use crate::network::ContainerNetworks;

/// Id of a container.
pub(crate) type ContainerId = Arc<str>;

/// Labels of a container.
pub(crate) type Labels = HashMap<String, String>;

/// What has labels that give names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WorkloadKind {
    /// A container.
    Container,
    /// A service of Swarm.
    Service,
}

/// Something that happened to a container.
#[derive(Clone, Debug)]
pub(crate) struct ContainerEvent {
    /// Id of the container.
    pub(crate) id: Arc<str>,
    /// What happened.
    pub(crate) action: EventAction,
    /// Name of the container, from now on.
    pub(crate) name: Option<String>,
    /// Its labels, unless the engine leaves them out.
    pub(crate) labels: Labels,
    /// When it happened, in nanoseconds since 1970 on the engine's clock; zero
    /// if unknown.
    pub(crate) time: i64,
}

/// What names are made from.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NamingInputs<'a> {
    /// Labels of the container.
    pub(crate) labels: &'a Labels,
    /// Its name.
    pub(crate) name: &'a str,
    /// The image that it was made from, as it was asked for.
    pub(crate) image: &'a str,
    /// What an inspection told, if there was one.
    pub(crate) details: Option<&'a Arc<ContainerDetails>>,
}

/// What happens to containers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EventAction {
    /// It runs.
    Start,
    /// It has been restarted: a start has come before.
    Restart,
    /// Its process has ended.
    Die,
    /// It has been stopped: a death has come before.
    Stop,
    /// It has been removed.
    Destroy,
    /// It is frozen.
    Pause,
    /// It runs again.
    Unpause,
    /// It has another name.
    Rename,
    /// Its health check has another result.
    Health(HealthStatus),
    /// Podman runs its health check. The status may be the one from before the check.
    PodmanHealth(HealthStatus),
    /// A signal, which may or may not end it.
    Kill,
    /// It has entered a network, or left one.
    Network,
    /// The same as [`Action::Network`], from Podman.
    PodmanNetwork,
    /// A service or a node of the swarm has changed: the event is not about a container.
    Swarm,
    /// What has no bearing on names.
    Other,
}

/// Whether a container has a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProcessState {
    /// It has, paused or not.
    Running,
    /// It has none any more, and nobody has told whether the engine will start
    /// it again.
    Ended,
    /// It has none, and the engine is about to start it again.
    Restarting,
    /// It has none.
    Stopped,
    /// It has none, and the container is there no more.
    Removed,
}

/// Result of a health check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HealthStatus {
    /// Nobody has told.
    Unknown,
    /// The container has no health check.
    Unchecked,
    /// The first checks are under way.
    Starting,
    /// The last check passed.
    Healthy,
    /// The last checks failed.
    Unhealthy,
}

/// A container as a list or an inspection shows it.
#[derive(Clone, Debug)]
pub(crate) struct ObservedContainer {
    /// Its id.
    pub(crate) id: Arc<str>,
    /// Its name, without the slash that engines put before it.
    pub(crate) name: String,
    /// Its labels.
    pub(crate) labels: Labels,
    /// The image that it was made from, as it was asked for.
    pub(crate) image: String,
    /// What only an inspection tells.
    pub(crate) details: Option<Arc<ContainerDetails>>,
    /// Its networks, unless they are those of another container.
    pub(crate) networks: Option<ContainerNetworks>,
    /// Whether it has a process.
    pub(crate) process: ProcessState,
    /// Its health, as far as this view tells.
    pub(crate) health: HealthStatus,
    /// When its latest health check ended, in nanoseconds since 1970 on the engine's clock.
    pub(crate) checked_at: Option<i64>,
}

/// Outcome of an inspection.
#[derive(Clone, Debug)]
#[expect(
    clippy::large_enum_variant,
    reason = "nearly every inspection finds its container"
)]
pub(crate) enum InspectionResult {
    /// The container as it is.
    Found(ObservedContainer),
    /// There is no such container.
    Gone,
    /// The engine, or a proxy before it, does not tell.
    Refused,
    /// The engine did not say.
    Failed,
}

// === impl Kind ===

impl WorkloadKind {
    /// One of this kind as the owner of rows, seen by `member`.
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

// === impl Action ===

impl EventAction {
    /// Reads an action as Docker, or Podman, writes it. The latter has the
    /// result of a health check elsewhere in the event.
    pub(crate) fn parse(text: &str, health: Option<&str>) -> Self {
        if let Some(rest) = text.strip_prefix("health_status") {
            return match rest.strip_prefix(':') {
                Some(status) => Self::Health(HealthStatus::parse(status.trim())),
                None => Self::PodmanHealth(HealthStatus::parse(health.unwrap_or_default().trim())),
            };
        }
        match text {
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

    /// The action's word, one of few.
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
            Self::Network | Self::PodmanNetwork => "network",
            Self::Swarm => "swarm",
            Self::Other => "other",
        }
    }
}

// === impl Event ===

impl ContainerEvent {
    /// What names are made from, if the event tells: some engines leave the labels
    /// out, and what is left are words about the event.
    pub(crate) fn facts(&self) -> Option<NamingInputs<'_>> {
        let is_label = |key: &String| !EVENT_ATTRIBUTES.contains(&key.as_str());
        self.labels.keys().any(is_label).then(|| NamingInputs {
            labels: &self.labels,
            name: self.name.as_deref().unwrap_or_default(),
            image: self.labels.get("image").map_or("", String::as_str),
            details: None,
        })
    }
}

// === impl Observed ===

impl ObservedContainer {
    /// What names are made from.
    pub(crate) fn facts(&self) -> NamingInputs<'_> {
        NamingInputs {
            labels: &self.labels,
            name: &self.name,
            image: &self.image,
            details: self.details.as_ref(),
        }
    }

    /// Whether it has a process or is about to.
    pub(crate) fn is_alive(&self) -> bool {
        matches!(
            self.process,
            ProcessState::Running | ProcessState::Restarting
        )
    }
}

// === impl Process ===

impl ProcessState {
    /// Reads the state of a container, if there is a word for it.
    pub(crate) fn parse(state: &str) -> Option<Self> {
        match state {
            "running" | "paused" | "stopping" => Some(Self::Running),
            "restarting" => Some(Self::Restarting),
            "" => None,
            _ => Some(Self::Stopped),
        }
    }
}

// === impl Health ===

impl HealthStatus {
    /// Reads a health status.
    pub(crate) fn parse(status: &str) -> Self {
        match status {
            "healthy" => Self::Healthy,
            "unhealthy" => Self::Unhealthy,
            "starting" => Self::Starting,
            "none" => Self::Unchecked,
            _ => Self::Unknown,
        }
    }

    /// Reads the text of a list, such as `Up 3 minutes (healthy)`.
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

/// What events have among the labels of a container, in the words of Docker and
/// Podman.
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

/// A container's name without the slash that engines put before it.
pub(crate) fn strip_leading_slash(name: &str) -> String {
    name.strip_prefix('/').unwrap_or(name).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn actions_of_docker_and_podman_are_read() {
        for (text, expected) in [
            ("start", EventAction::Start),
            ("die", EventAction::Die),
            ("died", EventAction::Die),
            ("remove", EventAction::Destroy),
            (
                "health_status: healthy",
                EventAction::Health(HealthStatus::Healthy),
            ),
            (
                "health_status: starting",
                EventAction::Health(HealthStatus::Starting),
            ),
            (
                "health_status",
                EventAction::PodmanHealth(HealthStatus::Unhealthy),
            ),
            (
                "health_status: odd",
                EventAction::Health(HealthStatus::Unknown),
            ),
            ("exec_create: sh", EventAction::Other),
            ("", EventAction::Other),
        ] {
            assert_eq!(
                EventAction::parse(text, Some("unhealthy")),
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
