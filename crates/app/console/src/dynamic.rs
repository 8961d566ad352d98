//! The records of `dynupdate`: their API, their forms, and their place in lists and explanations.

mod change;
pub(crate) mod explain;
mod export;
mod failure;
pub(crate) mod form;
mod input;
pub(crate) mod items;
mod page;
mod requests;
pub(crate) mod zones;

use std::future::ready;

use portolan_telemetry::admin::{
    AdminResponse, AdminRoute, RouteAccessLevel, RouteHandler, RouteMethod,
};

use self::failure::RecordFailure;
use crate::Console;
use crate::http::route;

/// The path of one dynamic RRset.
const RRSET_PATH: &str = "/api/v1/records/{name}/{type}";

impl Console {
    /// Returns the routes for dynamic records. Reading them needs no login, because the list of
    /// records shows them too.
    pub(crate) fn dynamic_record_routes(&self) -> Vec<AdminRoute> {
        let get = |path, handle| route(path, self.handler(handle));
        let change = |method| {
            let console = self.clone();
            let handler = RouteHandler::for_request(move |request| {
                let console = console.clone();
                async move { or_problem(console.change_rrset(method, &request).await) }
            });
            AdminRoute {
                method,
                access: RouteAccessLevel::Authorized,
                ..route(RRSET_PATH, handler)
            }
        };
        vec![
            get(RRSET_PATH, |console, request| {
                Box::pin(ready(or_problem(console.get_rrset(&request))))
            }),
            change(RouteMethod::Put),
            change(RouteMethod::Patch),
            change(RouteMethod::Delete),
            get("/api/v1/zones/{zone}/export", |console, request| {
                Box::pin(async move { or_problem(console.export_zone(&request).await) })
            }),
            get("/record", |console, request| {
                Box::pin(ready(console.record_page(&request)))
            }),
            self.authorized_route(RouteMethod::Post, "/record", |console, request| {
                Box::pin(async move { console.submit_record_form(&request).await })
            }),
        ]
    }
}

fn or_problem(result: Result<AdminResponse, RecordFailure>) -> AdminResponse {
    result.unwrap_or_else(RecordFailure::into_response)
}
