//! Marks a host of the cluster as often off, so that its absence is no alarm.

use std::time::Duration;

use portolan_admin::error::{RequestError, failure};
use portolan_admin::fields::Fields;
use portolan_admin::handler::{handler, respond};
use portolan_admin::{AdminRequest, AdminResponse, AdminRoute, RouteMethod};
use portolan_cluster::{Absence, AbsentHost};
use portolan_household::host::often_off_hosts;
use portolan_runtime::clock::now;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

use crate::console::Console;
use crate::household::{ChangeFailure, change_household};
use crate::page::notice::Notice;

#[derive(Deserialize, JsonSchema)]
pub(super) struct HostParameters {
    /// The name of the host, as the list of members has it.
    name: String,
}

/// The result of marking a host.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct HostMarkReport {
    /// The result in a sentence.
    pub text: String,
}

/// The cluster reads the marks about once a second.
const EFFECT_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(super) fn often_off_routes(console: &Console) -> [AdminRoute; 3] {
    let api = |is_often_off| {
        handler(console, move |console, request| async move {
            respond(mark(&console, &request, &request.query, is_often_off).await)
        })
    };
    let form = handler(console, async |console, request| {
        submit(&console, &request).await
    });
    [
        console.authorized_route(RouteMethod::Post, "/api/v1/members/often-off", api(true)),
        console.authorized_route(RouteMethod::Post, "/api/v1/members/always-on", api(false)),
        console.authorized_route(RouteMethod::Post, "/often-off", form),
    ]
}

/// Returns the names of the hosts whose absence is an alarm, if this server can mark them.
pub(crate) fn markable_hosts(console: &Console) -> Vec<String> {
    if !console.view.settings.accept_changes() {
        return Vec::new();
    }
    console
        .view
        .clusters
        .absent_hosts()
        .into_iter()
        .filter(|host| host.absence == Absence::Unexpected)
        .map(|host| host.status.name)
        .collect()
}

async fn submit(console: &Console, request: &AdminRequest) -> AdminResponse {
    match mark(console, request, &request.body, true).await {
        Ok(report) => console.redirect_with(request, "", Notice::success(report.text)),
        Err(error) => console.error_page(request, error),
    }
}

async fn mark(
    console: &Console,
    request: &AdminRequest,
    fields: &str,
    is_often_off: bool,
) -> Result<HostMarkReport, RequestError> {
    let HostParameters { name } = Fields::parse_verbatim(fields)?.finish()?;
    let settings = &console.view.settings;
    if !settings.accept_changes() {
        let detail =
            "this server keeps no settings: add custom-records to the Corefile of each member";
        return Err(failure(409, detail));
    }
    let is_known = console
        .view
        .clusters
        .hosts()
        .iter()
        .any(|host| host.name == name);
    if !is_known && !often_off_hosts(&settings.snapshot(), now()).contains(&name) {
        return Err(failure(
            409,
            format!("no host is called {name:?}: portolan members lists the names"),
        ));
    }

    let author = request.identity.author_name();
    let host = name.clone();
    change_household(settings, &author, move |draft| {
        Ok::<_, ChangeFailure>(draft.set_often_off(&host, is_often_off)?)
    })
    .await?;
    await_effect(console, &name, is_often_off).await;

    let text = if is_often_off {
        format!("{name} is marked as often off. No member warns while it is absent.")
    } else {
        format!("The members warn again while {name} is absent.")
    };
    Ok(HostMarkReport { text })
}

/// Waits a moment for the cluster to read the mark, so that the next page no longer has the old problem.
async fn await_effect(console: &Console, name: &str, is_often_off: bool) {
    let is_outdated = |host: &AbsentHost| {
        host.status.name == name && (host.absence == Absence::OftenOff) != is_often_off
    };
    let wait = async {
        while console.view.clusters.absent_hosts().iter().any(is_outdated) {
            sleep(POLL_INTERVAL).await;
        }
    };
    // The mark is stored, and takes effect all the same.
    _ = timeout(EFFECT_TIMEOUT, wait).await;
}
