//! The admin endpoints of external-dns-docker.

use std::future::ready;

use portolan_telemetry::admin::{Access, Handler, Method, Response, Route, Serves};
use portolan_telemetry::readiness::{Readiness, Status};

use super::Publishers;

/// The admin endpoints.
pub(crate) fn routes(publishers: &Publishers, readiness: &Readiness) -> Vec<Route> {
    let get = |serves, path, access, handler| Route {
        serves,
        path,
        method: Method::Get,
        access,
        refusal: None,
        handler,
    };
    let (readiness, awaited) = (readiness.clone(), publishers.clone());
    let is_ready = Handler::new(move |_| {
        ready(match readiness.status() {
            Status::Ready if awaited.are_ready() => Response::Text("ok\n".to_owned()),
            _ => Response::Unavailable("not ready\n".to_owned()),
        })
    });
    let is_alive = Handler::new(|_| ready(Response::Text("ok\n".to_owned())));
    vec![
        get(Serves::Health, "/healthz", Access::Anyone, is_alive),
        get(Serves::Ready, "/readyz", Access::Anyone, is_ready),
    ]
}
