//! The configuration of a Docker source.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use portolan_health::HealthProber;
use portolan_proto::Name;
use portolan_table::DesiredState;
use portolan_table::LayerId;
use portolan_target::PublicAddresses;
use portolan_text::LabelSelector;
use tokio::sync::watch;

use crate::endpoint::EngineEndpoint;
use crate::failing_check::FailingCheck;
use crate::labels::LabelOptions;
use crate::pattern::DerivedNames;

/// The labels that carry host names by default.
pub const DEFAULT_LABELS: [&str; 2] = ["coredns.host.name", "joyride.host.name"];

/// The default TTL of records, in seconds.
pub const DEFAULT_TTL: u32 = 60;

/// The default time for which a stopped container keeps its records: longer than a restart or a
/// recreate takes.
pub const DEFAULT_LINGER: Duration = Duration::from_secs(5);

/// The default limit on names per container.
pub const DEFAULT_MAX_NAMES: usize = 100;

/// The default interval at which the container list is fetched to correct for missed events.
pub const DEFAULT_RECONCILE: Duration = Duration::from_mins(1);

/// Configuration of one Docker source: one engine, one layer.
#[derive(Clone, Debug)]
pub struct DockerConfig {
    /// Layer that the records belong to.
    pub layer: LayerId,
    /// Cluster member, or engine, that the records are attributed to.
    pub member: Arc<str>,
    /// The address of the engine's API.
    pub endpoint: EngineEndpoint,
    /// Container labels that carry names, most important first.
    pub labels: Vec<String>,
    /// Whether the Traefik router rules in container labels also provide names.
    pub traefik_labels: bool,
    /// The label prefixes of caddy-docker-proxy. The sites in those labels also provide names.
    pub caddy_labels: Vec<String>,
    /// Whether the environment variables of nginx-proxy also provide names.
    pub nginx_proxy: bool,
    /// The patterns from which names are derived, if any are configured.
    pub derived: Option<DerivedNames>,
    /// Restricts names from patterns and from other tools' labels to containers that match one of
    /// these selectors. Empty means all containers.
    pub only: Vec<LabelSelector>,
    /// The zones that names must be in. If there are none, only sensitive names are restricted.
    pub allowed_zones: Vec<Name>,
    /// Whether the labels of Swarm services are read as well.
    pub swarm: bool,
    /// The current addresses of this host. Names point to them unless a container sets its own
    /// target.
    pub host_ips: watch::Receiver<Vec<IpAddr>>,
    /// Whether `host_ips` holds the public addresses. If so, names exist before the addresses are
    /// known.
    pub host_is_public: bool,
    /// Whether `host_ips` holds the public addresses of both families, one of which may be unknown.
    pub host_is_wan: bool,
    /// If set, names point to the container's own address, looked up in these networks in order. An
    /// empty list selects the network of the container's default route.
    pub own_networks: Option<Vec<String>>,
    /// The number of engines with names that point to this host. Several engines may share the
    /// counter.
    pub host_users: watch::Sender<usize>,
    /// The TTL of records in seconds, unless a container overrides it.
    pub ttl: u32,
    /// The time for which a stopped container keeps its records.
    pub linger: Duration,
    /// Whether a stopped container keeps its records after `linger`, until it is removed. A running
    /// container with the same names takes precedence.
    pub keeps_stopped: bool,
    /// Whether a container with a health check must be healthy before it is served.
    pub healthy_only: bool,
    /// The public address, which may change.
    pub public: watch::Receiver<PublicAddresses>,
    /// The prober that runs the health checks requested by labels.
    pub prober: Option<HealthProber>,
    /// Whether health checks from labels may probe other hosts.
    pub checks_anywhere: bool,
    /// The channel that receives the list of failing health checks.
    pub failing: watch::Sender<Vec<FailingCheck>>,
    /// Whether addresses get PTR records.
    pub reverse: bool,
    /// The limit on names per container.
    pub max_names: usize,
    /// The interval at which the container list is fetched to correct for missed events.
    pub reconcile: Duration,
    /// The destination of the desired records for `publish`, or `None` if nothing is published.
    pub desired: Option<DesiredState>,
    /// Whether names become desired records even if no label requests publishing.
    pub desires_all_names: bool,
}

impl DockerConfig {
    /// Creates a configuration with default settings and fixed host addresses.
    pub fn new(
        layer: LayerId,
        member: Arc<str>,
        endpoint: EngineEndpoint,
        host_ips: Vec<IpAddr>,
    ) -> Self {
        Self {
            layer,
            member,
            endpoint,
            labels: DEFAULT_LABELS.map(str::to_owned).to_vec(),
            traefik_labels: false,
            caddy_labels: Vec::new(),
            nginx_proxy: false,
            derived: None,
            only: Vec::new(),
            allowed_zones: Vec::new(),
            swarm: false,
            host_ips: watch::channel(host_ips).1,
            host_is_public: false,
            host_is_wan: false,
            own_networks: None,
            host_users: watch::Sender::default(),
            ttl: DEFAULT_TTL,
            linger: DEFAULT_LINGER,
            keeps_stopped: false,
            healthy_only: false,
            public: watch::channel(PublicAddresses::default()).1,
            prober: None,
            checks_anywhere: false,
            failing: watch::Sender::default(),
            reverse: false,
            max_names: DEFAULT_MAX_NAMES,
            reconcile: DEFAULT_RECONCILE,
            desired: None,
            desires_all_names: false,
        }
    }

    /// Returns the configuration that applies to Swarm services. Patterns and environment variables
    /// are off, because they apply to a service's task containers instead.
    pub(crate) fn for_services(&self) -> Self {
        Self {
            derived: None,
            nginx_proxy: false,
            ..self.clone()
        }
    }

    /// Returns whether names depend on details that only an inspection provides.
    pub(crate) fn needs_details(&self) -> bool {
        self.nginx_proxy
            || self
                .derived
                .as_ref()
                .is_some_and(DerivedNames::needs_details)
    }

    /// Returns whether names are derived from a container's network aliases.
    pub(crate) fn has_aliases(&self) -> bool {
        self.derived.as_ref().is_some_and(DerivedNames::has_aliases)
    }

    /// Returns whether network connect and disconnect events must be followed.
    pub(crate) fn follows_networks(&self) -> bool {
        self.own_networks.is_some() || self.has_aliases()
    }

    /// Returns the settings that select which labels provide names.
    pub(crate) fn label_options(&self) -> LabelOptions<'_> {
        LabelOptions {
            keys: &self.labels,
            rules: self.traefik_labels,
            caddy: &self.caddy_labels,
            nginx_proxy: self.nginx_proxy,
            derived: self.derived.as_ref(),
            only: &self.only,
            max_names: self.max_names,
            publishes: self.desired.is_some(),
        }
    }
}
