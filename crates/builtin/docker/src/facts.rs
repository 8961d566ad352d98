//! What an engine knows about a container or a service, in terms that hold for all engines.

pub(crate) mod details;
pub(crate) mod event;
pub(crate) mod exit;
pub(crate) mod image;
mod labels;
pub(crate) mod network;
pub(crate) mod ports;
pub(crate) mod proxy;
pub(crate) mod variables;

use std::collections::BTreeSet;
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use portolan_table::{LocalSource, RecordSource};
use serde::{Deserialize, Serialize};

pub(crate) use self::labels::Labels;
use crate::facts::details::ContainerDetails;
use crate::facts::exit::{ProcessExit, RecentRestarts};
use crate::facts::image::ContainerImage;
use crate::facts::network::ContainerNetworks;
use crate::facts::ports::{Exposure, PortMapping};
use crate::facts::proxy::ContainerProgram;
use crate::naming::pattern::{is_one_off, is_task};
use crate::words::{CONTAINER, SERVICE};

/// The ID of a container or Swarm service.
pub(crate) type ContainerId = Arc<str>;

/// The kind of Docker object whose labels provide names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WorkloadKind {
    /// A container.
    #[default]
    Container,
    /// A Swarm service.
    Service,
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

/// The state of a container's process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ProcessState {
    /// The container has never been started, or all tasks of the service have yet to start.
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
    #[default]
    Removed,
}

/// The health status of a container.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum HealthStatus {
    /// The engine has not reported a status.
    #[default]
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

/// The state of a container or a Swarm service.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ContainerFacts {
    pub(crate) id: ContainerId,
    /// The container's name, without the leading slash.
    pub(crate) name: Arc<str>,
    /// The labels, or `None` if only events without them have arrived.
    pub(crate) labels: Option<Arc<Labels>>,
    /// The image reference as the user wrote it.
    pub(crate) image: String,
    pub(crate) image_id: ContainerImage,
    /// The time of its creation in Unix seconds, if a list has shown it.
    pub(crate) created: Option<i64>,
    /// The details from an inspection.
    pub(crate) details: Option<Arc<ContainerDetails>>,
    /// The networks of a running container, if they are known and current.
    pub(crate) networks: Option<ContainerNetworks>,
    /// The ID or the name of the container whose networks it shares.
    pub(crate) network_host: Option<String>,
    /// The published ports of a running container.
    pub(crate) ports: Vec<PortMapping>,
    /// The TCP ports of the host that it takes when it runs, if they are known.
    pub(crate) bindings: Option<Vec<SocketAddr>>,
    pub(crate) exposure: Exposure,
    /// The program and the mounts. The mirror keeps them only for the containers that concern proxies.
    pub(crate) proxy: Option<Arc<ContainerProgram>>,
    pub(crate) is_paused: bool,
    /// The state of the process. A service runs while one of its tasks does.
    pub(crate) process: ProcessState,
    pub(crate) exit: ProcessExit,
    pub(crate) restarts: RecentRestarts,
    pub(crate) health: HealthStatus,
    /// The end of the latest health check that an inspection shows, in Unix nanoseconds on the
    /// engine's clock.
    pub(crate) checked_at: Option<i64>,
    pub(crate) is_inspection_failing: bool,
    pub(crate) service: Option<Box<ServiceFacts>>,
}

/// The facts that only a Swarm service has.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ServiceFacts {
    /// Whether the service is reachable only on the nodes of its tasks, because it publishes a port
    /// with `mode=host` or uses the host network.
    pub(crate) is_bound_to_nodes: bool,
    /// For each running task, the address of its node and its networks other than ingress.
    pub(crate) tasks: Vec<(Option<IpAddr>, ContainerNetworks)>,
}

/// The result of inspecting a container.
#[derive(Clone, Debug)]
#[expect(
    clippy::large_enum_variant,
    reason = "nearly every inspection finds its container"
)]
pub(crate) enum ContainerInspectResult {
    Found(ContainerFacts),
    /// There is no such container.
    Gone,
    /// The engine, or a proxy in front of it, returned 403.
    Refused,
    /// The request failed for another reason.
    Failed,
}

/// The number of ID digits that engines accept for the whole, and use as a container's default host name.
pub(crate) const SHORT_ID_LEN: usize = 12;

impl WorkloadKind {
    /// Returns the record source that identifies a container or service of this kind on the cluster
    /// member `member`.
    pub fn source(self, member: Arc<str>, id: Arc<str>, name: Arc<str>) -> RecordSource {
        RecordSource::Local(self.local_source(member, id, name))
    }

    pub(crate) fn local_source(
        self,
        member: Arc<str>,
        id: Arc<str>,
        name: Arc<str>,
    ) -> LocalSource {
        let kind = match self {
            Self::Container => &CONTAINER,
            Self::Service => &SERVICE,
        };
        LocalSource::new(kind, member, name).with_id(id)
    }

