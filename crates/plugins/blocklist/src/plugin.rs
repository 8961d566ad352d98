//! The life cycle of `blocklist`.

use std::sync::Arc;

use portolan_config::Located;
use portolan_console::ConsolePlugin;
use portolan_daemon::{LoadDeadlines, Plugin, PluginBlock, PluginServices};
use portolan_filtering::upstreams::BlockUpstreams;
use portolan_household::SettingKind;
use portolan_runtime::Tasks;
use tokio::runtime::Handle;

use crate::directive::BlocklistSettings;
use crate::update::DEFAULT_STORE;
use crate::{BlocklistDependencies, BlocklistPlan, BlocklistService};

pub(crate) struct BlocklistPlugin {
    service: BlocklistService,
    queries: Handle,
}

impl Plugin for BlocklistPlugin {
    type Directive = BlocklistSettings;
    type Plan = BlocklistPlan;

    const STATE_SUBDIRECTORY: Option<&'static str> = Some(DEFAULT_STORE);

    /// The URL of a list may contain a token.
    const SECRET_SETTINGS: &'static [&'static str] = &[SettingKind::List.prefix()];

    fn new(services: &PluginServices) -> anyhow::Result<Self> {
        let dependencies = BlocklistDependencies {
            state_directory: services.state_directory.clone(),
            settings: services.settings.clone(),
            member_requests: services.member_requests.clone(),
            clients: services.clients.clone(),
            tasks: services.tasks.clone(),
        };
        Ok(Self {
            service: BlocklistService::new(dependencies, &services.registry)?,
            queries: services.queries.clone(),
        })
    }

    async fn prepare(
        &mut self,
        plan: &mut Self::Plan,
        directives: &[Located<BlocklistSettings>],
        block: &mut PluginBlock<'_>,
    ) -> anyhow::Result<()> {
        if let Some(resolver) = block.resolver.cloned() {
            let runtime = self.queries.clone();
            let upstreams = BlockUpstreams { resolver, runtime };
            let policy = self
                .service
                .add_block(plan, block.index, directives, upstreams);
            block.additions.forward_policy = Some(policy);
        }
        Ok(())
    }

    async fn ready(&self, plan: &Self::Plan, deadlines: LoadDeadlines) -> anyhow::Result<()> {
        self.service.wait_until_loaded(plan, deadlines.files).await;
        Ok(())
    }

    fn activate(&mut self, plan: &mut Self::Plan, tasks: &Tasks) {
        self.service.activate(plan.clone(), tasks);
    }

    fn console(&self) -> Option<Arc<dyn ConsolePlugin>> {
        Some(Arc::new(self.service.clone()))
    }
}
