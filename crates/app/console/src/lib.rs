//! The web console and the API under `/api/v1/`, which commands such as `explain`, `records` and
//! `status` also use.
//!
//! The daemon creates a [`Console`] from [`ConsoleHandles`], and serves its routes. Apart from the
//! traffic history nothing is precomputed: the data is collected for each request.
//!
//! | Module | Contents |
//! |---|---|
//! | `http` | Routes, query parameters, pagination, the event stream and access control |
//! | `api` | The JSON types that several endpoints share |
//! | `openapi` | The description of the API, derived from its types |
//! | `active` | The active configuration, which the daemon replaces on each reload |
//! | `explain` | How a query is answered and why: facts, diagnosis and steps |
//! | `backup` | The backup file, and how it is made and restored |
//! | `household` | Storing a change of the settings, and the changes that have lost |
//! | `clients` | The list of clients |
//! | `records` | The list of records, their owners, why some are not served, and their editor |
//! | `sources` | The state of Docker engines, files, Kubernetes clusters and zones |
//! | `status` | The summary, problems, traffic, upstreams, pools and members |
//! | `reports` | What members tell each other about their state, and whether a change has reached them |
//! | `plugin` | The trait with which plugins add their routes, pages, records and explanations |
//! | `page` | The HTML pages |
//! | `password` | The password, and the logins that were made with it |
//! | `tokens` | The named tokens of programs |
//! | `text` | Helpers for sentences, and output for terminals |

#![forbid(unsafe_code)]

mod access;
pub mod accounts;
pub mod active;
pub mod backup;
pub mod clients;
pub mod editor;
pub mod explain;
mod flush;
pub mod household;
pub mod http;
pub mod items;
mod list;
mod openapi;
pub mod page;
pub mod parameters;
mod plugin;
pub mod records;
pub mod reports;
pub mod scan;
pub mod sources;
pub mod status;
pub mod text;
mod view;

use std::ops::Deref;
use std::sync::Arc;

use portolan_pool::PoolRegistry;
use portolan_runtime::Tasks;
use portolan_wan::WanMonitor;

pub use self::access::ConsoleAccess;
pub use self::active::block::ActiveServerBlock;
pub use self::active::inspector::{
    ContainerEngineHandle, RecordSourceInfo, RecordSourceInspector, derived,
};
pub use self::active::states::PluginStates;
pub use self::active::{ActiveConfig, ActiveConfigSnapshot};
use self::backup::create::Backups;
pub use self::clients::ClientItem;
use self::clients::devices::DeviceList;
use self::editor::zone::RecordStores;
use self::explain::Explainer;
pub use self::explain::plugin::ExplainContext;
pub use self::flush::{ActiveCaches, CacheFlushReport, flush_path};
pub use self::household::{DismissalReport, this_moment};
pub use self::http::wan::{wan_page_route, wan_raw_route};
pub use self::items::problem::ServerProblemItem;
pub use self::items::{
    BlockingDetails, ExplainedQuery, ExplanationStep, NameChangeItem, QueryExplanation, RecordItem,
    RecordProvenance, RecordSourceItem, SecondaryAnswerCause, TopQueriedName, UpstreamItem,
};
pub use self::list::ListPage;
pub use self::openapi::Operation;
use self::page::notice::PendingNotices;
pub use self::plugin::{
    ClientPagePlugin, ClientSections, ConsolePlugin, ControlsPlugin, EventPlugin, OverviewLead,
    OverviewPlugin, OverviewSection, PageLink, PagePlugins, PluginEvents, PluginRegistry,
    RoutePlugin,
};
use self::records::RecordList;
pub use self::reports::confirm::ChangedSetting;
pub use self::reports::report::{BlockingReport, ListReport};
use self::reports::reporter::MemberReporter;
pub use self::reports::requests::{MEMBER_TRAVEL_TIME, unreached_members};
pub use self::reports::store::MemberReports;
use self::status::StatusCollector;
pub use self::status::etcd::EtcdSourceItem;
pub use self::status::pools::item::{AddressPoolItem, PoolHostItem, PoolTargetItem};
pub use self::status::summary::ServerStatus;
pub use self::status::traffic::TrafficHistory;
pub use self::text::MAX_NAMED_MEMBERS;
pub use self::view::ServerView;

/// The request handler of the console and the API. Clones share their state.
#[derive(Clone)]
pub struct Console(Arc<ConsoleHandles>);

/// Handles to the server components that the console reports on.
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
    /// Creates the console, and spawns its tasks.
    pub fn new(handles: ConsoleHandles) -> Self {
        let handles = Arc::new(handles);
        let tasks = &handles.tasks;
        tasks.spawn(handles.access.accounts.clone().follow());
        tasks.spawn(household::report_lost_changes(
            handles.view.settings.clone(),
        ));
        page::members::announce_version(&handles);
        Self(handles)
    }
}

impl Deref for Console {
    type Target = ConsoleHandles;

    fn deref(&self) -> &ConsoleHandles {
        &self.0
    }
}
