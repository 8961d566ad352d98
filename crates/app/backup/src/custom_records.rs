//! The custom records in a restore.

use std::sync::Arc;

use portolan_admin::AdminRequest;
use portolan_admin::error::RequestError;
use portolan_household::SettingKind;
use portolan_inspection::ActiveConfigSnapshot;
use portolan_runtime::BoxFuture;

use crate::{Backup, BackupPart, RestoreReport, RestoreStep};

pub(crate) struct CustomRecordsPart(pub(crate) Arc<ActiveConfigSnapshot>);

impl BackupPart for CustomRecordsPart {
    fn plan(
        &self,
        backup: &Backup,
        _: &AdminRequest,
        report: &mut RestoreReport,
    ) -> Result<Vec<Box<dyn RestoreStep>>, RequestError> {
        let has_records = backup
            .setting_kinds()
            .any(|kind| kind == SettingKind::Records);
        if has_records && self.0.custom_records().next().is_none() {
            let note =
                "The custom records have no effect until you add custom-records to the Corefile.";
            report.notes.push(note.to_owned());
        }
        Ok(Vec::new())
    }

    fn catch_up(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            for source in self.0.custom_records() {
                source.catch_up().await;
            }
        })
    }
}
