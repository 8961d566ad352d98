//! Takes all plugins through their life cycle, whatever their types.

use std::future::ready;
use std::mem;
use std::pin::Pin;
use std::sync::Arc;

use portolan_authority::active_zones::ActiveZones;
use portolan_console::ConsolePlugin;
use portolan_runtime::Tasks;

use super::{LoadDeadlines, Plugin, PluginBlock, PluginServices};

/// Creates a [`Plugin`] of a type that the daemon does not know.
#[derive(Clone, Copy)]
pub struct PluginFactory {
    create: fn(&PluginServices) -> anyhow::Result<Box<dyn AnyPlugin>>,
    pub(crate) state_subdirectory: Option<&'static str>,
    pub(crate) secret_settings: &'static [&'static str],
}

/// The plugins of the process, in the order of their list.
pub(crate) struct RunningPlugins(Vec<Box<dyn AnyPlugin>>);

/// A plugin without a directive, for which a configuration changes nothing.
struct ConsoleOnlyPlugin(Arc<dyn ConsolePlugin>);

/// A plugin and its latest plan.
struct PlannedPlugin<P: Plugin> {
    plugin: P,
    /// The plan that is being prepared, or else the active one.
    plan: P::Plan,
    /// The active plan while another one is being prepared.
    previous: Option<P::Plan>,
}

type LocalFuture<'a, T> = Pin<Box<dyn Future<Output = T> + 'a>>;

trait AnyPlugin {
    fn begin(&mut self) {}
    fn prepare<'a>(
        &'a mut self,
        _: &'a mut PluginBlock<'_>,
    ) -> LocalFuture<'a, anyhow::Result<()>> {
        Box::pin(ready(Ok(())))
    }
    fn connect(&mut self, _: &mut PluginBlock<'_>, _: &ActiveZones) {}
    fn ready(&self, _: LoadDeadlines) -> LocalFuture<'_, anyhow::Result<()>> {
        Box::pin(ready(Ok(())))
    }
    fn activate(&mut self, _: &Tasks) {}
    fn drop_previous(&mut self) {}
    fn discard(&mut self) {}
    fn shut_down(&self) -> LocalFuture<'_, ()> {
        Box::pin(ready(()))
    }
    fn console(&self) -> Option<Arc<dyn ConsolePlugin>>;
}

impl PluginFactory {
    /// Returns the factory for `P`.
    pub const fn of<P: Plugin>() -> Self {
        Self {
            create: |services| {
                Ok(Box::new(PlannedPlugin {
                    plugin: P::new(services)?,
                    plan: P::Plan::default(),
                    previous: None,
                }))
            },
            state_subdirectory: P::STATE_SUBDIRECTORY,
            secret_settings: P::SECRET_SETTINGS,
        }
    }

    /// Returns the factory for a plugin that consists of the part `C` of the console.
    pub const fn of_console<C: ConsolePlugin + Default + 'static>() -> Self {
        Self {
            create: |_| Ok(Box::new(ConsoleOnlyPlugin(Arc::new(C::default())))),
            state_subdirectory: None,
            secret_settings: &[],
        }
    }
}

impl AnyPlugin for ConsoleOnlyPlugin {
    fn console(&self) -> Option<Arc<dyn ConsolePlugin>> {
        Some(Arc::clone(&self.0))
    }
}

impl RunningPlugins {
    pub(crate) fn new(list: &[PluginFactory], services: &PluginServices) -> anyhow::Result<Self> {
        list.iter()
            .map(|factory| (factory.create)(services))
            .collect::<Result<_, _>>()
            .map(Self)
    }

    /// Starts an empty plan for each plugin.
    pub(crate) fn begin(&mut self) {
        self.0.iter_mut().for_each(|plugin| plugin.begin());
    }

    pub(crate) async fn prepare(&mut self, block: &mut PluginBlock<'_>) -> anyhow::Result<()> {
        for plugin in &mut self.0 {
            plugin.prepare(block).await?;
        }
        Ok(())
    }

    pub(crate) fn connect(&mut self, block: &mut PluginBlock<'_>, zones: &ActiveZones) {
        self.0
            .iter_mut()
            .for_each(|plugin| plugin.connect(block, zones));
    }

    pub(crate) async fn ready(&self, deadlines: LoadDeadlines) -> anyhow::Result<()> {
        for plugin in &self.0 {
            plugin.ready(deadlines).await?;
        }
        Ok(())
    }

    pub(crate) fn activate(&mut self, tasks: &Tasks) {
        self.0.iter_mut().for_each(|plugin| plugin.activate(tasks));
    }

    /// Drops the plans that have been replaced, once their blocks receive no more queries.
    pub(crate) fn drop_previous(&mut self) {
        self.0.iter_mut().for_each(|plugin| plugin.drop_previous());
    }

    /// Drops the plans that have not been activated.
    pub(crate) fn discard(&mut self) {
        self.0.iter_mut().for_each(|plugin| plugin.discard());
    }

    pub(crate) async fn shut_down(&self) {
        for plugin in &self.0 {
            plugin.shut_down().await;
        }
    }

    pub(crate) fn consoles(&self) -> Vec<Arc<dyn ConsolePlugin>> {
        self.0
            .iter()
            .filter_map(|plugin| plugin.console())
            .collect()
    }
}

impl<P: Plugin> AnyPlugin for PlannedPlugin<P> {
    fn begin(&mut self) {
        self.discard();
        self.previous = Some(mem::take(&mut self.plan));
    }

    fn prepare<'a>(
        &'a mut self,
        block: &'a mut PluginBlock<'_>,
    ) -> LocalFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            match block.config.plugins.get() {
                [] => Ok(()),
                directives => self.plugin.prepare(&mut self.plan, directives, block).await,
            }
        })
    }

    fn connect(&mut self, block: &mut PluginBlock<'_>, zones: &ActiveZones) {
        P::connect(&mut self.plan, block, zones);
    }

    fn ready(&self, deadlines: LoadDeadlines) -> LocalFuture<'_, anyhow::Result<()>> {
        Box::pin(self.plugin.ready(&self.plan, deadlines))
    }

    fn activate(&mut self, tasks: &Tasks) {
        self.plugin.activate(&mut self.plan, tasks);
    }

    fn drop_previous(&mut self) {
        self.previous = None;
    }

    fn discard(&mut self) {
        if let Some(active) = self.previous.take() {
            self.plan = active;
        }
    }

    fn shut_down(&self) -> LocalFuture<'_, ()> {
        Box::pin(self.plugin.shut_down())
    }

    fn console(&self) -> Option<Arc<dyn ConsolePlugin>> {
        self.plugin.console()
    }
}
