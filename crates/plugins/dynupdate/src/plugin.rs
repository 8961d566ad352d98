//! The life cycle of `dynupdate`.

use std::sync::Arc;

use portolan_authority::active_zones::ActiveZones;
use portolan_config::Located;
use portolan_console::ConsolePlugin;
use portolan_corefile::location::ConfigLocation;
use portolan_daemon::{LoadDeadlines, Plugin, PluginBlock, PluginServices};
use portolan_runtime::Tasks;
use portolan_runtime::readiness::Readiness;

use crate::console::DynupdateConsole;
use crate::directive::DynupdateSettings;
use crate::{BlockSources, DynupdatePlan, DynupdateService, PLUGIN, PlannedZones};

pub(crate) struct DynupdatePlugin {
    service: DynupdateService,
    readiness: Readiness,
}

#[derive(Default)]
pub(crate) struct PluginPlan {
    zones: DynupdatePlan,
    /// The zones of the block that is being built.
    unconnected: Option<PlannedZones>,
}

impl Plugin for DynupdatePlugin {
    type Directive = DynupdateSettings;
    type Plan = PluginPlan;

    const STATE_SUBDIRECTORY: Option<&'static str> = Some(PLUGIN);

    fn new(services: &PluginServices) -> anyhow::Result<Self> {
        let PluginServices {
            registry, tasks, ..
        } = services;
        Ok(Self {
            service: DynupdateService::new(services.state_directory.clone(), registry, tasks)?,
            readiness: services.readiness.clone(),
        })
    }

    async fn prepare(
        &mut self,
        plan: &mut Self::Plan,
        directives: &[Located<DynupdateSettings>],
        block: &mut PluginBlock<'_>,
    ) -> anyhow::Result<()> {
        let planned = self.service.add_block(&mut plan.zones, directives);
        block.additions.feeds.extend(planned.feeds());
        plan.unconnected = Some(planned);
        Ok(())
    }

    fn connect(plan: &mut Self::Plan, block: &mut PluginBlock<'_>, zones: &ActiveZones) {
        let connected = plan.unconnected.take().and_then(|planned| {
            planned.connect(BlockSources {
                others: zones.other_sources.clone(),
                served: zones.served.clone(),
                startup: block.startup.clone(),
            })
        });
        if let Some(handler) = connected {
            for zone in handler.all() {
                block.additions.states.push(Arc::new(zone.clone()));
            }
            block.additions.update_handler = Some(handler);
        }
    }

    async fn ready(&self, plan: &Self::Plan, deadlines: LoadDeadlines) -> anyhow::Result<()> {
        self.service
            .wait_until_loaded(&plan.zones, deadlines.network)
            .await
            .map_err(|error| {
                let location = ConfigLocation::at(PLUGIN, &error.position).to_string();
                anyhow::Error::new(error).context(location)
            })
    }

    fn activate(&mut self, plan: &mut Self::Plan, _: &Tasks) {
        plan.zones.gate_readiness(&self.readiness);
        self.service.activate(&plan.zones);
    }

    fn console(&self) -> Option<Arc<dyn ConsolePlugin>> {
        Some(Arc::new(DynupdateConsole))
    }
}
