//! The admin endpoints that are compatible with external-dns-docker.

use std::future::ready;

use portolan_admin::{
    AdminResponse, AdminRoute, EndpointKind, NamedTokenAccess, RouteAccessLevel, RouteHandler,
    RouteMethod,
};
use portolan_runtime::readiness::{Readiness, ReadinessStatus};

use super::PublisherManager;

/// Returns the `/healthz` and `/readyz` routes.
pub fn routes(publishers: &PublisherManager, readiness: &Readiness) -> Vec<AdminRoute> {
    let get = |serves, path, access, handler| AdminRoute {
        serves,
        path,
        method: RouteMethod::Get,
        access,
        named_tokens: NamedTokenAccess::Full,
        method_hint: None,
        turn: None,
        handler,
    };
    let readiness = readiness.clone();
    let awaited = publishers.clone();
    let is_ready = RouteHandler::new(move |_| {
        ready(match readiness.status() {
            ReadinessStatus::Ready if awaited.are_ready() => AdminResponse::Text("ok\n".to_owned()),
            _ => AdminResponse::Unavailable("not ready\n".to_owned()),
        })
    });
    let is_alive = RouteHandler::new(|_| ready(AdminResponse::Text("ok\n".to_owned())));
    vec![
        get(
            EndpointKind::Health,
            "/healthz",
            RouteAccessLevel::Anyone,
            is_alive,
        ),
        get(
            EndpointKind::Ready,
            "/readyz",
            RouteAccessLevel::Anyone,
            is_ready,
        ),
    ]
}
