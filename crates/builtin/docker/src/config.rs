//! The configuration of a Docker source.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use portolan_health::HealthProber;
use portolan_sites::{ProxyDirectory, ProxyProduct};
use portolan_table::{DesiredRecordStore, TableLayerId};
use portolan_targets::PublicAddresses;
use tokio::sync::watch;

use crate::directive::DockerSettings;
use crate::engine::endpoint::EngineEndpoint;
use crate::engine::host::EngineHost;
use crate::engine::mirror::MirrorNeeds;
use crate::naming::labels::LabelParseOptions;
use crate::naming::pattern::NamePatternConfig;
use crate::proxies::own_container;
use crate::recreated::RecreatedContainers;
use crate::source::failing_check::FailingContainerCheck;

/// The default interval at which the container list is fetched to correct for missed events.
pub const DEFAULT_RECONCILE: Duration = Duration::from_mins(1);

const MAX_LINGER: Duration = Duration::from_hours(24 * 365);

/// The inputs of the task that follows one engine: the directive's settings and run-time handles.
#[derive(Clone, Debug)]
pub struct DockerConfig {
    /// The settings of the directive.
    pub settings: DockerSettings,
    /// The record table layer that the containers' records belong to.
    pub layer: TableLayerId,
    /// Cluster member, or engine, that the records are attributed to.
    pub member: Arc<str>,
    /// The address of the engine's API.
    pub endpoint: EngineEndpoint,
    /// Whether the process has switched to its final user, or has no switch to make.
    pub has_final_user: watch::Receiver<bool>,
    /// The patterns from which names are derived, if any are configured.
    pub derived: Option<NamePatternConfig>,
    /// The current addresses of this host. Names point to them unless a container sets its own
    /// target, or the engine turns out to be on another host.
    pub host_ips: watch::Receiver<Vec<IpAddr>>,
    /// The addresses of this host's default routes, whether or not `host_ips` has them.
    pub detected_ips: watch::Receiver<Vec<IpAddr>>,
    /// The host on which the engine runs, as the watcher has last found it.
    pub engine_host: EngineHostCell,
    /// Whether this process has a container to itself.
    pub is_container: bool,
    /// The ID of the container in which this process runs, or the start of it.
    pub own_container: Option<Arc<str>>,
    /// Whether those addresses resolve back to the host's own name, and so not to its containers.
    pub is_host_named: bool,
    /// The second addresses of this host. The names of a container whose ports are published only
    /// there point to them.
    pub second_ips: watch::Receiver<Vec<IpAddr>>,
    /// The number of Docker engines with DNS names that point to this host's addresses. Several
    /// engines may share the counter.
    pub host_users: watch::Sender<usize>,
    /// This host's public (Internet-facing) IP addresses, which may change.
    pub public: watch::Receiver<PublicAddresses>,
    /// The prober that runs the health checks requested by labels.
    pub prober: Option<HealthProber>,
    /// The channel that receives the list of failing health checks.
    pub failing: watch::Sender<Vec<FailingContainerCheck>>,
    /// The interval at which the container list is fetched to correct for missed events.
    pub reconcile: Duration,
    /// The store for the records that `publish` should write to external DNS servers, or `None` if
    /// nothing is published.
    pub desired: Option<DesiredRecordStore>,
    /// Whether all names are offered to `publish` for external DNS servers, even if no label
    /// requests that.
    pub desires_all_names: bool,
    /// Whether the server block gives its names to other DNS servers.
    pub exports_names: bool,
    /// The directory to which the engine describes the reverse proxies, if it runs on this host.
    pub proxies: ProxyDirectory,
    /// The containers that have labels of an earlier image.
    pub recreated: RecreatedContainers,
}

/// The last known host of an engine. Clones share it.
#[derive(Clone, Debug)]
pub struct EngineHostCell(pub(crate) watch::Sender<EngineHost>);

impl DockerConfig {
    /// Creates a configuration with fixed host addresses, no PTR records and otherwise default
    /// settings.
    pub fn new(
        layer: TableLayerId,
        member: Arc<str>,
        endpoint: EngineEndpoint,
        host_ips: Vec<IpAddr>,
    ) -> Self {
        Self {
            settings: DockerSettings {
                reverse: false,
                ..DockerSettings::default()
            },
            layer,
            member,
            endpoint,
            has_final_user: watch::channel(true).1,
            derived: None,
            detected_ips: watch::channel(host_ips.clone()).1,
            host_ips: watch::channel(host_ips).1,
            engine_host: EngineHostCell(watch::Sender::new(EngineHost::Unknown)),
            is_container: false,
            own_container: own_container::detect_id(),
            is_host_named: false,
            second_ips: watch::channel(Vec::new()).1,
            host_users: watch::Sender::default(),
            public: watch::channel(PublicAddresses::default()).1,
            prober: None,
            failing: watch::Sender::default(),
            reconcile: DEFAULT_RECONCILE,
            desired: None,
            desires_all_names: false,
            exports_names: false,
            proxies: ProxyDirectory::default(),
            recreated: RecreatedContainers::default(),
        }
    }

