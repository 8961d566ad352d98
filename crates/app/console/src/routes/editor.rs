//! The API, the page and the forms of the record editor.

pub(super) mod form;
pub(super) mod operations;
mod page;
mod requests;
mod shorthand;

use portolan_admin::error::RequestError;
use portolan_admin::handler::{get, handler};
use portolan_admin::{AdminRoute, RouteMethod};

use crate::console::Console;

/// The path of one RRset.
const RRSET_PATH: &str = "/api/v1/records/{name}/{type}";

impl Console {
    /// Reading the records needs no login, because the list of records shows them too.
    pub(crate) fn editor_routes(&self) -> Vec<AdminRoute> {
        let form = handler(self, async |console, request| {
            console.submit_record_form(&request).await
        });
        let mut routes = vec![
            get(RRSET_PATH, self, async |console, request| {
                console
                    .get_rrset(&request)
                    .unwrap_or_else(RequestError::into_response)
            }),
            get("/record", self, async |console, request| {
                console.record_page(&request).await
            }),
            self.authorized_route(RouteMethod::Post, "/record", form),
        ];
        for method in [RouteMethod::Put, RouteMethod::Patch, RouteMethod::Delete] {
            let change = handler(
                &(self.clone(), method),
                async |(console, method), request| {
                    let response = console.change_rrset(method, &request).await;
                    response.unwrap_or_else(RequestError::into_response)
                },
            );
            routes.push(self.authorized_route(method, RRSET_PATH, change));
        }
        routes
    }
}
