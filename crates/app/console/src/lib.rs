//! The web console and the API under `/api/v1/`, which commands such as `explain`, `records` and
//! `status` also use.
//!
//! The daemon creates a [`Console`] from [`ConsoleHandles`], and serves [`routes::all_routes`]. The
//! handlers read a request, call the crate whose job it is, and present the result. A module depends
//! only on those below it:
//!
//! | Module | Contents |
//! |---|---|
//! | `routes` | The handlers of all pages and of the API |
//! | `console` | What each handler is given, and the traits with which plugins add pages |
//! | `page` | Templates, their view models and the assets |
//! | `editor`, `upstreams`, `household`, `flush` | Changes to records, to the upstreams, to the settings and to the caches |
//! | `openapi`, `parameters` | The description of the API, and its parameters |
//! | `access` | The networks and host names that the configuration admits |

#![forbid(unsafe_code)]

mod access;
mod console;
pub mod editor;
mod flush;
mod household;
mod openapi;
pub mod page;
pub mod parameters;
pub mod routes;
mod services;
mod upstreams;

pub use self::access::ConsoleAccess;
pub use self::console::notices::PendingNotices;
pub use self::console::plugin::{
    ClientPagePlugin, ClientSections, ConsolePlugin, ControlsPlugin, EventPlugin, OverviewPlugin,
    PagePlugins, PluginEvents, PluginRegistry, RoutePlugin,
};
pub use self::console::{Console, ConsoleHandles};
pub use self::flush::{ActiveCaches, CacheFlushReport, flush_path};
pub use self::household::change_household;
pub use self::openapi::Operation;
pub use self::page::view::{OverviewSection, PageLink};
pub use self::routes::dismiss::DismissalReport;
pub use self::routes::members::answer_members;
pub use self::routes::often_off::HostMarkReport;
pub use self::routes::services::ServicePage;
pub use self::routes::upstreams::UpstreamChangeReport;
pub use self::routes::wan::{wan_page_route, wan_raw_route};
pub use self::services::RecentServices;