    /// Waits until the engine may be contacted. An `ssh` process that started before the server
    /// drops its privileges would use root's keys, remain root, and could not be killed.
    pub(crate) async fn wait_until_may_connect(&self) {
        let mut has_final_user = self.has_final_user.clone();
        if matches!(self.endpoint, EngineEndpoint::Ssh(_))
            && has_final_user.wait_for(|it| *it).await.is_err()
        {
            // The server has failed to start.
            std::future::pending::<()>().await;
        }
        self.recreated.wait_until_restored().await;
    }

    /// Returns the host to which names point by default.
    pub(crate) fn target_host(&self) -> EngineHost {
        if self.settings.follows_host_of(&self.endpoint) {
            self.engine_host.0.borrow().clone()
        } else {
            EngineHost::Default
        }
    }

    /// Returns the addresses to which names point by default.
    pub(crate) fn target_addresses(&self) -> Vec<IpAddr> {
        match self.target_host() {
            EngineHost::Default => self.host_ips.borrow().clone(),
            EngineHost::Other(addresses) => addresses,
            EngineHost::Unknown => Vec::new(),
        }
    }

    /// Returns whether names point to `host_ips` by default.
    pub(crate) fn targets_host_ips(&self) -> bool {
        self.target_host() == EngineHost::Default
    }

    /// Returns the configuration that applies to Swarm services. Patterns and environment variables
    /// are off, because they apply to a service's task containers instead.
    pub(crate) fn for_services(&self) -> Self {
        Self {
            derived: None,
            settings: DockerSettings {
                nginx_proxy: false,
                ..self.settings.clone()
            },
            ..self.clone()
        }
    }

    /// Returns whether DNS names depend on details that only inspecting a container provides.
    pub(crate) fn needs_details(&self) -> bool {
        self.settings.nginx_proxy
            || self
                .derived
                .as_ref()
                .is_some_and(NamePatternConfig::needs_details)
    }

    /// Returns the facts for which the mirror must inspect containers.
    pub(crate) fn mirror_needs(&self) -> MirrorNeeds {
        MirrorNeeds {
            details: self.needs_details(),
            stopped_details: self.needs_details() && self.settings.keeps_stopped,
            aliases: self
                .derived
                .as_ref()
                .is_some_and(NamePatternConfig::has_aliases),
            health: self.settings.healthy_only,
            bindings: self.shares_ports(),
            lan_networks: self.follows_lan_networks(),
        }
    }

    /// Returns whether the engine may be on this host. Plain HTTP is how a socket proxy is reached.
    pub fn is_local(&self) -> bool {
        matches!(
            self.endpoint,
            EngineEndpoint::Unix(_) | EngineEndpoint::Tcp(_)
        )
    }

    /// Returns whether the engine's containers publish their ports on this host.
    pub fn shares_ports(&self) -> bool {
        self.is_local() && !self.endpoint.is_on_another_host()
    }

    /// Returns whether nothing shows that the engine runs on another host.
    pub(crate) fn is_on_this_host(&self) -> bool {
        self.shares_ports() && self.targets_host_ips()
    }

    /// Iterates over the reverse proxies whose labels or variables provide names.
    pub(crate) fn label_proxies(&self) -> impl Iterator<Item = ProxyProduct> + use<> {
        let settings = &self.settings;
        [
            (ProxyProduct::Traefik, settings.traefik_labels),
            (
                ProxyProduct::CaddyDockerProxy,
                !settings.caddy_labels.is_empty(),
            ),
            (ProxyProduct::NginxProxy, settings.nginx_proxy),
        ]
        .into_iter()
        .filter_map(|(proxy, is_read)| is_read.then_some(proxy))
    }

    /// Returns the time for which a container keeps its names after it has stopped.
    pub(crate) fn linger(&self) -> Duration {
        self.settings.linger.min(MAX_LINGER)
    }

    /// Returns whether published ports may decide the address of names, because the configuration
    /// does not.
    pub(crate) fn follows_ports(&self) -> bool {
        self.settings.is_host_detected() && self.settings.own_networks.is_none()
    }

    /// Returns whether names from patterns point to a container that is only in macvlan or ipvlan
    /// networks, instead of this host.
    pub(crate) fn follows_lan_networks(&self) -> bool {
        self.derived.is_some()
            && !self.settings.is_target_explicit
            && !self.settings.host_is_public()
    }

    /// Returns the settings that select which labels provide names.
    pub(crate) fn label_options(&self) -> LabelParseOptions<'_> {
        LabelParseOptions {
            keys: &self.settings.labels,
            rules: self.settings.traefik_labels,
            caddy: &self.settings.caddy_labels,
            nginx_proxy: self.settings.nginx_proxy,
            derived: self.derived.as_ref(),
            only: &self.settings.only,
            max_names: self.settings.max_names,
            publishes: self.desired.is_some(),
            finds_proxied: self.follows_ports() || self.follows_lan_networks(),
        }
    }
}
