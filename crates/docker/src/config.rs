//! What a Docker source is told.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use portolan_check::HealthProber;
use portolan_feed::DesiredState;
use portolan_proto::Name;
use portolan_table::LayerId;
use portolan_target::PublicAddresses;
use portolan_text::LabelSelector;
use tokio::sync::watch;

use crate::endpoint::EngineEndpoint;
use crate::failing_check::FailingCheck;
use crate::labels::LabelOptions;
use crate::pattern::DerivedNames;

/// Labels that carry names unless others are configured.
pub const DEFAULT_LABELS: [&str; 2] = ["coredns.host.name", "joyride.host.name"];

/// TTL of records unless another is configured, in seconds.
pub const DEFAULT_TTL: u32 = 60;

/// How long the records of a stopped container are kept: longer than a
/// restart or a recreate takes.
pub const DEFAULT_LINGER: Duration = Duration::from_secs(5);

/// How many names one container may have.
pub const DEFAULT_MAX_NAMES: usize = 100;

/// How often the container list is compared with what events said.
pub const DEFAULT_RECONCILE: Duration = Duration::from_mins(1);

/// Configuration of one Docker source: one engine, one layer.
#[derive(Clone, Debug)]
pub struct DockerConfig {
    /// Layer that the records belong to.
    pub layer: LayerId,
    /// Cluster member, or engine, that the records are attributed to.
    pub member: Arc<str>,
    /// The engine.
    pub endpoint: EngineEndpoint,
    /// Container labels that carry names, most important first.
    pub labels: Vec<String>,
    /// Whether the rules of Traefik's routers, as container labels have them,
    /// name containers as well.
    pub traefik_labels: bool,
    /// Prefixes of the labels that caddy-docker-proxy reads, whose sites name containers
    /// as well.
    pub caddy_labels: Vec<String>,
    /// Whether the variables that nginx-proxy reads name containers as well.
    pub nginx_proxy: bool,
    /// Names that patterns make, if there are patterns.
    pub derived: Option<DerivedNames>,
    /// Containers that patterns and the labels of other tools name: those that
    /// match one of these, or all.
    pub only: Vec<LabelSelector>,
    /// The zones that names must be in. If there are none, only sensitive names are restricted.
    pub allowed_zones: Vec<Name>,
    /// Whether the labels of Swarm services are read as well.
    pub swarm: bool,
    /// Where names point unless a container says otherwise: the addresses of
    /// this host, which may change.
    pub host_ips: watch::Receiver<Vec<IpAddr>>,
    /// Whether they are the public ones: then names exist before they are known.
    pub host_is_public: bool,
    /// Whether they are those of both families, of which one may not be known.
    pub host_is_wan: bool,
    /// Whether names point to the container's own address instead, and in which
    /// networks it is looked for, first one first; none for the one that is its way out.
    pub own_networks: Option<Vec<String>>,
    /// Counts the engines with names that point to this host. Engines may share it.
    pub host_users: watch::Sender<usize>,
    /// TTL of records unless a container says otherwise, in seconds.
    pub ttl: u32,
    /// How long the records of a stopped container are kept.
    pub linger: Duration,
    /// Whether the records of a stopped container are kept after that as well, until it is
    /// removed: a running one that has its names has them alone.
    pub keeps_stopped: bool,
    /// Whether a container with a health check must pass it first.
    pub healthy_only: bool,
    /// The public address, which may change.
    pub public: watch::Receiver<PublicAddresses>,
    /// Sends the probes that labels ask for.
    pub prober: Option<HealthProber>,
    /// Whether those may go to other hosts.
    pub checks_anywhere: bool,
    /// Takes the checks that fail.
    pub failing: watch::Sender<Vec<FailingCheck>>,
    /// Whether addresses get PTR records.
    pub reverse: bool,
    /// How many names one container may have.
    pub max_names: usize,
    /// How often the container list is compared with what events said.
    pub reconcile: Duration,
    /// Takes what other servers are to be told, if they are told names.
    pub desired: Option<DesiredState>,
    /// Whether names are noted there that no label asks to publish.
    pub desires_all_names: bool,
}

// === impl Config ===

impl DockerConfig {
    /// A configuration with the defaults, and addresses that do not change.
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

    /// What counts for services. Patterns and variables name their tasks, as containers.
    pub(crate) fn for_services(&self) -> Self {
        Self {
            derived: None,
            nginx_proxy: false,
            ..self.clone()
        }
    }

    /// Whether names come from what only an inspection tells.
    pub(crate) fn needs_details(&self) -> bool {
        self.nginx_proxy
            || self
                .derived
                .as_ref()
                .is_some_and(DerivedNames::needs_details)
    }

    /// Whether names come from what a container is called in its networks.
    pub(crate) fn has_aliases(&self) -> bool {
        self.derived.as_ref().is_some_and(DerivedNames::has_aliases)
    }

    /// Whether it matters at once which networks a container is in.
    pub(crate) fn follows_networks(&self) -> bool {
        self.own_networks.is_some() || self.has_aliases()
    }

    /// Which labels names come from.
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
