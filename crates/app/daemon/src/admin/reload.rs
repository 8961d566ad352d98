//! `/reload`: applies the configuration file for `portolan reload`, and responds with the result.

use portolan_admin::handler::{handler, json};
use portolan_admin::url::form_field;
use portolan_admin::{
    AdminResponse, AdminRoute, EndpointKind, NamedTokenAccess, RouteAccessLevel, RouteMethod,
};
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, oneshot};

use crate::load::redact;

/// The path of the route.
pub const RELOAD_PATH: &str = "/reload";

/// The number of requests that can be queued. Further ones wait with their connections.
pub(crate) const MAX_QUEUED_RELOADS: usize = 1;

/// The response to a successful reload.
#[derive(Debug, Serialize, Deserialize)]
pub struct ReloadReport {
    /// A sentence that names the configuration in effect.
    pub text: String,
    /// The warnings about that configuration.
    pub warnings: Vec<String>,
}

/// A request that waits for the result of a reload.
pub(crate) struct ReloadRequest {
    /// The [`full_path`] of the file that the sender expects the server to read, if it names one.
    pub(crate) file: Option<String>,
    pub(crate) reply: oneshot::Sender<anyhow::Result<ReloadReport>>,
}

/// Returns a form of `path` that means the same in every working directory.
pub fn full_path(path: &str) -> String {
    let full = std::fs::canonicalize(path).or_else(|_| std::path::absolute(path));
    full.map_or_else(|_| path.to_owned(), |full| full.display().to_string())
}

/// Returns the route, which passes each request to the receiver of `requests`.
pub(super) fn route(requests: &mpsc::Sender<ReloadRequest>) -> AdminRoute {
    AdminRoute {
        serves: EndpointKind::Health,
        path: RELOAD_PATH,
        method: RouteMethod::Post,
        // The errors quote the file, and these are the users who can send a signal too.
        access: RouteAccessLevel::Owner,
        named_tokens: NamedTokenAccess::Full,
        method_hint: None,
        turn: None,
        handler: handler(requests, async |requests, request| {
            reload(&requests, form_field(&request.query, "file")).await
        }),
    }
}

async fn reload(requests: &mpsc::Sender<ReloadRequest>, file: Option<String>) -> AdminResponse {
    let (reply, result) = oneshot::channel();
    // A failure drops `reply`, which ends the wait.
    drop(requests.send(ReloadRequest { file, reply }).await);
    let detail = match result.await {
        Ok(Ok(report)) => return AdminResponse::Json(json(&report)),
        Ok(Err(error)) => redact(&format!(
            "{error:#}\nThe previous configuration is still in use."
        )),
        Err(_closed) => "The server is shutting down.".to_owned(),
    };
    AdminResponse::Problem {
        status: 409,
        detail,
    }
}
