//! What is found at which path.

use std::future::ready;
use std::pin::Pin;

use portolan_console::{OPENAPI, SCRIPT, STYLE, UNWELL, WELL};
use portolan_telemetry::admin::{Access, Handler, Method, Request, Response, Route, Serves};
use serde::Serialize;

use super::parameters::Fault;
use super::{Console, parameters};

/// What tells people something.
type Telling = Pin<Box<dyn Future<Output = Response> + Send>>;

// === impl Console ===

impl Console {
    /// The pages, and the API below `/api/v1/`.
    pub(crate) fn routes(&self) -> Vec<Route> {
        let told = |path, tell| route(path, self.told(tell));
        vec![
            told("/", |console, _| {
                Box::pin(async move { console.home_page().await })
            }),
            told("/explain", |console, request| {
                Box::pin(async move { console.explain_page(&request).await })
            }),
            told("/records", |console, request| {
                Box::pin(async move { console.records_page(&request).await })
            }),
            asset("/style.css", "text/css", STYLE),
            asset("/live.js", "text/javascript", SCRIPT),
            asset("/well.svg", "image/svg+xml", WELL),
            asset("/unwell.svg", "image/svg+xml", UNWELL),
            asset("/api/v1/openapi.json", "application/json", OPENAPI),
            told("/api/v1/status", |console, request| {
                Box::pin(async move {
                    respond(match parameters::none(&request.query) {
                        Ok(()) => Ok(console.status().await),
                        Err(fault) => Err(fault),
                    })
                })
            }),
            told("/api/v1/explain", |console, request| {
                Box::pin(async move { respond(console.explain(&request).await) })
            }),
            told("/api/v1/records", |console, request| {
                Box::pin(async move { console.tagged_records(&request).await })
            }),
            told("/api/v1/changes", |console, request| {
                Box::pin(ready(respond(console.changes(&request.query))))
            }),
            told("/api/v1/members", |console, request| {
                Box::pin(ready(respond(console.members(&request.query))))
            }),
            told("/api/v1/sources", |console, request| {
                Box::pin(async move { respond(console.sources(&request.query).await) })
            }),
            told("/api/v1/upstreams", |console, request| {
                Box::pin(ready(respond(console.upstreams(&request.query))))
            }),
            told("/api/v1/pools", |console, request| {
                Box::pin(ready(respond(console.pools(&request.query))))
            }),
            told("/api/v1/wan", |console, request| {
                let told =
                    parameters::none(&request.query).map(|()| crate::wan::document(&console.0.wan));
                Box::pin(ready(respond(told)))
            }),
            told("/api/v1/publish", |console, request| {
                Box::pin(ready(respond(console.published(&request.query))))
            }),
            Route {
                method: Method::Post,
                access: Access::Local,
                ..told("/api/v1/publish/confirm", |console, request| {
                    Box::pin(ready(respond(console.confirm(&request.query))))
                })
            },
            Route {
                method: Method::Post,
                access: Access::Local,
                ..told("/api/v1/publish/take-over", |console, request| {
                    Box::pin(async move { respond(console.take_over(&request.query).await) })
                })
            },
            told("/api/v1/events", |console, request| {
                Box::pin(ready(console.events(&request).unwrap_or_else(Fault::told)))
            }),
            Route {
                access: Access::Owner,
                ..told("/api/v1/top", |console, _| {
                    Box::pin(async move { Response::Json(json(&console.asked())) })
                })
            },
            Route {
                method: Method::Post,
                access: Access::Local,
                ..told("/api/v1/flush", |console, request| {
                    Box::pin(ready(console.flush(&request.query)))
                })
            },
        ]
    }

    /// Tells people something at each request.
    fn told(&self, tell: fn(Self, Request) -> Telling) -> Handler {
        let console = self.clone();
        Handler::for_request(move |request| tell(console.clone(), request))
    }

    /// Forgets names of the cache.
    fn flush(&self, query: &str) -> Response {
        match self.0.caches.flush(query) {
            Ok(report) => Response::Json(report),
            Err(detail) => Response::BadParameter { name: None, detail },
        }
    }
}

// === impl Fault ===

impl Fault {
    /// The same for programs.
    pub(super) fn told(self) -> Response {
        let Self { parameter, detail } = self;
        Response::BadParameter {
            name: parameter,
            detail,
        }
    }
}

/// What may be read at a path.
fn route(path: &'static str, handler: Handler) -> Route {
    Route {
        serves: Serves::Console,
        path,
        method: Method::Get,
        access: Access::Neighbors,
        refusal: None,
        handler,
    }
}

/// A part of the pages, and its media type.
fn asset(path: &'static str, kind: &'static str, text: &'static str) -> Route {
    let handler = Handler::new(move |_| ready(Response::Asset(kind, text)));
    route(path, handler)
}

/// A response of the API.
fn respond(told: Result<impl Serialize, Fault>) -> Response {
    match told {
        Ok(told) => Response::Json(json(&told)),
        Err(fault) => fault.told(),
    }
}

/// What has a shape has a JSON form.
pub(super) fn json(told: &impl Serialize) -> String {
    serde_json::to_string(told).unwrap_or_default()
}
