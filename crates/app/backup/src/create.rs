//! Makes a backup.

use std::sync::Arc;

use portolan_admin::error::{RequestError, failure};
use portolan_admin::settings::wait_for_settings;
use portolan_cluster::MemberState;
use portolan_inspection::text::format_timestamp;
use portolan_inspection::{ServerView, scan};
use portolan_members::MemberReporter;
use portolan_memory::ensure_room;
use portolan_runtime::Tasks;
use portolan_runtime::clock::wall_time;
use portolan_state::StoredNotice;
use tokio::sync::Mutex;

use crate::custom_records::CustomRecordsPart;
use crate::file::Backup;
use crate::part::{BackupConverter, BackupPart, BackupPlugin};
use crate::settings;
use crate::upstreams::UpstreamsPart;

/// Held during a backup or a restore, so that neither sees half of a restore.
pub(crate) static TURN: Mutex<()> = Mutex::const_new(());

const EMPTY_MEMBER: &str =
    "this member has no settings and reaches no other member: make the backup on another one";

/// The maker and restorer of backups.
#[derive(Clone)]
pub struct Backups {
    /// The running server.
    pub view: Arc<ServerView>,
    /// The reporter that confirms a restore on the other members.
    pub members: Arc<MemberReporter>,
    /// The plugins that have a part in a backup.
    pub plugins: Vec<Arc<dyn BackupPlugin>>,
    /// The plugins that read the files of other servers.
    pub converters: Vec<Arc<dyn BackupConverter>>,
    /// The notice that is stored during a restore.
    pub unfinished_restore: StoredNotice,
    /// The tasks in which a restore runs to its end.
    pub tasks: Tasks,
}

impl Backups {
    /// Returns the content of a new backup file.
    pub async fn back_up(&self) -> Result<String, RequestError> {
        let turn = TURN.lock().await;
        wait_for_settings(&self.view.settings).await?;
        let backups = self.clone();
        blocking(move || {
            let _turn = turn;
            let mut backup = Backup::from_settings(&[]);
            backup.created = Some(format_timestamp(wall_time()));
            let settings = backups.view.settings.snapshot();
            for part in backups.backup_parts() {
                backup.zones.extend(part.zones()?);
            }
            backup.settings = settings::for_backup(&settings)?;
            let members = backups.view.clusters.members();
            let is_alone = !members.is_empty()
                && members
                    .iter()
                    .all(|member| member.state != MemberState::Alive);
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

    pub(crate) fn backup_parts(&self) -> Vec<Box<dyn BackupPart>> {
        let config = Arc::clone(&self.view.active_config.load());
        let mut parts: Vec<_> = self
            .plugins
            .iter()
            .filter_map(|plugin| plugin.backup_part(&config))
            .collect();
        parts.push(Box::new(CustomRecordsPart(config)));
        parts.push(Box::new(UpstreamsPart(Arc::clone(&self.view.upstreams))));
        parts
    }
}

pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, RequestError> + Send + 'static,
) -> Result<T, RequestError> {
    scan::run(work).await.map_err(|error| failure(500, error))?
}
