//! The editor of the records that change at run time: its API, its page and its forms.
//!
//! An RRset is stored in the [`EditableZone`] that contains its name, if a plugin has one, and
//! otherwise among the custom records.

mod change;
mod custom;
mod edit;
pub(crate) mod form;
mod input;
mod items;
mod operations;
mod page;
mod requests;
pub(crate) mod rrset;
mod shorthand;
pub(crate) mod zone;

use portolan_admin::error::RequestError;
use portolan_admin::handler::{get, handler};
use portolan_admin::{AdminRoute, RouteMethod};

pub use self::edit::{EditAction, RecordEdit, VersionCondition};
pub use self::input::{DEFAULT_TTL, MAX_TTL, domain_name};
pub use self::items::{
    DynamicRrsetItem, RecordChangeReport, describe_change, exact_value, value_texts,
};
pub(crate) use self::operations::operations;
pub use self::requests::{parse_body, path_segment};
pub use self::rrset::{ChangeOrigin, DynamicRrset};
pub use self::zone::{EditableZone, EditableZones, RecordStores, no_zone};
use crate::Console;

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
