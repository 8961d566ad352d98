//! Starts the watchers of all engines of a directive.

use std::net::IpAddr;
use std::sync::Arc;

use portolan_docker::directive::DockerSettings;
use portolan_docker::{
    DockerConfig, DockerMetrics, EngineEndpoint, HostNames, NamePatternConfig, NameStore,
    RecreatedContainers,
};
use portolan_host_network::{HostAddressConsumer, HostAddressReporter};
use portolan_source::{RowSender, SourceContext, StartedSource};
use portolan_table::TableLayerId;
use tokio::sync::watch;

use crate::directive::FORM;
use crate::engine::{self, StartedEngine};
use crate::{ContainerEngines, DockerClusterSettings};

/// The settings and services needed to start watching the engines of one directive.
pub(crate) struct EngineStarter<'a> {
    pub(crate) directive: &'a DockerClusterSettings,
    pub(crate) metrics: &'a DockerMetrics,
    pub(crate) context: &'a SourceContext<'a>,
}

/// The engines that share the settings of one directive.
struct EngineSet<'a> {
    settings: &'a DockerSettings,
    /// The name and the endpoint of each engine.
    endpoints: Vec<(Arc<str>, EngineEndpoint)>,
}

/// The addresses of the host on which a set of engines runs.
struct FollowedHost {
    addresses: watch::Receiver<Vec<IpAddr>>,
    /// The number of users of these addresses. Missing addresses are a problem only if there is one.
    users: watch::Sender<usize>,
}

impl EngineStarter<'_> {
    /// Starts watching the engines. Fails before that if one of their endpoints is invalid.
    pub(crate) async fn start_all(&self) -> anyhow::Result<StartedSource> {
        let mut sets = Vec::new();
        for settings in self.directive.engine_sets() {
            sets.push(EngineSet {
                settings,
                endpoints: settings.engines()?,
            });
        }

        let node = self.directive.node_name();
        let mut engines = Vec::new();
        for (index, set) in sets.into_iter().enumerate() {
            // The first set of engines is the one on this host.
            let host_names = (index == 0)
                .then(|| HostNames::new(set.settings, &node, self.context.name_servers));
            let host = self.follow_host(&set, host_names).await;
            engines.extend(self.start_set(set, &host).await?);
        }

        let is_restored = self.name_store(&engines).spawn(&self.context.tasks);
        let loads = engines.iter().map(|engine| engine.load.clone()).collect();
        let gates = engines.iter().map(StartedEngine::readiness_gate).collect();
        let handles = engines.into_iter().map(|engine| engine.handle).collect();
        Ok(StartedSource {
            needs_network: true,
            gates,
            awaited: vec![is_restored],
            ..StartedSource::new(loads, Arc::new(ContainerEngines(handles)))
        })
    }

    /// Returns the layers for the names from labels and for those from patterns.
    fn layers(&self) -> [TableLayerId; 2] {
        std::array::from_fn(|index| self.context.layers[index])
    }

    /// Follows the host addresses of one set of engines. Also serves `host_names` with them.
    async fn follow_host(
        &self,
        set: &EngineSet<'_>,
        host_names: Option<HostNames>,
    ) -> FollowedHost {
        // With `target container`, or if they may be on other hosts, only the engines know whether any
        // name points to this host.
        let settings = set.settings;
        let has_engine_here = set
            .endpoints
            .iter()
            .any(|(_, endpoint)| !settings.follows_host_of(endpoint));
        let serves_containers = settings.own_networks.is_none() && has_engine_here;
        let serves_host = host_names.as_ref().is_some_and(HostNames::needs_address);
        let address_users = watch::Sender::new(usize::from(serves_containers || serves_host));

        let consumer = HostAddressConsumer {
            plugin: FORM.name(),
            lost: "container names without portolan.target have no address",
        };
        let report = HostAddressReporter::new(address_users.subscribe());
        let host = self.context.host();
        let addresses = consumer.follow_with(&settings.host, report, &host);
        if let Some(names) = host_names {
            let sender = RowSender::new(self.context.batches());
            names
                .serve(addresses.clone(), self.layers(), sender, &host)
                .await;
        }
        FollowedHost {
            addresses,
            users: address_users,
        }
    }

    /// Starts a watcher for each engine of a set.
    async fn start_set(
        &self,
        set: EngineSet<'_>,
        host: &FollowedHost,
    ) -> anyhow::Result<Vec<StartedEngine>> {
        let context = self.context;
        let services = context.services;
        let settings = set.settings;
        let is_host_named =
            settings.host_name.is_some() && settings.host == self.directive.docker.host;
        let mut engines = Vec::new();
        for (name, endpoint) in set.endpoints {
            let config = DockerConfig {
                settings: settings.clone(),
                has_final_user: services.has_final_user.clone(),
                derived: self.name_patterns(settings),
                host_ips: host.addresses.clone(),
                detected_ips: services.detected_addresses.clone(),
                is_container: services.is_container,
                is_host_named,
                second_ips: services.second_addresses.clone(),
                host_users: host.users.clone(),
                public: services.public_addresses.clone(),
                prober: Some(services.prober.clone()),
                desired: context.desired.clone(),
                desires_all_names: context.desires_all_names,
                exports_names: context.exports_names,
                proxies: services.proxies.clone(),
                recreated: RecreatedContainers::awaiting_store(),
                ..DockerConfig::new(context.layer(), name, endpoint, Vec::new())
            };
            engines.push(engine::start(config, self.metrics, context).await?);
        }
        Ok(engines)
    }

    /// Returns the settings for generating names from the patterns of `settings`, if it has any.
    fn name_patterns(&self, settings: &DockerSettings) -> Option<NamePatternConfig> {
        let [_, layer] = self.layers();
        (!settings.names.is_empty()).then(|| NamePatternConfig {
            layer,
            patterns: settings.names.clone(),
            node: self.directive.node_name().into(),
        })
    }

    /// Returns the store that keeps the names of `engines` across restarts.
    fn name_store(&self, engines: &[StartedEngine]) -> NameStore {
        let services = self.context.services;
        NameStore {
            directory: services.state_directory.clone(),
            block: self.context.block.clone(),
            node: self.directive.node_name(),
            engines: engines
                .iter()
                .map(|engine| engine.handle.watcher.clone())
                .collect(),
            is_reloaded: self.context.predecessor.is_some(),
            layers: self.layers(),
            served_layers: self.context.layers.to_vec(),
            table: Arc::clone(&services.table),
            builder: services.builder.clone(),
        }
    }
}
