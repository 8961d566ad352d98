//! Stores changes of the household, and reports the changes that have lost to later ones.

use std::sync::Arc;

use portolan_admin::error::{RequestError, failure};
use portolan_household::change::Draft;
use portolan_household::{ChangeError, ChangeErrorKind, Household, Moment};
use portolan_inspection::text::count;
use portolan_problems::{Problem, ProblemKind, ProblemReporter};
use portolan_runtime::clock::now;
use portolan_state::{SettingsError, SharedSettings};

const CHANGE_LOST: ProblemKind = ProblemKind::warning("change_lost");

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
        let now = Moment::now();
        let before = Household::of(settings, now.instant);
        let changed = before.change(now, |draft| {
            let report = request(draft)?;
            ensure_room_for_expressions(&before, draft.household())?;
            Ok::<_, E>(report)
        })?;
        changed
            .edits
            .into_iter()
            .for_each(|edit| edit.add_to(edits));
        Ok(changed.report)
    });
    update.await
}

/// Fails if a change adds regular expressions that do not fit into the memory, and so would have no effect.
fn ensure_room_for_expressions(before: &Household, after: &Household) -> Result<(), ChangeError> {
    before
        .ensure_room_for_expressions(after.expressions())
        .map_err(|error| ChangeError {
            kind: ChangeErrorKind::Full,
            cause: format!(
                "there is not enough memory for another regular expression: raise the memory \
                 limit of {} MiB, or remove some",
                error.limit_mib
            ),
            remedy: None,
        })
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
    let reporter = ProblemReporter::new();
    let mut snapshots = settings.subscribe();
    loop {
        let snapshot = Arc::clone(&snapshots.borrow_and_update());
        let household = tokio::task::spawn_blocking(move || Household::of(&snapshot, now())).await;
        let lost = household.map_or(0, |household| household.conflicts().len());
        reporter.replace(CHANGE_LOST, (lost > 0).then(|| problem(lost)));
        // The sender lives as long as `settings`.
        drop(snapshots.changed().await);
    }
}

/// Visitors may read problems until a password is set, so this one names no client and no site.
fn problem(lost: usize) -> Problem {
    let title = format!("{} of the settings had no effect.", count(lost, "change"));
    Problem::new(CHANGE_LOST, "", title)
        .with_detail(
            "Two changes contradict each other, usually from different members, and only the \
             later one applies.",
        )
        .with_remedy(
            "Repeat what you still want, and then dismiss the list in the console or with portolan \
             dismiss. Only root and users who have logged in see it.",
        )
}

#[cfg(test)]
mod tests {
    use portolan_admin::accounts::password::PRIVATE_PREFIX;
    use portolan_household::merge::LOST_PREFIX;

    #[test]
    fn backups_leave_out_the_descriptions_of_lost_changes() {
        assert!(LOST_PREFIX.starts_with(PRIVATE_PREFIX));
    }
}
