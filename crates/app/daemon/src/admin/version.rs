//! `/version`: reports the version and the build.

use std::future::ready;

use portolan_admin::{
    AdminResponse, AdminRoute, EndpointKind, NamedTokenAccess, RouteAccessLevel, RouteHandler,
    RouteMethod,
};

use crate::version::{BUILD_TIME, REVISION, VERSION};

/// Returns the `/version` route, compatible with that of Joyride, the DNS server that Portolan
/// replaces.
pub(super) fn route() -> AdminRoute {
    AdminRoute {
        serves: EndpointKind::Version,
        path: "/version",
        method: RouteMethod::Get,
        access: RouteAccessLevel::Anyone,
        named_tokens: NamedTokenAccess::Full,
        method_hint: Some("Method not allowed\n"),
        turn: None,
        handler: RouteHandler::new(|_| ready(AdminResponse::Json(document()))),
    }
}

/// Returns the JSON body of `/version`.
fn document() -> String {
    let or_unknown = |text: &'static str| if text.is_empty() { "unknown" } else { text };
    let info = VersionInfo {
        version: VERSION,
        git_commit: or_unknown(REVISION),
        build_time: or_unknown(BUILD_TIME),
    };
    // Serializing strings cannot fail.
    serde_json::to_string(&info).unwrap_or_default() + "\n"
}

/// The JSON response of `/version`, with Joyride's field names.
#[derive(serde::Serialize)]
struct VersionInfo {
    version: &'static str,
    git_commit: &'static str,
    build_time: &'static str,
}
