//! The routes that the admin HTTP server offers besides health, readiness and metrics.

mod members;
mod version;

use portolan_console::flush_route;
use portolan_console::wan_page_route;
use portolan_console::wan_raw_route;
use portolan_telemetry::admin::AdminRoute;
use portolan_telemetry::metrics::MetricsRegistry;
use portolan_telemetry::readiness::Readiness;

use crate::console;
use crate::publish;
use crate::services::SharedServices;

/// Returns all routes.
pub(crate) fn routes(
    parts: &SharedServices,
    metrics: &MetricsRegistry,
    readiness: &Readiness,
) -> Vec<AdminRoute> {
    let mut routes = vec![
        members::route(parts.clusters.clone()),
        flush_route(parts.caches.clone()),
        version::route(),
        wan_raw_route(parts.sources.wan.clone()),
        wan_page_route(parts.sources.wan.clone()),
    ];
    routes.extend(publish::routes(&parts.publishers, readiness));
    routes.extend(console::start(parts, metrics, readiness).routes());
    routes
}
