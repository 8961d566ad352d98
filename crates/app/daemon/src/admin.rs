//! The routes that the admin HTTP server offers besides health, readiness and metrics.

mod members;
mod version;

use portolan_telemetry::admin::AdminRoute;
use portolan_telemetry::metrics::MetricsRegistry;
use portolan_telemetry::readiness::Readiness;

use crate::console::Console;
use crate::flush;
use crate::publish;
use crate::services::SharedServices;
use crate::wan;

/// Returns all routes.
pub(crate) fn routes(
    parts: &SharedServices,
    metrics: &MetricsRegistry,
    readiness: &Readiness,
) -> Vec<AdminRoute> {
    let mut routes = vec![
        members::route(parts.clusters.clone()),
        flush::route(parts.caches.clone()),
        version::route(),
        wan::route(parts.sources.wan.clone()),
        wan::page_route(parts.sources.wan.clone()),
    ];
    routes.extend(publish::routes(&parts.publishers, readiness));
    routes.extend(Console::new(parts, metrics, readiness).routes());
    routes
}
