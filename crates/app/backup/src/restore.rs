//! Checks a file, and replaces the settings and zones with its content.
//!
//! The zones and the settings are in separate stores. The zones go first, and are changed back if
//! anything fails. The settings go last, in one transaction, because other members get them at once.
//! A notice is stored meanwhile, so that the next start reports a restore that was cut off.
//! Before any of that, what the restore would remove or replace is copied to the state directory.

use std::sync::Arc;

use portolan_admin::error::{RequestError, failure};
use portolan_admin::settings::{wait_for_members, wait_for_settings};
use portolan_admin::{AdminRequest, UploadError};
use portolan_household::SettingKind;
use portolan_inspection::scan;
use portolan_inspection::text::format_timestamp;
use portolan_members::{ChangedSetting, unreachable_member};
use portolan_memory::ensure_room;
use portolan_problems::{Problem, ProblemKind};
use portolan_runtime::clock::{now, unix_time, wall_time};
use portolan_state::{RECOVERY_DIRECTORY, StateDirectory, StoredNotice};

use crate::copy::RestoreCopy;
use crate::create::{Backups, TURN, blocking};
use crate::settings::RestoredSettings;
use crate::{Backup, BackupError, ConvertedBackup, RestoreReport, RestoreStep, settings};

/// A restore that has passed all checks.
struct RestorePlan {
    settings: Arc<RestoredSettings>,
    steps: Vec<Box<dyn RestoreStep>>,
    changes_settings: bool,
    report: RestoreReport,
}

const RESTORE_UNFINISHED: ProblemKind = ProblemKind::warning("restore_unfinished");

/// The memory that the restore of a dynamic record takes, without its text.
const RECORD_BYTES: usize = 1_200;

const NOTHING_CHANGED: &str = "Nothing was changed";

const DAMAGED_SETTINGS: &str = "The stored settings are damaged, so a restore keeps their file under another name. \
                                The password is lost with them, so set it again.";

const WITHOUT_COPY: &str =
    "Without a state directory, a restore keeps no copy of what it replaces.";

const WITHOUT_COREFILE: &str = "A backup does not contain the Corefile. On a new host, copy \
                                that too, with the environment variables that it uses.";

/// Returns the notice of a restore that was cut off, which is raised if the last run has left it. This
/// blocks.
pub fn unfinished_restore(directory: &StateDirectory) -> StoredNotice {
    StoredNotice::new(directory, "restore-unfinished", |date| {
        let title = format!("The restore that began at {date} did not finish.");
        Problem::new(RESTORE_UNFINISHED, "", title)
            .with_detail(
                "Some dynamic records may be those of the backup, while others and the settings \
                 are not.",
            )
            .with_remedy(
                "Restore the backup again. To keep what is there now, run portolan dismiss.",
            )
    })
}

impl Backups {
    /// Takes the file out of a request, and reads it as a backup or as a file of another server.
    pub async fn read_upload(
        &self,
        request: &mut AdminRequest,
    ) -> Result<Arc<ConvertedBackup>, RequestError> {
        let file = match request.upload.take() {
            Some(Ok(file)) => file,
            Some(Err(UploadError::TooLarge)) => return Err(BackupError::TooLarge.into()),
            Some(Err(UploadError::Memory(error))) => return Err(error.into()),
            _ => {
                return Err(failure(
                    400,
                    "the file did not arrive completely: send it again",
                ));
            }
        };
        let plugins = self.converters.clone();
        let converted = blocking(move || match Backup::from_json(&file) {
            Ok(backup) => Ok(ConvertedBackup {
                backup,
                notes: Vec::new(),
            }),
            Err(BackupError::Foreign) => plugins
                .iter()
                .find_map(|plugin| plugin.convert_backup(&file))
                .ok_or(BackupError::Foreign)?
                .map_err(|cause| failure(400, cause)),
            Err(error) => Err(error.into()),
        })
        .await?;
        Ok(Arc::new(converted))
    }

