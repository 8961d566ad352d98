//! The state that pages and routes share: the structs that they call, the page layout and the login check.

mod frame;
pub(crate) mod guard;
pub(crate) mod notices;
pub(crate) mod plugin;

use std::ops::Deref;
use std::sync::Arc;

use portolan_backup::Backups;
use portolan_inspection::ServerView;
use portolan_inspection::clients::devices::DeviceList;
use portolan_inspection::explain::Explainer;
use portolan_inspection::records::RecordList;
use portolan_inspection::status::StatusCollector;
use portolan_members::MemberReporter;
use portolan_pool::PoolRegistry;
use portolan_runtime::Tasks;
use portolan_wan::WanMonitor;

use self::notices::PendingNotices;
use self::plugin::PagePlugins;
use crate::access::ConsoleAccess;
use crate::editor::zone::RecordStores;
use crate::flush::ActiveCaches;
use crate::services::RecentServices;
use crate::{household, upstreams};

/// The context of every handler of a page or an API route. Clones share their state.
#[derive(Clone)]
pub struct Console(Arc<ConsoleHandles>);

/// The jobs and the parts of the server that the handlers call.
pub struct ConsoleHandles {
    /// The maker and restorer of backups.
    pub backups: Backups,
    /// The stores of the record editor.
    pub editor: RecordStores,
    /// The reports between members.
    pub members: Arc<MemberReporter>,
    /// The status, the sources and the upstreams.
    pub status: StatusCollector,
    /// The explainer of answers.
    pub explainer: Explainer,
    /// The list of records.
    pub records: RecordList,
    /// The list of devices.
    pub devices: DeviceList,
    /// The latest list of services, for the pages.
    pub services: RecentServices,
    /// The running server.
    pub view: Arc<ServerView>,
    /// The access rules, which include the password.
    pub access: ConsoleAccess,
    /// The results of submitted forms, until the next page shows them.
    pub notices: PendingNotices,
    /// The parts that plugins add, in the order of their list.
    pub plugins: PagePlugins,
    /// The response caches, for flush requests.
    pub caches: ActiveCaches,
    /// The running `pool` directives, whose answers follow health checks.
    pub pools: PoolRegistry,
    /// The monitor that discovers this host's public IP address.
    pub wan: WanMonitor,
    /// The console's background tasks and event streams.
    pub tasks: Tasks,
}

impl Console {
    /// Creates the console, spawns its tasks, and lets it take part in the tests of upstreams.
    pub fn new(handles: ConsoleHandles) -> Self {
        let handles = Arc::new(handles);
        let tasks = &handles.tasks;
        tasks.spawn(handles.access.accounts.clone().follow());
        tasks.spawn(household::report_lost_changes(
            handles.view.settings.clone(),
        ));
        upstreams::answer_members(&handles.members.requests, &handles.view.upstreams);
        Self(handles)
    }
}

impl Deref for Console {
    type Target = ConsoleHandles;

    fn deref(&self) -> &ConsoleHandles {
        &self.0
    }
}
