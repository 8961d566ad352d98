//! Stores changes of the household, and shows the changes that have lost to later ones.

use std::sync::Arc;

use portolan_admin::error::{RequestError, failure};
use portolan_admin::fields::{expect_none, read_or_default};
use portolan_admin::handler::{handler, respond};
use portolan_admin::settings::wait_for_settings;
use portolan_admin::{AdminRequest, AdminResponse, AdminRoute, RouteMethod};
use portolan_household::change::Draft;
use portolan_household::merge::MAX_LOST_CHANGES;
use portolan_household::{ChangeError, Conflict, Household, Moment};
use portolan_problems::{Problem, ProblemKind, ProblemReporter};
use portolan_runtime::clock::{now, time_of_day};
use portolan_state::{SettingsError, SharedSettings, StoredNotice};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::backup::restore::clear_stored_notices;
use crate::page::notice::Notice;
use crate::text::count;
use crate::{Console, scan};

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

const CHANGE_LOST: ProblemKind = ProblemKind::warning("change_lost");

/// The number of lost changes that are shown and dismissed at once.
const MAX_DESCRIPTIONS: usize = MAX_LOST_CHANGES;

/// Reads both clocks.
pub fn this_moment() -> Moment {
    Moment {
        instant: now(),
        time: time_of_day(),
    }
}

/// Checks and stores a change in the name of `author`, and returns its report. One that fails has no
/// effect.
pub async fn change_household<T, E>(
    settings: &SharedSettings,
    author: &str,
    request: impl FnOnce(&mut Draft) -> Result<T, E> + Send + 'static,
) -> Result<T, E>
where
    T: Send + 'static,
    E: From<ChangeError> + From<SettingsError> + Send + 'static,
{
    let update = settings.update(author, |settings, edits| {
        let now = this_moment();
        let changed = Household::of(settings, now.instant).change(now, request)?;
        changed
            .edits
            .into_iter()
            .for_each(|edit| edit.add_to(edits));
        Ok(changed.report)
    });
    update.await
}

impl Console {
    pub(crate) fn household_routes(&self) -> [AdminRoute; 2] {
        let api = handler(self, async |console, request| {
            respond(console.dismiss(&request).await)
        });
        let form = handler(self, async |console, request| {
            console.submit_dismissal(&request).await
        });
        [
            self.authorized_route(RouteMethod::Post, "/api/v1/dismiss", api),
            self.authorized_route(RouteMethod::Post, "/dismiss", form),
        ]
    }

    /// Describes the changes that have lost, if the sender of `request` may see the names in them.
    pub(crate) async fn lost_changes(&self, request: &AdminRequest) -> Vec<String> {
        if request.identity.author().is_none() {
            return Vec::new();
        }
        let console = self.clone();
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

    async fn dismiss(&self, request: &AdminRequest) -> Result<DismissalReport, RequestError> {
        expect_none(&request.query)?;
        // A conflict may be only the first half of another member's changes.
        wait_for_settings(&self.view.settings).await?;
        let author = request
            .identity
            .author()
            .map(|author| author.to_string())
            .unwrap_or_default();
        let conflicts = match self.lost_changes(request).await.is_empty() {
            true => Vec::new(),
            false => {
                change_household(&self.view.settings, &author, |draft| {
                    Ok::<_, ChangeFailure>(draft.dismiss_conflicts(MAX_DESCRIPTIONS))
                })
                .await?
            }
        };
        let mut dismissed = clear_stored_notices(self.view.settings.directory()).await;
        dismissed.extend(describe(&conflicts));
        let text = match dismissed.len() {
            0 => "There are no lost changes to dismiss.".to_owned(),
            number => format!("Dismissed {}.", count(number, "lost change")),
        };
        if !dismissed.is_empty() {
            let (client, changes) = (request.identity.client(), dismissed.join(" "));
            tracing::info!(
                plugin = "console",
                author,
                client,
                changes,
                "lost changes dismissed"
            );
        }
        Ok(DismissalReport { text, dismissed })
    }

    async fn submit_dismissal(&self, request: &AdminRequest) -> AdminResponse {
        let shown = read_or_default::<DismissalForm>(&request.body).shown;
        match self.dismiss(request).await {
            Ok(DismissalReport {
                mut text,
                dismissed,
            }) => {
                // Another change may have lost since the page was loaded.
                if dismissed.len() != shown {
                    text = [vec![text], dismissed].concat().join(" ");
                }
                self.redirect_with(
                    request,
                    "",
                    Notice {
                        text,
                        ..Notice::default()
                    },
                )
            }
            Err(error) => self.error_page(request, error),
        }
    }
}

/// A failed change of the household, as the error of a request.
pub(crate) struct ChangeFailure(pub(crate) RequestError);

impl From<ChangeError> for ChangeFailure {
    fn from(error: ChangeError) -> Self {
        Self(failure(409, error.cause))
    }
}

impl From<SettingsError> for ChangeFailure {
    fn from(error: SettingsError) -> Self {
        Self(error.into())
    }
}

impl From<ChangeFailure> for RequestError {
    fn from(ChangeFailure(error): ChangeFailure) -> Self {
        error
    }
}

/// Raises a problem for as long as the settings have changes that lost. Never returns.
pub(crate) async fn report_lost_changes(settings: SharedSettings) {
    let (reporter, mut snapshots) = (ProblemReporter::new(), settings.subscribe());
    loop {
        let snapshot = Arc::clone(&snapshots.borrow_and_update());
        let household = tokio::task::spawn_blocking(move || Household::of(&snapshot, now())).await;
        let lost = household.map_or(0, |household| household.conflicts().len());
        reporter.replace(CHANGE_LOST, (lost > 0).then(|| problem(lost)));
        // The sender lives as long as `settings`.
        drop(snapshots.changed().await);
    }
}

/// Anyone may read problems, so this one names no client and no site.
fn problem(lost: usize) -> Problem {
    let title = format!("{} of the settings had no effect.", count(lost, "change"));
    Problem::new(CHANGE_LOST, "", title)
        .with_detail("Two changes contradict each other, usually from different members, and only the later one applies.")
        .with_remedy(
            "Repeat what you still want, and then dismiss the list in the console or with portolan dismiss. \
             Only root and users who have logged in see it.",
        )
}

fn describe(conflicts: &[Conflict]) -> Vec<String> {
    conflicts
        .iter()
        .take(MAX_DESCRIPTIONS)
        .map(ToString::to_string)
        .collect()
}

#[cfg(test)]
mod tests {
    use portolan_household::merge::LOST_PREFIX;

    use crate::accounts::password::PRIVATE_PREFIX;

    #[test]
    fn backups_leave_out_the_descriptions_of_lost_changes() {
        assert!(LOST_PREFIX.starts_with(PRIVATE_PREFIX));
    }
}
