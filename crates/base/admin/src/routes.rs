//! Construction of the router of an admin listener.
//!
//! Health, readiness and metrics are handled here; everything else is a [`AdminRoute`] that another
//! crate supplies.

use std::collections::BTreeSet;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE, WWW_AUTHENTICATE};
use axum::http::{HeaderValue, Method, StatusCode};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{MethodRouter, delete, get, patch, post, put};
use portolan_runtime::readiness::{Readiness, ReadinessStatus};
use portolan_telemetry::metrics::{self, MetricsRegistry};
use tokio::runtime::Handle;
use tower_http::compression::CompressionLayer;
use tracing::error;

use crate::access::{AdminAccessDenied, AdminAccessPolicy, SECURITY_HEADERS};
use crate::authorization::{authorize, authorize_scrape, is_console_level};
use crate::connection::HEADER_TIMEOUT;
use crate::peer::AdminConnectionInfo;
use crate::route::{AdminRequest, FALLBACK_PATH, is_api, problem};
use crate::streams::EventStreamLimiter;
use crate::{
    AdminResponse, AdminRoute, AdminServices, EndpointKind, RouteAccessLevel, RouteMethod,
    dispatch, upload,
};

/// Builds the HTTP router for an admin listener that offers the endpoint kinds in `serves`. Other
/// paths get 404, and other methods 405. The handlers of the console run on `console`.
pub(crate) fn router(
    serves: &BTreeSet<EndpointKind>,
    services: &AdminServices,
    console: &Handle,
) -> Router {
    let mut router = Router::new();
    for &kind in serves {
        if let Some((path, methods)) = builtin_route(kind, services) {
            router = router.route(path, methods);
        }
    }

    let mut fallback = None;
    let mut paths = BTreeSet::new();
    for route in &services.routes {
        if !is_offered(route, serves) {
            continue;
        }
        if route.path == FALLBACK_PATH {
            fallback.get_or_insert_with(|| route.clone());
            continue;
        }
        let is_first = paths.insert(route.path);
        let mut route = route.clone();
        // Visitors may read only where they are offered the console.
        if route.access == RouteAccessLevel::Readers && !serves.contains(&EndpointKind::Console) {
            route.access = RouteAccessLevel::Authorized;
        }
        let methods = supplied_route(&route, &services.access_policy, console, is_first);
        router = router.route(route.path, methods);
    }

    let policy = services.access_policy.clone();
    let console = console.clone();
    router.fallback(async move |request: Request| {
        not_found(fallback.as_ref(), &policy, &console, request).await
    })
}

/// Returns whether a listener for the endpoint kinds in `serves` offers a supplied route.
fn is_offered(route: &AdminRoute, serves: &BTreeSet<EndpointKind>) -> bool {
    match route.serves {
        EndpointKind::PublicAddressPage if serves.contains(&EndpointKind::Console) => false,
        kind => serves.contains(&kind),
    }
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
            let policy = services.access_policy.clone();
            let scrape = async move |request: Request| {
                let info = request.extensions().get().copied().unwrap_or_default();
                match authorize_scrape(info, &policy, request.headers()) {
                    Ok(()) => exposition(&metrics),
                    Err(refusal) => refusal.into_response_for(METRICS),
                }
            };
            Some((METRICS, get(scrape).layer(CompressionLayer::new())))
        }
        EndpointKind::Console
        | EndpointKind::PublicAddress
        | EndpointKind::PublicAddressPage
        | EndpointKind::Version => None,
    }
}

/// Wraps the handler of an admin route that another component supplies with access control. Only
/// the first route of a path answers the methods that have no route.
fn supplied_route(
    route: &AdminRoute,
    policy: &AdminAccessPolicy,
    console: &Handle,
    is_first: bool,
) -> MethodRouter {
    let path = route.path;
    let supplied = route.clone();
    let policy = policy.clone();
    let console = console.clone();
    let respond = async move |request: Request| {
        let mut response = respond(&supplied, &policy, &console, request)
            .await
            .unwrap_or_else(|refusal| refusal.into_response_for(path));
        let has_challenge = supplied.access != RouteAccessLevel::Basic;
        if response.status() == StatusCode::UNAUTHORIZED && has_challenge {
            let scheme = HeaderValue::from_static("Bearer");
            response.headers_mut().insert(WWW_AUTHENTICATE, scheme);
        }
        response
    };
    let methods = match route.method {
        RouteMethod::Get => get(respond),
        RouteMethod::Post => post(respond),
        RouteMethod::Put => put(respond),
        RouteMethod::Patch => patch(respond),
        RouteMethod::Delete => delete(respond),
    };
    match route.method_hint {
        Some(refusal) => methods.fallback(async move || (StatusCode::METHOD_NOT_ALLOWED, refusal)),
        None if is_first && is_api(path) => methods.fallback(async move |method: Method| {
            let detail = format!("the method {method} is not allowed for this path");
            problem(StatusCode::METHOD_NOT_ALLOWED, &detail, None)
        }),
        None => methods,
    }
}

