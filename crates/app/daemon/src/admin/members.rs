//! `/members`: lists the members of the cluster.

use std::future::ready;

use portolan_admin::{
    AdminResponse, AdminRoute, EndpointKind, NamedTokenAccess, RouteAccessLevel, RouteHandler,
    RouteMethod, fields,
};
use portolan_cluster::{ActiveClusters, MemberStatus};
use serde::Deserialize;

/// Returns the admin route that lists the members of `clusters`.
pub(super) fn route(clusters: ActiveClusters) -> AdminRoute {
    AdminRoute {
        serves: EndpointKind::Health,
        path: "/members",
        method: RouteMethod::Get,
        access: RouteAccessLevel::Readers,
        named_tokens: NamedTokenAccess::Full,
        method_hint: None,
        turn: None,
        handler: RouteHandler::new(move |query| {
            let members = if fields::read_or_default::<MembersQuery>(&query).absent {
                clusters.hosts()
            } else {
                clusters.members()
            };
            ready(AdminResponse::Json(to_json(&members)))
        }),
    }
}

#[derive(Default, Deserialize)]
struct MembersQuery {
    absent: bool,
}

fn to_json(members: &[MemberStatus]) -> String {
    serde_json::to_string(members).unwrap_or_else(|_| "[]".to_owned())
}
