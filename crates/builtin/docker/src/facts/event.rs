//! The events of an engine.

use std::sync::Arc;

use super::{ContainerFacts, HealthStatus, Labels};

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

/// The type of a container event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ContainerEventAction {
    /// The container was created, and has not been started yet.
    Create,
    /// The container started.
    Start,
    /// The container is restarted. Docker sends this after `Start`, and Podman before `Die`.
    Restart,
    /// The container's process exited.
    Die,
    /// The container was stopped. Docker sends this after `Die`. Podman may send it before, or not at all.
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

impl ContainerEvent {
    /// Adds what the event tells about its container to `facts`, where nothing better is known.
    pub(crate) fn fill_missing_facts(self, facts: &mut ContainerFacts) {
        if let Some(name) = self.name.filter(|name| !name.is_empty())
            && (facts.name.is_empty() || self.action == ContainerEventAction::Rename)
        {
            facts.name = name.into();
        }
        if facts.labels.is_none() {
            facts.image = self.labels.get("image").unwrap_or_default().to_owned();
            let labels: Labels = self
                .labels
                .iter()
                .filter(|(key, _)| !EVENT_ATTRIBUTES.contains(key))
                .collect();
            facts.labels = (!labels.is_empty()).then(|| Arc::new(labels.bounded()));
        }
    }
}

impl ContainerEventAction {
    /// Returns whether the container joined or left a network.
    pub(crate) fn is_network_change(self) -> bool {
        matches!(self, Self::Network | Self::PodmanNetwork)
    }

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
}