/// Checks the access to a supplied route, and runs its handler.
async fn respond(
    route: &AdminRoute,
    policy: &AdminAccessPolicy,
    console: &Handle,
    request: Request,
) -> Result<Response, AdminAccessDenied> {
    let (parts, body) = request.into_parts();
    let fields = &parts.headers;
    let extensions = &parts.extensions;
    let info: AdminConnectionInfo = extensions.get().copied().unwrap_or_default();
    let identity = authorize(route, info, policy, fields)?;
    let period = identity.period();
    let is_private = identity.author().is_some();
    let query = parts.uri.query().unwrap_or_default().to_owned();
    let mut request = AdminRequest::new(query, info.peer, fields);
    request.path = parts.uri.path().to_owned();
    request.identity = identity;
    let is_console = is_console_level(route.access);
    let _turn;
    match (route.handler.upload_limit, route.method) {
        (Some(limit), _) if is_private => {
            _turn = upload::TURN.acquire().await;
            request.upload = Some(upload::read(fields, body, limit).await);
        }
        (None, RouteMethod::Put | RouteMethod::Patch) if is_private => {
            request.body = read_body(body, MAX_RESOURCE_SIZE).await?;
        }
        (None, method) if is_console && method != RouteMethod::Get => {
            request.body = read_body(body, MAX_BODY_SIZE).await?;
        }
        _ => {}
    }
    let streams = extensions.get::<EventStreamLimiter>().cloned();
    let handler = route.handler.clone();
    let work = async move {
        match (handler.respond(request).await, streams) {
            (AdminResponse::Events(events), Some(streams)) => streams.open(events, period),
            (other, _) => other.into_response(),
        }
    };
    let mut response = dispatch::run(route, console, work).await;
    if is_console {
        let fields = response.headers_mut();
        fields.extend(SECURITY_HEADERS.clone());
        if is_private || route.access == RouteAccessLevel::Basic {
            // The browser must not show the page again after a logout.
            fields.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
        }
    }
    Ok(response)
}

/// Reads the body of a request as text.
async fn read_body(body: Body, limit: usize) -> Result<String, AdminAccessDenied> {
    let read = tokio::time::timeout(HEADER_TIMEOUT, to_bytes(body, limit)).await;
    let (status, detail) = match read {
        // `curl -d @FILE` sends a file as an editor has saved it.
        Ok(Ok(bytes)) => match portolan_text::to_utf8(&*bytes) {
            Ok(text) => return Ok(String::from_utf8_lossy(&text).into_owned()),
            Err(error) => (
                StatusCode::BAD_REQUEST,
                format!("the request body cannot be read: {error}"),
            ),
        },
        Ok(Err(_)) => (
            StatusCode::PAYLOAD_TOO_LARGE,
            format!("the request body is incomplete or longer than {limit} bytes"),
        ),
        Err(_) => (
            StatusCode::REQUEST_TIMEOUT,
            "the request body did not arrive in time".to_owned(),
        ),
    };
    Err(AdminAccessDenied::new(status, detail))
}

/// Responds to an unknown path, with the `fallback` route if the request may use it.
async fn not_found(
    fallback: Option<&AdminRoute>,
    policy: &AdminAccessPolicy,
    console: &Handle,
    request: Request,
) -> Response {
    if is_api(request.uri().path()) {
        return problem(StatusCode::NOT_FOUND, "there is no such path", None);
    }
    if let Some(route) = fallback
        && request.method() == route.method.as_str()
        && let Ok(response) = respond(route, policy, console, request).await
    {
        return response;
    }
    StatusCode::NOT_FOUND.into_response()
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

/// The maximum size of a request body, in bytes.
const MAX_BODY_SIZE: usize = 8 << 10;

/// The maximum size of the body of an authorized PUT or PATCH request, in bytes.
const MAX_RESOURCE_SIZE: usize = 512 << 10;

const METRICS: &str = "/metrics";

/// The path of the liveness endpoint.
pub(crate) const HEALTH: &str = "/health";
