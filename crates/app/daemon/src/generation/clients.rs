//! Connects the client directory to the server blocks and the Docker engines of a configuration.

mod containers;

use std::sync::Arc;

use portolan_clients::{ClientSettings, ClientSources, ReverseLookupBlock, ReverseLookups};
use portolan_config::{ServerBlock, ValidatedConfig};
use portolan_forward::Resolver;
use portolan_proto::Name;
use portolan_runtime::Tasks;
use portolan_server::{QueryStage, RuntimeServerBlock};

use crate::privileges::container;
use crate::services::SharedServices;

/// The parts of a configuration that the client directory needs.
#[derive(Default)]
pub(super) struct ClientDirectoryPlan {
    /// The settings of the `clients` directive, if there is one.
    settings: Option<ClientSettings>,
    /// Whether any directive uses the directory.
    is_needed: bool,
    node_name: String,
    has_host_names: bool,
    blocks: Vec<ReverseLookupBlock>,
}

impl ClientDirectoryPlan {
    pub(super) fn new(config: &ValidatedConfig) -> Self {
        let docker = config
            .blocks
            .iter()
            .find_map(|block| block.docker_cluster());
        Self {
            settings: config.clients.as_ref().map(|clients| clients.value.clone()),
            is_needed: config.blocks.iter().any(|block| uses_clients(block)),
            node_name: docker.map_or_else(portolan_server::host_name, |directive| {
                directive.node_name()
            }),
            has_host_names: docker.is_some_and(|directive| directive.docker.host_name.is_some()),
            blocks: Vec::new(),
        }
    }

    /// Returns whether the directory must learn about the clients of a block.
    pub(super) fn observes(&self, block: &ServerBlock) -> bool {
        self.settings.is_some() || uses_clients(block)
    }

    /// Adds a block as a source of names, if it can receive queries for reverse names.
    pub(super) fn add_block(
        &mut self,
        block: &ServerBlock,
        instances: &[Arc<RuntimeServerBlock>],
        zones: &[Arc<dyn QueryStage>],
        resolver: Option<&Resolver>,
    ) {
        // The root zone, which has no label, contains the reverse zones too.
        let has_reverse_names =
            |zone: &&Name| zone.labels().last().is_none_or(|top| top == b"arpa");
        let keys: Vec<Name> = block.zones().filter(has_reverse_names).cloned().collect();
        if self.is_needed
            && !keys.is_empty()
            && let Some(instance) = instances.first()
        {
            self.blocks.push(ReverseLookupBlock {
                instance: Arc::clone(instance),
                keys,
                zones: zones.to_vec(),
                resolver: resolver.cloned(),
                forwards: block
                    .forward
                    .iter()
                    .map(|forward| forward.value.clone())
                    .collect(),
            });
        }
    }

    /// Applies the plan, and starts the directory's tasks if it is needed. They run until `tasks`
    /// are cancelled. Call this once the configuration's sources are active.
    pub(super) fn start(self, services: &SharedServices, tasks: &Tasks) {
        let directory = &services.clients;
        if !self.is_needed {
            return directory.stop();
        }

        let sources = ClientSources {
            reverse: ReverseLookups {
                table: Arc::clone(&services.table),
                blocks: self.blocks,
                has_host_names: self.has_host_names,
                context: services.forwarding.context_for_own_lookups(tasks),
            },
            node_name: self.node_name,
            queries: services.forwarding.queries.clone(),
            is_in_bridged_container: container::is_bridged(),
        };
        let maintain = directory.start(&self.settings.unwrap_or_default(), sources);
        tasks.spawn(maintain);

        let active = services.active_config.load();
        let engines = active
            .engines()
            .map(|engine| engine.watcher.clone())
            .filter(|engine| engine.config.is_local())
            .collect();
        tasks.spawn(containers::follow(directory.clone(), engines));
    }
}

/// Returns whether a block has a directive that identifies clients.
fn uses_clients(block: &ServerBlock) -> bool {
    block.clients.is_some() || block.plugins.any(|effects| effects.uses_clients)
}