    /// Returns the kind of a source that is a container or a service.
    pub(crate) fn of(source: &LocalSource) -> Self {
        if *source.kind == SERVICE {
            Self::Service
        } else {
            Self::Container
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

impl ContainerFacts {
    pub(crate) fn removed(id: &ContainerId) -> Self {
        Self {
            id: Arc::clone(id),
            ..Self::default()
        }
    }

    pub(crate) fn kind(&self) -> WorkloadKind {
        match self.service {
            Some(_) => WorkloadKind::Service,
            None => WorkloadKind::Container,
        }
    }

    /// Returns the inputs for computing the container's names, if its labels are known.
    pub(crate) fn naming_inputs(&self) -> Option<ContainerNamingInputs<'_>> {
        Some(ContainerNamingInputs {
            labels: self.labels.as_ref()?,
            name: &self.name,
            image: &self.image,
            details: self.details.as_ref(),
        })
    }

    pub(crate) fn is_running(&self) -> bool {
        self.process == ProcessState::Running
    }

    /// Returns whether the container is running or restarting.
    pub(crate) fn is_alive(&self) -> bool {
        self.is_running() || self.process == ProcessState::Restarting
    }

    /// Returns whether this is a container that has run, and is not known to be restarting.
    pub(crate) fn has_exited(&self) -> bool {
        self.service.is_none()
            && matches!(self.process, ProcessState::Ended | ProcessState::Stopped)
    }

    /// Returns the exit code of a container that has failed and is not restarted, unless it is a job.
    pub(crate) fn crash_code(&self) -> Option<u8> {
        match self.exit {
            ProcessExit::Failed(code) if self.has_exited() && !self.is_job() => Some(code),
            _ => None,
        }
    }

    /// Returns whether Compose or Swarm has created the container to run only once.
    pub(crate) fn is_job(&self) -> bool {
        self.labels
            .as_ref()
            .is_some_and(|labels| is_one_off(labels) || is_task(labels))
    }

    /// Returns whether something is unknown that both a list and an inspection show.
    pub(crate) fn lacks_listed_facts(&self) -> bool {
        let lacks_labels = self.process != ProcessState::Removed && self.labels.is_none();
        let lacks_networks =
            self.is_running() && self.networks.is_none() && self.network_host.is_none();
        lacks_labels || lacks_networks
    }

    /// Returns the addresses that belong to this container alone.
    pub(crate) fn addresses(&self) -> Vec<IpAddr> {
        match &self.networks {
            Some(networks) if self.network_host.is_none() => networks.all_addresses(),
            _ => Vec::new(),
        }
    }

    /// Iterates over the TCP ports of the host that it takes when it runs, as far as they are known.
    pub(crate) fn taken_ports(&self) -> impl Iterator<Item = SocketAddr> {
        ports::tcp_bindings(&self.ports)
            .into_iter()
            .chain(self.bindings.iter().flatten().copied())
    }

    /// Marks the container as running, and discards its previous health status.
    pub(crate) fn start(&mut self) {
        self.process = ProcessState::Running;
        self.exit = ProcessExit::Unremarkable;
        if self.health != HealthStatus::Unchecked {
            self.health = HealthStatus::Unknown;
        }
    }

    /// Takes over what a list or an inspection has `seen`. Unless that `is_current`, it takes only what
    /// never changes.
    pub(crate) fn merge(&mut self, seen: Self, is_current: bool) {
        self.labels = seen.labels;
        self.network_host = seen.network_host;
        self.created = seen.created.or(self.created);
        self.bindings = seen.bindings.or_else(|| self.bindings.take());
        // A list has only the ID of an image whose tag has moved to another one.
        if self.image.is_empty() || self.image.starts_with("sha256:") {
            self.image = seen.image;
        }
        if seen.image_id != ContainerImage::Unreported {
            self.image_id = seen.image_id;
        }
        if seen.exposure != Exposure::Uninspected {
            self.exposure = seen.exposure;
        }
        if seen.proxy.is_some() && self.proxy.as_ref().is_none_or(|known| !known.is_inspected) {
            self.proxy = seen.proxy;
        }
        if seen.details.is_some() && (is_current || self.details.is_none()) {
            self.details = seen.details;
        }
        if !seen.name.is_empty() && (is_current || self.name.is_empty()) {
            self.name = seen.name;
        }
        if !is_current {
            return;
        }
        if seen.process == ProcessState::Running && !self.is_running() {
            self.start();
        }
        self.process = seen.process;
        // An inspection also has the exit code of a container that is about to restart.
        if self.has_exited() {
            self.exit = self.exit.merged(seen.exit);
        }
        self.is_paused = seen.is_paused;
        self.ports = seen.ports;
        self.networks = seen.networks.or_else(|| self.networks.take());
        // An engine shows no health check before the container has started.
        if seen.health != HealthStatus::Unknown && self.is_alive() {
            self.health = seen.health;
        }
    }
}

impl ContainerInspectResult {
    /// Returns whether the engine itself has answered, rather than a proxy.
    pub(crate) fn is_response(&self) -> bool {
        matches!(self, Self::Found(_) | Self::Gone)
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

/// Adds an ID to a set, or removes it.
pub(crate) fn set_membership(set: &mut BTreeSet<ContainerId>, id: &ContainerId, is_member: bool) {
    if is_member {
        set.insert(Arc::clone(id));
    } else {
        set.remove(id);
    }
}

/// Returns the short form of a container's ID.
pub(crate) fn short_id(id: &str) -> &str {
    id.get(..SHORT_ID_LEN).unwrap_or(id)
}

/// Strips the leading slash that engines put before a container's name.
pub(crate) fn strip_leading_slash(name: &str) -> String {
    name.trim_prefix('/').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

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
