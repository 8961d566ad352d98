//! Backups of the settings and the dynamic zones.
//!
//! `file` defines the format, and `restore` checks and applies a file. The household crate checks the
//! settings, and a feature contributes its zones through a [`BackupPart`].

mod custom_records;
pub(crate) mod file;
pub mod part;
pub(crate) mod report;
mod restore;
mod settings;

use std::sync::Arc;

use portolan_admin::error::{RequestError, failure};
use portolan_admin::settings::wait_for_settings;
use portolan_memory::ensure_room;
use portolan_runtime::clock::wall_time;
use tokio::sync::Mutex;

use self::custom_records::CustomRecordsPart;
pub use self::file::{Backup, BackupError, BackupSetting, BackupZone, MAX_FILE_BYTES};
pub use self::part::{BackupPart, ConvertedBackup, RestoreStep};
pub use self::report::{RestoreChange, RestoreReport};
pub use self::restore::unfinished_restore;
use crate::text::format_timestamp;
use crate::{Console, scan};

/// Held during a backup or a restore, so that neither sees half of a restore.
static TURN: Mutex<()> = Mutex::const_new(());

const EMPTY_MEMBER: &str =
    "this member has no settings and reaches no other member: make the backup on another one";

/// Returns the error for an entry of a backup that cannot be restored.
pub fn invalid_entry(entry: &str, cause: impl AsRef<str>) -> RequestError {
    let (entry, cause) = (String::from_iter(entry.chars().take(200)), cause.as_ref());
    failure(
        400,
        format!("cannot restore {entry:?}: {cause}. Correct the entry in the file, or remove it"),
    )
}

impl Console {
    /// Returns the content of a new backup file.
    pub(crate) async fn back_up(&self) -> Result<String, RequestError> {
        let turn = TURN.lock().await;
        wait_for_settings(&self.view.settings).await?;
        let console = self.clone();
        blocking(move || {
            let _turn = turn;
            let mut backup = Backup::from_settings(&[]);
            backup.created = Some(format_timestamp(wall_time()));
            let settings = console.view.settings.snapshot();
            for part in console.backup_parts() {
                backup.zones.extend(part.zones()?);
            }
            backup.settings = settings::for_backup(&settings)?;
            let members = console.view.clusters.members();
            let is_alone =
                !members.is_empty() && members.iter().all(|member| member.state != "alive");
            if is_alone && backup.is_empty() {
                return Err(failure(503, EMPTY_MEMBER));
            }
            // The text grows by doubling.
            ensure_room(2 * backup.text_bytes())?;
            let file = backup.to_json();
            Backup::check_outline(file.as_bytes()).map_err(|error| {
                failure(
                    507,
                    format!("{error}: stop the server and copy its state directory instead"),
                )
            })?;
            Ok(file)
        })
        .await
    }

    fn backup_parts(&self) -> Vec<Box<dyn BackupPart>> {
        let config = Arc::clone(&self.view.active_config.load());
        let mut parts = Vec::from_iter(
            self.plugins
                .backup
                .iter()
                .filter_map(|it| it.backup_part(&config)),
        );
        parts.push(Box::new(CustomRecordsPart(config)));
        parts
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, RequestError> + Send + 'static,
) -> Result<T, RequestError> {
    scan::run(work).await.map_err(|error| failure(500, error))?
}

impl From<BackupError> for RequestError {
    fn from(error: BackupError) -> Self {
        match error {
            BackupError::TooLarge => failure(413, error),
            BackupError::Memory(error) => error.into(),
            _ => failure(400, error),
        }
    }
}
