//! Checks a file, and replaces the settings and zones with its content.
//!
//! The zones and the settings are in separate stores. The zones go first, and are changed back if
//! anything fails. The settings go last, in one transaction, because other members get them at once.

use std::sync::Arc;

use portolan_telemetry::admin::{AdminRequest, UploadError};

use super::settings::SettingValues;
use super::{
    Backup, BackupError, ConvertedBackup, RestoreReport, RestoreStep, TURN, blocking, failure,
    settings,
};
use crate::Console;
use crate::http::error::RequestError;

/// A restore that has passed all checks.
struct RestorePlan {
    settings: SettingValues,
    steps: Vec<Box<dyn RestoreStep>>,
    changes_settings: bool,
    report: RestoreReport,
}

impl Console {
    /// Takes the file out of a request, and reads it as a backup or as a file of another server.
    pub(super) async fn read_upload(
        &self,
        request: &mut AdminRequest,
    ) -> Result<Arc<ConvertedBackup>, RequestError> {
        let file = match request.upload.take() {
            Some(Ok(file)) => file,
            Some(Err(UploadError::TooLarge)) => return Err(BackupError::TooLarge.into()),
            _ => {
                return Err(failure(
                    400,
                    "the file did not arrive completely: send it again",
                ));
            }
        };
        let plugins = self.0.plugins.clone();
        let read = blocking(move || match Backup::from_json(&file) {
            Ok(backup) => Ok(ConvertedBackup {
                backup,
                notes: Vec::new(),
            }),
            Err(BackupError::Foreign) => {
                let converted = plugins
                    .iter()
                    .find_map(|plugin| plugin.convert_backup(&file));
                converted
                    .ok_or(BackupError::Foreign)?
                    .map_err(|cause| failure(400, cause))
            }
            Err(error) => Err(error.into()),
        });
        read.await.map(Arc::new)
    }

    /// Restores a file or, in a dry run, only reports what would change. Once it has its turn, it
    /// runs to the end even if the client disconnects.
    pub(super) async fn restore(
        &self,
        file: Arc<ConvertedBackup>,
        request: &AdminRequest,
        is_dry_run: bool,
    ) -> Result<RestoreReport, RequestError> {
        let turn = TURN.lock().await;
        self.wait_for_settings().await?;
        let (console, request) = (self.clone(), request.clone());
        let task = self.0.tasks.spawn_to_end(async move {
            let _turn = turn;
            let mut plan = blocking({
                let (console, file, request) =
                    (console.clone(), Arc::clone(&file), request.clone());
                move || console.plan_restore(&file, &request)
            })
            .await?;
            if !is_dry_run {
                console
                    .apply_restore(&file.backup, &mut plan, &request)
                    .await?;
            }
            let text = match (plan.report.changes.is_empty(), is_dry_run) {
                (true, _) => "The server already matches the file.",
                (false, true) => "Nothing has changed yet. A restore would make these changes.",
                (false, false) => "The file is restored, with these changes.",
            };
            Ok(RestoreReport {
                dry_run: is_dry_run,
                text: text.to_owned(),
                ..plan.report
            })
        });
        task.await.map_err(|error| failure(500, error))?
    }

    /// Checks the whole file. This blocks.
    fn plan_restore(
        &self,
        file: &ConvertedBackup,
        request: &AdminRequest,
    ) -> Result<RestorePlan, RequestError> {
        let (parts, current) = (self.backup_parts(), self.0.settings.snapshot());
        let mut report = RestoreReport::default();
        let settings = settings::check(&file.backup, &current, &mut report)?;
        settings.differences(&current, &mut report);
        let (changes_settings, mut steps) = (!report.changes.is_empty(), Vec::new());
        for part in &parts {
            steps.extend(part.plan(&file.backup, request, &mut report)?);
        }
        for member in self.0.clusters.members() {
            if changes_settings && !matches!(&*member.state, "self" | "alive") {
                let note = format!(
                    "The member {} cannot be reached. It gets the settings when it returns.",
                    member.name
                );
                report.notes.push(note);
            }
        }
        report.notes.extend(file.notes.iter().cloned());
        Ok(RestorePlan {
            settings,
            steps,
            changes_settings,
            report,
        })
    }

    async fn apply_restore(
        &self,
        backup: &Backup,
        plan: &mut RestorePlan,
        request: &AdminRequest,
    ) -> Result<(), RequestError> {
        let author = request
            .identity
            .author()
            .map(|it| it.to_string())
            .unwrap_or_default();
        for (index, step) in plan.steps.iter().enumerate() {
            if let Err(error) = step.apply().await {
                // The failed step is included, because only its reply may have been lost.
                return Err(undo(&plan.steps[..=index], error).await);
            }
        }
        // Even without a difference, this writes the file again if it was deleted.
        if plan.changes_settings || !backup.settings.is_empty() {
            let store = &self.0.settings;
            store.open().await;
            let settings = std::mem::take(&mut plan.settings);
            let update = store.update(&author, move |current, edits| {
                let differences = settings.differences(current, &mut RestoreReport::default());
                differences.into_iter().for_each(|edit| edit.add_to(edits));
                Ok(())
            });
            if let Err(error) = update.await {
                return Err(undo(&plan.steps, error).await);
            }
            for part in self.backup_parts() {
                part.catch_up().await;
            }
            if !store.are_stored() {
                let note = "The settings last only until the server stops. Run portolan status to see why.";
                plan.report.notes.push(note.to_owned());
            }
        }
        let changes = Vec::from_iter(plan.report.changes.iter().map(|it| it.summary())).join("; ");
        let client = request.identity.client();
        tracing::info!(
            plugin = "console",
            author,
            client,
            changes,
            "backup restored"
        );
        Ok(())
    }
}

/// Takes back `steps` after an error, and returns the error with what has become of them.
async fn undo(steps: &[Box<dyn RestoreStep>], error: RequestError) -> RequestError {
    let mut outcome = "Nothing was changed";
    for step in steps.iter().rev() {
        if !step.undo().await {
            outcome = "The settings are unchanged, but some dynamic records may have been restored: \
                       remove the cause, and restore again";
        }
    }
    let (status, detail) = error.into_parts();
    failure(
        status,
        format!("{}. {outcome}", detail.trim_end_matches('.')),
    )
}