    /// Restores a file or, in a dry run, only reports what would change. Once it has its turn, it
    /// runs to the end even if the client disconnects.
    pub async fn restore(
        &self,
        file: Arc<ConvertedBackup>,
        request: &AdminRequest,
        is_dry_run: bool,
    ) -> Result<RestoreReport, RequestError> {
        let turn = TURN.lock().await;
        let are_settings_lost = self.view.settings.are_lost().await;
        if are_settings_lost {
            wait_for_members(&self.view.settings).await?;
        } else {
            wait_for_settings(&self.view.settings).await?;
        }
        let backups = self.clone();
        let request = request.clone();
        let task = self.tasks.spawn_to_end(async move {
            let _turn = turn;
            let mut plan = backups.plan_restore(&file, &request).await?;
            if !is_dry_run {
                let version = backups.members.settings_version();
                plan = backups.copy_and_restore(&file, plan, &request).await?;
                if plan.changes_settings {
                    let mut notes = backups
                        .members
                        .confirm_on_members(version, &ChangedSetting::All)
                        .await;
                    notes.retain(|note| !plan.report.notes.contains(note));
                    plan.report.notes.extend(notes);
                }
            }
            plan.report
                .notes
                .extend(are_settings_lost.then(|| DAMAGED_SETTINGS.to_owned()));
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

    /// Checks the whole file.
    async fn plan_restore(
        &self,
        file: &Arc<ConvertedBackup>,
        request: &AdminRequest,
    ) -> Result<RestorePlan, RequestError> {
        let backups = self.clone();
        let file = Arc::clone(file);
        let request = request.clone();
        blocking(move || backups.compare_with(&file, &request)).await
    }

    fn compare_with(
        &self,
        file: &Arc<ConvertedBackup>,
        request: &AdminRequest,
    ) -> Result<RestorePlan, RequestError> {
        let parts = self.backup_parts();
        let current = self.view.settings.snapshot();
        let mut report = RestoreReport::default();
        let settings = settings::check(file, &current, &mut report)?;
        let zone_bytes: usize = file
            .backup
            .zones
            .iter()
            .flat_map(|zone| &zone.records)
            .map(|record| RECORD_BYTES + 4 * record.len())
            .sum();
        ensure_room(settings.compare(&current, &mut report) + zone_bytes)?;
        settings.ensure_room_for_expressions(&current)?;
        let changes_settings = !report.changes.is_empty();
        let mut steps = Vec::new();
        for part in &parts {
            steps.extend(part.plan(&file.backup, request, &mut report)?);
        }
        for member in self.view.clusters.members() {
            if changes_settings && !member.state.is_live() {
                report.notes.push(unreachable_member(&member.name));
            }
        }
        // The file of another server has its own note about this.
        let is_new_host = !current
            .active(now())
            .any(|setting| SettingKind::of(setting.key).is_some());
        if is_new_host && changes_settings && file.notes.is_empty() {
            report.notes.push(WITHOUT_COREFILE.to_owned());
        }
        report.notes.extend(file.notes.iter().cloned());
        if report.replaces_any() && self.view.settings.directory().path().is_none() {
            report.notes.push(WITHOUT_COPY.to_owned());
        }
        Ok(RestorePlan {
            settings: Arc::new(settings),
            steps,
            changes_settings,
            report,
        })
    }

    /// Keeps a copy of what a plan would remove or replace, and then carries the plan out.
    async fn copy_and_restore(
        &self,
        file: &Arc<ConvertedBackup>,
        plan: RestorePlan,
        request: &AdminRequest,
    ) -> Result<RestorePlan, RequestError> {
        if !plan.report.replaces_any() || self.view.settings.directory().path().is_none() {
            return self.apply_restore(file, plan, request).await;
        }
        let backups = self.clone();
        let replacement = Arc::clone(file);
        let copy = blocking(move || backups.save_copy(&replacement.backup))
            .await
            .map_err(|error| with_outcome(error, NOTHING_CHANGED))?;
        let advice = copy.advice(&self.view.host());
        let applied = self.apply_restore(file, plan, request).await;

        // Attempts that have changed nothing must not push out the earlier copies.
        let has_changed = applied.is_ok() || self.unfinished_restore.title().is_some();
        let tidy = if has_changed {
            RestoreCopy::remove_oldest
        } else {
            RestoreCopy::remove
        };
        // The task fails only if the runtime is shutting down.
        drop(scan::run(move || tidy(&copy)).await);
        match applied {
            Ok(mut plan) => {
                plan.report.notes.push(advice);
                Ok(plan)
            }
            Err(error) if has_changed => Err(with_outcome(error, &advice)),
            Err(error) => Err(error),
        }
    }

    /// Stores the settings, and the zones that a restore of `replacement` replaces. This blocks.
    fn save_copy(&self, replacement: &Backup) -> Result<RestoreCopy, RequestError> {
        let settings = &self.view.settings;
        let directory = settings
            .directory()
            .prepare(Some(RECOVERY_DIRECTORY))
            .map_err(|error| failure(507, error))?;
        let mut backup = Backup::from_settings(&[]);
        backup.created = Some(format_timestamp(wall_time()));
        backup.settings = settings::for_backup(&settings.snapshot())?;
        for part in self.backup_parts() {
            backup.zones.extend(part.replaced_zones(replacement));
        }
        RestoreCopy::save(&directory, &backup).map_err(|error| {
            let detail = format!(
                "cannot keep a copy of the previous state in {}: {error}. Free space on the disk",
                directory.display()
            );
            failure(507, detail)
        })
    }

    /// Carries out a plan, and returns it as it was finally made.
    async fn apply_restore(
        &self,
        file: &Arc<ConvertedBackup>,
        mut plan: RestorePlan,
        request: &AdminRequest,
    ) -> Result<RestorePlan, RequestError> {
        if !plan.steps.is_empty() || self.view.settings.are_lost().await {
            self.update_notice(|notice| notice.store(unix_time())).await;
        }
        let mut has_replaced = false;
        let applied = async {
            if self.view.settings.are_lost().await {
                self.view.settings.replace_if_lost().await?;
                has_replaced = true;
            }
            for part in self.backup_parts() {
                has_replaced |= part.replace_damaged(&file.backup).await?;
            }
            if has_replaced {
                let notes = std::mem::take(&mut plan.report.notes);
                plan = self.plan_restore(file, request).await?;
                plan.report.notes = notes;
            }
            self.write_changes(&file.backup, &mut plan, request).await
        };
        match applied.await {
            Err(error) if has_replaced => {
                self.update_notice(|notice| notice.raise(unix_time())).await;
                Err(with_outcome(
                    error,
                    "The damaged files were set aside, however: restore again",
                ))
            }
            applied => applied.map(|()| plan),
        }
    }

    async fn write_changes(
        &self,
        backup: &Backup,
        plan: &mut RestorePlan,
        request: &AdminRequest,
    ) -> Result<(), RequestError> {
        let author = request.identity.author_name();
        for (index, step) in plan.steps.iter().enumerate() {
            if let Err(error) = step.apply().await {
                // The failed step is included, because only its reply may have been lost.
                return Err(self.undo(&plan.steps[..=index], error).await);
            }
        }
        // Even without a difference, this writes the file again if it was deleted.
        if plan.changes_settings || !backup.settings.is_empty() {
            let store = &self.view.settings;
            store.open().await;
            let settings = Arc::clone(&plan.settings);
            let update = store.update(&author, move |current, edits| {
                settings.add_edits(current, edits);
                Ok(())
            });
            if let Err(error) = update.await {
                return Err(self.undo(&plan.steps, error).await);
            }
            for part in self.backup_parts() {
                part.catch_up().await;
            }
            if !store.are_stored() {
                let note = "The settings last only until the server stops. Run portolan status to see why.";
                plan.report.notes.push(note.to_owned());
            }
        }
        clear_stored_notices(self.view.settings.directory()).await;
        let changes = plan
            .report
            .changes
            .iter()
            .map(|change| change.summary())
            .collect::<Vec<_>>()
            .join("; ");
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

    /// Takes back `steps` after an error, and returns the error with what has become of them.
    async fn undo(&self, steps: &[Box<dyn RestoreStep>], error: RequestError) -> RequestError {
        let mut is_undone = true;
        for step in steps.iter().rev() {
            is_undone &= step.undo().await;
        }
        self.update_notice(move |notice| match notice.title() {
            _ if !is_undone => notice.raise(unix_time()),
            // An earlier restore is still unfinished.
            Some(_) => {}
            None => drop(notice.clear()),
        })
        .await;
        let outcome = if is_undone {
            NOTHING_CHANGED
        } else {
            "The settings are unchanged, but some dynamic records may have been restored: \
                      remove the cause, and restore again"
        };
        with_outcome(error, outcome)
    }

    async fn update_notice(&self, update: impl FnOnce(&StoredNotice) + Send + 'static) {
        let notice = self.unfinished_restore.clone();
        // The task fails only if the runtime is shutting down.
        drop(scan::run(move || update(&notice)).await);
    }
}

fn with_outcome(error: RequestError, outcome: &str) -> RequestError {
    let (status, detail) = error.into_parts();
    failure(
        status,
        format!("{}. {outcome}", detail.trim_end_matches('.')),
    )
}

/// Removes the stored notices about lost data, and returns their titles.
pub async fn clear_stored_notices(directory: &StateDirectory) -> Vec<String> {
    let directory = directory.clone();
    let cleared = scan::run(move || {
        StoredNotice::all(&directory)
            .iter()
            .filter_map(StoredNotice::clear)
            .collect()
    });
    cleared.await.unwrap_or_default()
}
