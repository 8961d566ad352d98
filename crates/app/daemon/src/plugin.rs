//! The life cycle that all plugins share.
//!
//! For each configuration the daemon creates an empty [`Plugin::Plan`], and then calls:
//!
//! ```text
//! prepare, connect (for each block) --> ready --+--> activate --> drop the previous plan
//!                                               +--> drop this plan, if anything has failed
//! ```

mod block;
mod running;

use std::sync::Arc;

use portolan_authority::active_zones::ActiveZones;
use portolan_clients::ClientDirectory;
use portolan_config::{Directive, Located};
use portolan_console::{ActiveCaches, ConsolePlugin};
use portolan_runtime::Tasks;
use portolan_runtime::readiness::Readiness;
use portolan_state::{MemberRequests, SharedSettings, StateDirectory};
use portolan_table::RecordTable;
use portolan_table::writer::TableBuilderHandle;
use portolan_wan::WanMonitor;
use prometheus::Registry;
use tokio::runtime::Handle;
use tokio::time::Instant;

pub use self::block::{BlockAdditions, PluginBlock};
pub use self::running::PluginFactory;
pub(crate) use self::running::RunningPlugins;

/// The part of a plugin that runs in the server. There is one value for the whole process.
pub trait Plugin: Sized + 'static {
    /// The settings of the plugin's directive.
    type Directive: Directive;

    /// Everything that the plugin runs for one configuration. It is dropped when a reload has
    /// replaced the configuration or has failed, which must stop what no other plan uses.
    type Plan: Default;

    /// The name of the plugin's folder in the state directory, if it has one. A server that
    /// switches users takes over the state directory only if it knows every entry in it.
    const STATE_SUBDIRECTORY: Option<&'static str> = None;

    /// The starts of the keys of the plugin's shared settings whose values must never be logged.
    const SECRET_SETTINGS: &'static [&'static str] = &[];

    /// Creates the plugin, whether or not the configuration uses it. It starts no task and opens no
    /// file yet.
    ///
    /// # Errors
    ///
    /// Fails if its metrics are already registered.
    fn new(services: &PluginServices) -> anyhow::Result<Self>;

    /// Starts what the directives of one server block need, without changing what is served. It is
    /// called only for blocks that have the directive.
    fn prepare(
        &mut self,
        plan: &mut Self::Plan,
        directives: &[Located<Self::Directive>],
        block: &mut PluginBlock<'_>,
    ) -> impl Future<Output = anyhow::Result<()>>;

    /// Completes [`prepare`](Self::prepare) once the zones of the block have been built. It is
    /// called for every block, including those without the directive.
    fn connect(_plan: &mut Self::Plan, _block: &mut PluginBlock<'_>, _zones: &ActiveZones) {}

    /// Waits until the plan has loaded its data. Data that misses its deadline applies once it has
    /// loaded.
    ///
    /// A server that switches users cannot read its state directory at first. It therefore calls
    /// this again for the active plan after the switch, and answers no query until it returns.
    fn ready(
        &self,
        _plan: &Self::Plan,
        _deadlines: LoadDeadlines,
    ) -> impl Future<Output = anyhow::Result<()>> {
        async { Ok(()) }
    }

    /// Makes `plan` the active one, just before its blocks receive queries. The plan is empty if no
    /// block has the directive. `tasks` are cancelled when the next one has been activated.
    fn activate(&mut self, _plan: &mut Self::Plan, _tasks: &Tasks) {}

    /// Saves what must outlive the process.
    fn shut_down(&self) -> impl Future<Output = ()> {
        async {}
    }

    /// Returns the plugin's part of the console and the API.
    fn console(&self) -> Option<Arc<dyn ConsolePlugin>> {
        None
    }
}

/// The services of the process that plugins may use.
pub struct PluginServices {
    /// The registry of the metrics.
    pub registry: Registry,
    /// The record table.
    pub table: Arc<RecordTable>,
    /// The task that writes the record table, which knows the source of each record.
    pub builder: TableBuilderHandle,
    /// The directory for data that outlives the process.
    pub state_directory: StateDirectory,
    /// The settings that the members of a cluster share.
    pub settings: SharedSettings,
    /// The requests between the members of a cluster.
    pub member_requests: MemberRequests,
    /// The names and addresses of clients.
    pub clients: ClientDirectory,
    /// The caches of the active configuration.
    pub caches: ActiveCaches,
    /// The monitor of this host's public address.
    pub wan: WanMonitor,
    /// The state of `/ready`.
    pub readiness: Readiness,
    /// The runtime on which queries wait for upstreams.
    pub queries: Handle,
    /// The number of threads that answer queries.
    pub threads: usize,
    /// The memory that the process may use, in bytes.
    pub memory_limit: u64,
    /// The background tasks.
    pub tasks: Tasks,
}

/// The times until which a new configuration waits for its data.
#[derive(Clone, Copy, Debug)]
pub struct LoadDeadlines {
    /// The deadline for data from other servers.
    pub network: Instant,
    /// The deadline for local files, which is never earlier.
    pub files: Instant,
}
