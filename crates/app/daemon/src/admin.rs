//! The routes that the admin HTTP server offers besides health, readiness and metrics.

mod members;
pub(crate) mod reload;
mod version;

use portolan_admin::AdminRoute;
use portolan_console::routes::all_routes;
use portolan_console::{wan_page_route, wan_raw_route};
use portolan_runtime::readiness::Readiness;
use portolan_telemetry::metrics::MetricsRegistry;
use tokio::sync::mpsc;

use crate::console;
use crate::services::SharedServices;

/// Returns all routes of the admin HTTP server.
pub(crate) fn routes(
    services: &SharedServices,
    metrics: &MetricsRegistry,
    readiness: &Readiness,
    reloads: &mpsc::Sender<reload::ReloadRequest>,
) -> Vec<AdminRoute> {
    let mut routes = vec![
        members::route(services.cluster.active.clone()),
        version::route(),
        reload::route(reloads),
        wan_raw_route(services.sources.wan.clone(), services.active_config.clone()),
        wan_page_route(services.sources.wan.clone(), services.active_config.clone()),
    ];

    routes.extend(all_routes(&console::start(services, metrics, readiness)));
    routes
}
