//! What is found at which path.
//!
//! Health, readiness and metrics are answered here; all else is a [`Route`] that was
//! handed in.

use std::collections::BTreeSet;

use axum::extract::RawQuery;
use axum::http::header::{CONTENT_TYPE, ORIGIN};
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{MethodRouter, get, post};
use axum::{Extension, Router};
use tower_http::compression::CompressionLayer;
use tracing::error;

use crate::metrics::{self, Metrics};
use crate::readiness::{Readiness, Status};

use super::connection::{Client, Ends};
use super::readers::{PRECAUTIONS, Readers, Refusal};
use super::route::{Request, is_api, problem};
use super::streams::Streams;
use super::{Access, Method, Response as Told, Route, Serves, Services};

/// The routes of a listener that serves all of `serves`; all other paths are
/// refused with 404, all other methods with 405.
pub(super) fn router(serves: &BTreeSet<Serves>, services: &Services) -> Router {
    let own = serves.iter().filter_map(|&serves| own(serves, services));
    let others = services.routes.iter();
    let others = others.filter(|route| serves.contains(&route.serves));
    let has_console = serves.contains(&Serves::Console);
    let others = others.filter(|route| !(has_console && route.serves == Serves::PublicAddressPage));
    own.chain(others.map(|route| (route.path, handed_in(route, &services.readers))))
        .fold(Router::new(), |router, (path, methods)| {
            router.route(path, methods)
        })
        .fallback(nothing)
}

/// The path of this crate's own that belongs to `serves`, and what answers there.
fn own(serves: Serves, services: &Services) -> Option<(&'static str, MethodRouter)> {
    match serves {
        Serves::Health => Some((HEALTH, get(async || "OK"))),
        Serves::Ready => {
            let readiness = services.readiness.clone();
            Some(("/ready", get(async move || ready(&readiness))))
        }
        Serves::Metrics => {
            let metrics = services.metrics.clone();
            let methods = get(async move || exposition(&metrics)).layer(CompressionLayer::new());
            Some(("/metrics", methods))
        }
        Serves::Console | Serves::PublicAddress | Serves::PublicAddressPage | Serves::Version => {
            None
        }
    }
}

/// Answers a route that was handed in, for those who may ask.
fn handed_in(route: &Route, readers: &Readers) -> MethodRouter {
    let (path, access) = (route.path, route.access);
    let (handler, readers) = (route.handler.clone(), readers.clone());
    let respond = async move |Extension(client),
                              ends: Option<Extension<Ends>>,
                              streams: Option<Extension<Streams>>,
                              fields: HeaderMap,
                              RawQuery(query)| {
        let Extension(ends) = ends.unwrap_or_default();
        if let Err(refusal) = admit(access, client, ends, &readers, &fields) {
            return refusal.at(path);
        }
        let request = Request::new(query.unwrap_or_default(), ends.peer, &fields);
        let mut response = match (handler.respond(request).await, streams) {
            (Told::Events(events), Some(Extension(streams))) => streams.open(events),
            (told, _) => told.into_response(),
        };
        if access == Access::Neighbors {
            response.headers_mut().extend(PRECAUTIONS.clone());
        }
        response
    };
    let methods = match route.method {
        Method::Get => get(respond),
        Method::Post => post(respond),
    };
    match route.refusal {
        Some(refusal) => methods.fallback(async move || (StatusCode::METHOD_NOT_ALLOWED, refusal)),
        None if is_api(path) => methods.fallback(async move |method: axum::http::Method| {
            let detail = format!("the method {method} is not allowed for this path");
            problem(StatusCode::METHOD_NOT_ALLOWED, &detail, None)
        }),
        None => methods,
    }
}

/// Says that there is nothing at a path.
async fn nothing(uri: Uri) -> Response {
    match is_api(uri.path()) {
        true => problem(StatusCode::NOT_FOUND, "there is no such path", None),
        false => StatusCode::NOT_FOUND.into_response(),
    }
}

/// Checks whether a client may ask, by where it is and by the fields of its request.
fn admit(
    access: Access,
    client: Client,
    ends: Ends,
    readers: &Readers,
    fields: &HeaderMap,
) -> Result<(), Refusal> {
    let forbidden = |detail| Err(Refusal::new(StatusCode::FORBIDDEN, detail));
    match access {
        Access::Anyone => Ok(()),
        // Who has it need not be near.
        Access::Neighbors | Access::Local if readers.know(fields)? => Ok(()),
        Access::Neighbors => readers.admit(ends, fields),
        Access::Local if client == Client::Elsewhere => {
            forbidden("this request is allowed only from the server's own host")
        }
        // A browser says which page asks.
        Access::Local if fields.contains_key(ORIGIN) => {
            forbidden("this request is not allowed from a web page")
        }
        // One on this host speaks for whoever asks it.
        Access::Local if PROXIES.iter().any(|field| fields.contains_key(*field)) => {
            forbidden("this request is not allowed through a proxy")
        }
        Access::Local => Ok(()),
        Access::Owner if ends.is_owner() => Ok(()),
        Access::Owner => forbidden(
            "this request is allowed only for root and the server's user, over the server's socket",
        ),
    }
}

/// Says whether the server is ready, and what it waits for if not.
fn ready(readiness: &Readiness) -> Response {
    let unavailable = StatusCode::SERVICE_UNAVAILABLE;
    match readiness.status() {
        Status::Ready => "OK".into_response(),
        Status::Unready(names) => (unavailable, names.join(",")).into_response(),
        Status::ShuttingDown => (unavailable, "Shutting down").into_response(),
    }
}

/// All metrics as text.
fn exposition(metrics: &Metrics) -> Response {
    match metrics.encode() {
        Ok(text) => ([(CONTENT_TYPE, metrics::CONTENT_TYPE)], text).into_response(),
        Err(cause) => {
            error!(target: "plugin", plugin = "prometheus", %cause, "cannot encode metrics");
            (StatusCode::INTERNAL_SERVER_ERROR, "cannot encode metrics").into_response()
        }
    }
}

/// Fields that a proxy adds.
const PROXIES: [&str; 3] = ["forwarded", "x-forwarded-for", "via"];

/// The path that tells that the process is alive.
pub(super) const HEALTH: &str = "/health";
