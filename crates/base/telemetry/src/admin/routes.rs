//! Construction of the router of an admin listener.
//!
//! Health, readiness and metrics are handled here; everything else is a [`AdminRoute`] that another
//! crate supplies.

use std::collections::BTreeSet;

use axum::extract::RawQuery;
use axum::http::header::{CONTENT_TYPE, ORIGIN};
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{MethodRouter, get, post};
use axum::{Extension, Router};
use tower_http::compression::CompressionLayer;
use tracing::error;

use super::access::{AdminAccessDenied, AdminAccessPolicy, SECURITY_HEADERS};
use super::connection::{AdminClientLocation, AdminConnectionInfo};
use super::route::{AdminRequest, is_api, problem};
use super::streams::EventStreamLimiter;
use super::{
    AdminResponse, AdminRoute, AdminServices, EndpointKind, RouteAccessLevel, RouteMethod,
};
use crate::metrics::{
    MetricsRegistry, {self},
};
use crate::readiness::{Readiness, ReadinessStatus};

/// Builds the HTTP router for an admin listener that offers the endpoint kinds in `serves`. Other
/// paths get 404, and other methods 405.
pub(super) fn router(serves: &BTreeSet<EndpointKind>, services: &AdminServices) -> Router {
    let own = serves
        .iter()
        .filter_map(|&serves| builtin_route(serves, services));
    let others = services.routes.iter();
    let others = others.filter(|route| serves.contains(&route.serves));
    let has_console = serves.contains(&EndpointKind::Console);
    let others =
        others.filter(|route| !(has_console && route.serves == EndpointKind::PublicAddressPage));
    own.chain(others.map(|route| (route.path, supplied_route(route, &services.access_policy))))
        .fold(Router::new(), |router, (path, methods)| {
            router.route(path, methods)
        })
        .fallback(not_found)
}

/// Returns the built-in path and handler for an endpoint kind, if it has one.
fn builtin_route(
    serves: EndpointKind,
    services: &AdminServices,
) -> Option<(&'static str, MethodRouter)> {
    match serves {
        EndpointKind::Health => Some((HEALTH, get(async || "OK"))),
        EndpointKind::Ready => {
            let readiness = services.readiness.clone();
            Some(("/ready", get(async move || ready(&readiness))))
        }
        EndpointKind::Metrics => {
            let metrics = services.metrics.clone();
            let methods = get(async move || exposition(&metrics)).layer(CompressionLayer::new());
            Some(("/metrics", methods))
        }
        EndpointKind::Console
        | EndpointKind::PublicAddress
        | EndpointKind::PublicAddressPage
        | EndpointKind::Version => None,
    }
}

/// Wraps the handler of an admin route that another component supplies with access control.
fn supplied_route(route: &AdminRoute, policy: &AdminAccessPolicy) -> MethodRouter {
    let (path, access) = (route.path, route.access);
    let (handler, policy) = (route.handler.clone(), policy.clone());
    let respond = async move |Extension(client),
                              info: Option<Extension<AdminConnectionInfo>>,
                              streams: Option<Extension<EventStreamLimiter>>,
                              fields: HeaderMap,
                              RawQuery(query)| {
        let Extension(info) = info.unwrap_or_default();
        if let Err(refusal) = authorize(access, client, info, &policy, &fields) {
            return refusal.into_response_for(path);
        }
        let request = AdminRequest::new(query.unwrap_or_default(), info.peer, &fields);
        let mut response = match (handler.respond(request).await, streams) {
            (AdminResponse::Events(events), Some(Extension(streams))) => streams.open(events),
            (other, _) => other.into_response(),
        };
        if access == RouteAccessLevel::AllowedNetworks {
            response.headers_mut().extend(SECURITY_HEADERS.clone());
        }
        response
    };
    let methods = match route.method {
        RouteMethod::Get => get(respond),
        RouteMethod::Post => post(respond),
    };
    match route.method_hint {
        Some(refusal) => methods.fallback(async move || (StatusCode::METHOD_NOT_ALLOWED, refusal)),
        None if is_api(path) => methods.fallback(async move |method: axum::http::Method| {
            let detail = format!("the method {method} is not allowed for this path");
            problem(StatusCode::METHOD_NOT_ALLOWED, &detail, None)
        }),
        None => methods,
    }
}

/// Responds with 404.
async fn not_found(uri: Uri) -> Response {
    match is_api(uri.path()) {
        true => problem(StatusCode::NOT_FOUND, "there is no such path", None),
        false => StatusCode::NOT_FOUND.into_response(),
    }
}

/// Checks a request against a route's access level, using the client's location and the request
/// headers.
fn authorize(
    access: RouteAccessLevel,
    client: AdminClientLocation,
    info: AdminConnectionInfo,
    policy: &AdminAccessPolicy,
    fields: &HeaderMap,
) -> Result<(), AdminAccessDenied> {
    let forbidden = |detail| Err(AdminAccessDenied::new(StatusCode::FORBIDDEN, detail));
    match access {
        RouteAccessLevel::Anyone => Ok(()),
        // The token grants access from any network.
        RouteAccessLevel::AllowedNetworks | RouteAccessLevel::Local
            if policy.authenticate(fields)? =>
        {
            Ok(())
        }
        RouteAccessLevel::AllowedNetworks => policy.authorize(info, fields),
        RouteAccessLevel::Local if client == AdminClientLocation::Remote => {
            forbidden("this request is allowed only from the server's own host")
        }
        // Browsers send `Origin` with requests from a page.
        RouteAccessLevel::Local if fields.contains_key(ORIGIN) => {
            forbidden("this request is not allowed from a web page")
        }
        // A proxy on this host may be forwarding a remote client.
        RouteAccessLevel::Local
            if PROXY_HEADERS
                .iter()
                .any(|field| fields.contains_key(*field)) =>
        {
            forbidden("this request is not allowed through a proxy")
        }
        RouteAccessLevel::Local => Ok(()),
        RouteAccessLevel::Owner if info.is_owner() => Ok(()),
        RouteAccessLevel::Owner => forbidden(
            "this request is allowed only for root and the server's user, over the server's socket",
        ),
    }
}

/// Responds with the readiness status, listing the components that are not ready.
fn ready(readiness: &Readiness) -> Response {
    let unavailable = StatusCode::SERVICE_UNAVAILABLE;
    match readiness.status() {
        ReadinessStatus::Ready => "OK".into_response(),
        ReadinessStatus::Unready(names) => (unavailable, names.join(",")).into_response(),
        ReadinessStatus::ShuttingDown => (unavailable, "Shutting down").into_response(),
    }
}

/// Responds with all metrics in the Prometheus text format.
fn exposition(metrics: &MetricsRegistry) -> Response {
    match metrics.encode() {
        Ok(text) => ([(CONTENT_TYPE, metrics::CONTENT_TYPE)], text).into_response(),
        Err(cause) => {
            error!(target: "plugin", plugin = "prometheus", %cause, "cannot encode metrics");
            (StatusCode::INTERNAL_SERVER_ERROR, "cannot encode metrics").into_response()
        }
    }
}

/// The headers that indicate a proxied request.
const PROXY_HEADERS: [&str; 3] = ["forwarded", "x-forwarded-for", "via"];

/// The path of the liveness endpoint.
pub(super) const HEALTH: &str = "/health";
