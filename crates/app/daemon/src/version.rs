//! The program's version and build information.

use std::future::ready;

use portolan_telemetry::admin::AdminResponse;
use portolan_telemetry::admin::AdminRoute;
use portolan_telemetry::admin::EndpointKind;
use portolan_telemetry::admin::RouteAccess;
use portolan_telemetry::admin::RouteHandler;
use portolan_telemetry::admin::RouteMethod;

pub(crate) const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The commit that the program was built from, or empty if the build did not record it.
pub(crate) const REVISION: &str = match option_env!("PORTOLAN_REVISION") {
    Some(revision) => revision,
    None => "",
};

/// The build or commit time in RFC 3339, or empty if the build did not record it.
pub(crate) const BUILD_TIME: &str = match option_env!("PORTOLAN_BUILD_TIME") {
    Some(time) => time,
    None => "",
};

/// The Rust version reported as the compiler.
pub(crate) const COMPILER: &str = concat!("rust", env!("CARGO_PKG_RUST_VERSION"));

/// Returns the two lines of `-version`, in the format of CoreDNS.
pub(crate) fn lines() -> [String; 2] {
    let os = std::env::consts::OS;
    let arch = match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    };
    let revision = if REVISION.is_empty() {
        String::new()
    } else {
        format!(", {REVISION}")
    };
    [
        format!("Portolan-{VERSION}"),
        format!("{os}/{arch}, {COMPILER}{revision}"),
    ]
}

/// Returns the Joyride-compatible `/version` route.
pub(crate) fn route() -> AdminRoute {
    AdminRoute {
        serves: EndpointKind::Version,
        path: "/version",
        method: RouteMethod::Get,
        access: RouteAccess::Anyone,
        method_hint: Some("Method not allowed\n"),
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
