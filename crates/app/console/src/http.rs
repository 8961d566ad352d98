//! The HTTP routes of the console and the API.

pub(crate) mod access;
mod clients;
mod events;
pub(crate) mod flush;
pub(crate) mod list;
mod login;
pub(crate) mod parameters;
mod queries;
pub(crate) mod url;

use std::future::ready;
use std::pin::Pin;

use portolan_telemetry::admin::{
    AdminRequest, AdminResponse, AdminRoute, EndpointKind, RouteAccessLevel, RouteHandler,
    RouteMethod,
};
use serde::Serialize;

use self::parameters::UrlParameterError;
use crate::Console;
use crate::page::{HEALTHY_ICON, OPENAPI, SCRIPT, STYLE, UNHEALTHY_ICON};
use crate::status::wan;

/// A boxed future that produces an HTTP response.
pub(crate) type ResponseFuture = Pin<Box<dyn Future<Output = AdminResponse> + Send>>;

impl Console {
    /// Returns the routes of the pages and of the API under `/api/v1/`.
    pub fn routes(&self) -> Vec<AdminRoute> {
        let mut routes = self.basic_routes();
        routes.extend(self.login_routes());
        routes.extend(self.query_log_routes());
        routes.extend(self.client_routes());
        routes.extend(self.blocking_routes());
        routes.extend(self.dynamic_record_routes());
        routes
    }

    /// Returns the routes that need no login.
    fn basic_routes(&self) -> Vec<AdminRoute> {
        let endpoint = |path, handle| route(path, self.handler(handle));
        vec![
            endpoint("/", |console, request| {
                Box::pin(async move { console.home_page(&request).await })
            }),
            endpoint("/explain", |console, request| {
                Box::pin(async move { console.explain_page(&request).await })
            }),
            endpoint("/records", |console, request| {
                Box::pin(async move { console.records_page(&request).await })
            }),
            asset("/style.css", "text/css", STYLE),
            asset("/live.js", "text/javascript", SCRIPT),
            asset("/well.svg", "image/svg+xml", HEALTHY_ICON),
            asset("/unwell.svg", "image/svg+xml", UNHEALTHY_ICON),
            asset("/api/v1/openapi.json", "application/json", OPENAPI),
            endpoint("/api/v1/status", |console, request| {
                Box::pin(async move {
                    respond(match parameters::expect_none(&request.query) {
                        Ok(()) => Ok(console.status().await),
                        Err(error) => Err(error),
                    })
                })
            }),
            endpoint("/api/v1/explain", |console, request| {
                Box::pin(async move { respond(console.explain(&request).await) })
            }),
            endpoint("/api/v1/records", |console, request| {
                Box::pin(async move { console.tagged_records(&request).await })
            }),
            endpoint("/api/v1/changes", |console, request| {
                Box::pin(ready(respond(console.changes(&request.query))))
            }),
            endpoint("/api/v1/members", |console, request| {
                Box::pin(ready(respond(console.members(&request.query))))
            }),
            endpoint("/api/v1/sources", |console, request| {
                Box::pin(async move { respond(console.sources(&request.query).await) })
            }),
            endpoint("/api/v1/upstreams", |console, request| {
                Box::pin(ready(respond(console.upstreams(&request.query))))
            }),
            endpoint("/api/v1/pools", |console, request| {
                Box::pin(ready(respond(console.pools(&request.query))))
            }),
            endpoint("/api/v1/wan", |console, request| {
                let document =
                    parameters::expect_none(&request.query).map(|()| wan::document(&console.0.wan));
                Box::pin(ready(respond(document)))
            }),
            endpoint("/api/v1/publish", |console, request| {
                Box::pin(ready(respond(console.published(&request.query))))
            }),
            AdminRoute {
                method: RouteMethod::Post,
                access: RouteAccessLevel::Local,
                ..endpoint("/api/v1/publish/confirm", |console, request| {
                    Box::pin(ready(respond(console.confirm(&request.query))))
                })
            },
            AdminRoute {
                method: RouteMethod::Post,
                access: RouteAccessLevel::Local,
                ..endpoint("/api/v1/publish/take-over", |console, request| {
                    Box::pin(async move { respond(console.take_over(&request.query).await) })
                })
            },
            endpoint("/api/v1/events", |console, request| {
                Box::pin(async move { console.events(&request).await })
            }),
            AdminRoute {
                access: RouteAccessLevel::Owner,
                ..endpoint("/api/v1/top", |console, _| {
                    Box::pin(async move { AdminResponse::Json(json(&console.top_names())) })
                })
            },
            AdminRoute {
                method: RouteMethod::Post,
                access: RouteAccessLevel::Local,
                ..endpoint("/api/v1/flush", |console, request| {
                    Box::pin(ready(console.flush(&request.query)))
                })
            },
        ]
    }

    /// Creates a route that only root, the server's user, the token and a console login may use.
    ///
    /// Other senders get status 401 with an explanation: as problem JSON for a path of the API,
    /// and otherwise as the login page, which then returns to the requested page. An event stream
    /// ends with the login or the token that opened it.
    pub(crate) fn authorized_route(
        &self,
        method: RouteMethod,
        path: &'static str,
        handle: fn(Self, AdminRequest) -> ResponseFuture,
    ) -> AdminRoute {
        if path.starts_with("/api/") {
            return AdminRoute {
                method,
                access: RouteAccessLevel::Authorized,
                ..route(path, self.handler(handle))
            };
        }
        let console = self.clone();
        let handler = RouteHandler::for_request(move |request| match request.identity.author() {
            Some(_) => handle(console.clone(), request),
            None => Box::pin(ready(console.require_login(path, &request))),
        });
        AdminRoute {
            method,
            ..route(path, handler)
        }
    }

    /// Wraps a function as a request handler that receives a clone of this console.
    pub(crate) fn handler(&self, handle: fn(Self, AdminRequest) -> ResponseFuture) -> RouteHandler {
        let console = self.clone();
        RouteHandler::for_request(move |request| handle(console.clone(), request))
    }

    /// Removes the names given in the query string from the caches.
    fn flush(&self, query: &str) -> AdminResponse {
        match self.0.caches.flush(query) {
            Ok(report) => AdminResponse::Json(report),
            Err(detail) => AdminResponse::BadParameter { name: None, detail },
        }
    }
}

impl UrlParameterError {
    /// Converts the error to the API's "bad parameter" response.
    pub(crate) fn into_response(self) -> AdminResponse {
        let Self { parameter, detail } = self;
        AdminResponse::BadParameter {
            name: parameter,
            detail,
        }
    }
}

/// Creates a `GET` route with the console's default access policy.
pub(crate) fn route(path: &'static str, handler: RouteHandler) -> AdminRoute {
    AdminRoute {
        serves: EndpointKind::Console,
        path,
        method: RouteMethod::Get,
        access: RouteAccessLevel::AllowedNetworks,
        method_hint: None,
        handler,
    }
}

/// Creates a route for a static asset of the given media type.
fn asset(path: &'static str, kind: &'static str, text: &'static str) -> AdminRoute {
    let handler = RouteHandler::new(move |_| ready(AdminResponse::Asset(kind, text)));
    route(path, handler)
}

/// Converts a handler's result to a JSON response or an error response.
pub(crate) fn respond(result: Result<impl Serialize, UrlParameterError>) -> AdminResponse {
    match result {
        Ok(result) => AdminResponse::Json(json(&result)),
        Err(error) => error.into_response(),
    }
}

/// Serializes an API value, which cannot fail for these types.
pub(crate) fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).unwrap_or_default()
}
