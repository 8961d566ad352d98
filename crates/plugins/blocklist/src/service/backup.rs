//! The household's settings in a restore.

use portolan_admin::AdminRequest;
use portolan_admin::error::RequestError;
use portolan_backup::{Backup, BackupPart, RestoreReport, RestoreStep};
use portolan_household::SettingKind;
use portolan_runtime::BoxFuture;

use super::BlocklistService;

impl BackupPart for BlocklistService {
    fn plan(
        &self,
        backup: &Backup,
        _: &AdminRequest,
        report: &mut RestoreReport,
    ) -> Result<Vec<Box<dyn RestoreStep>>, RequestError> {
        if !self.is_configured()
            && backup.setting_kinds().any(|kind| {
                !matches!(
                    kind,
                    SettingKind::Records | SettingKind::Host | SettingKind::Upstreams
                )
            })
        {
            let note = "Lists, rules, clients and groups have no effect until you add blocklist to the Corefile.";
            report.notes.push(note.to_owned());
        }
        Ok(Vec::new())
    }

    fn catch_up(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.refresh_index())
    }
}
