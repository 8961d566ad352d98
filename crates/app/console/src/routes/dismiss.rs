//! Shows and dismisses the changes of the settings that have lost to later ones.

use portolan_admin::error::RequestError;
use portolan_admin::fields::{expect_none, read_or_default};
use portolan_admin::handler::{handler, respond};
use portolan_admin::settings::wait_for_settings;
use portolan_admin::{AdminRequest, AdminResponse, AdminRoute, RouteMethod};
use portolan_backup::clear_stored_notices;
use portolan_household::Conflict;
use portolan_household::merge::MAX_LOST_CHANGES;
use portolan_inspection::scan;
use portolan_inspection::text::count;
use portolan_state::StoredNotice;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::console::Console;
use crate::household::{ChangeFailure, change_household};
use crate::page::notice::Notice;

/// The result of dismissing the changes that have lost.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct DismissalReport {
    /// The result in a sentence.
    pub text: String,
    /// Their descriptions. One request dismisses at most 100.
    pub dismissed: Vec<String>,
}

#[derive(Default, Deserialize)]
struct DismissalForm {
    /// The number of lost changes on the page.
    shown: usize,
}

/// The number of lost changes that are shown and dismissed at once.
const MAX_DESCRIPTIONS: usize = MAX_LOST_CHANGES;

pub(crate) fn dismissal_routes(console: &Console) -> [AdminRoute; 2] {
    let api = handler(console, async |console, request| {
        respond(dismiss(&console, &request).await)
    });
    let form = handler(console, async |console, request| {
        submit_dismissal(&console, &request).await
    });
    [
        console.authorized_route(RouteMethod::Post, "/api/v1/dismiss", api),
        console.authorized_route(RouteMethod::Post, "/dismiss", form),
    ]
}

/// Describes the changes that have lost, if the sender of `request` may see the names in them.
pub(crate) async fn lost_changes(console: &Console, request: &AdminRequest) -> Vec<String> {
    if request.identity.author().is_none() {
        return Vec::new();
    }
    let console = console.clone();
    let described = scan::run(move || {
        let notices = StoredNotice::all(console.view.settings.directory());
        let conflicts = describe(console.view.household().conflicts());
        notices
            .iter()
            .filter_map(StoredNotice::title)
            .chain(conflicts)
            .collect()
    });
    described.await.unwrap_or_default()
}

async fn dismiss(
    console: &Console,
    request: &AdminRequest,
) -> Result<DismissalReport, RequestError> {
    expect_none(&request.query)?;
    // A conflict may be only the first half of another member's changes.
    wait_for_settings(&console.view.settings).await?;
    let author = request.identity.author_name();
    let conflicts = if lost_changes(console, request).await.is_empty() {
        Vec::new()
    } else {
        change_household(&console.view.settings, &author, |draft| {
            Ok::<_, ChangeFailure>(draft.dismiss_conflicts(MAX_DESCRIPTIONS))
        })
        .await?
    };
    let mut dismissed = clear_stored_notices(console.view.settings.directory()).await;
    dismissed.extend(describe(&conflicts));
    let text = match dismissed.len() {
        0 => "There are no lost changes to dismiss.".to_owned(),
        number => format!("Dismissed {}.", count(number, "lost change")),
    };
    if !dismissed.is_empty() {
        tracing::info!(
            plugin = "console",
            author,
            client = request.identity.client(),
            changes = dismissed.join(" "),
            "lost changes dismissed"
        );
    }
    Ok(DismissalReport { text, dismissed })
}

async fn submit_dismissal(console: &Console, request: &AdminRequest) -> AdminResponse {
    let shown = read_or_default::<DismissalForm>(&request.body).shown;
    match dismiss(console, request).await {
        Ok(DismissalReport {
            mut text,
            dismissed,
        }) => {
            // Another change may have lost since the page was loaded.
            if dismissed.len() != shown {
                text = [vec![text], dismissed].concat().join(" ");
            }
            console.redirect_with(request, "", Notice::success(text))
        }
        Err(error) => console.error_page(request, error),
    }
}

fn describe(conflicts: &[Conflict]) -> Vec<String> {
    conflicts
        .iter()
        .take(MAX_DESCRIPTIONS)
        .map(ToString::to_string)
        .collect()
}
