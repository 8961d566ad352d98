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
mod console;
pub mod editor;
pub mod explain;
mod flush;
pub mod household;
pub mod items;
mod list;
mod openapi;
pub mod page;
pub mod parameters;
pub mod records;
pub mod reports;
pub mod routes;
pub mod scan;
pub mod sources;
pub mod status;
pub mod text;
mod view;

pub use self::access::ConsoleAccess;
pub use self::active::block::ActiveServerBlock;
pub use self::active::inspector::{
    ContainerEngineHandle, RecordSourceInfo, RecordSourceInspector, derived,
};
pub use self::active::states::PluginStates;
pub use self::active::{ActiveConfig, ActiveConfigSnapshot};
pub use self::clients::ClientItem;
pub use self::console::notices::PendingNotices;
pub use self::console::plugin::{
    ClientPagePlugin, ClientSections, ConsolePlugin, ControlsPlugin, EventPlugin, OverviewPlugin,
    PagePlugins, PluginEvents, PluginRegistry, RoutePlugin,
};
pub use self::console::{Console, ConsoleHandles};
pub use self::explain::plugin::ExplainContext;
pub use self::flush::{ActiveCaches, CacheFlushReport, flush_path};
pub use self::household::this_moment;
pub use self::items::problem::ServerProblemItem;
pub use self::items::{
    BlockingDetails, ExplainedQuery, ExplanationStep, NameChangeItem, QueryExplanation, RecordItem,
    RecordProvenance, RecordSourceItem, SecondaryAnswerCause, TopQueriedName, UpstreamItem,
};
pub use self::list::ListPage;
pub use self::openapi::Operation;
pub use self::page::view::{OverviewLead, OverviewSection, PageLink};
pub use self::reports::confirm::ChangedSetting;
pub use self::reports::report::{BlockingReport, ListReport};
pub use self::reports::requests::{MEMBER_TRAVEL_TIME, unreached_members};
pub use self::reports::store::MemberReports;
pub use self::routes::dismiss::DismissalReport;
pub use self::routes::members::announce_version;
pub use self::routes::wan::{wan_page_route, wan_raw_route};
pub use self::status::etcd::EtcdSourceItem;
pub use self::status::pools::item::{AddressPoolItem, PoolHostItem, PoolTargetItem};
pub use self::status::summary::ServerStatus;
pub use self::status::traffic::TrafficHistory;
pub use self::text::MAX_NAMED_MEMBERS;
pub use self::view::ServerView;
