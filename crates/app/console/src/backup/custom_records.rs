//! The custom records in a restore.

use std::sync::Arc;

use portolan_household::record::CustomRrset;
use portolan_telemetry::admin::AdminRequest;

use super::{Backup, BackupPart, RestoreReport, RestoreStep, SettingKind, failure};
use crate::http::error::RequestError;
use crate::{ActiveConfigSnapshot, BoxFuture};

pub(super) struct CustomRecordsPart(pub(super) Arc<ActiveConfigSnapshot>);

const KIND: SettingKind = SettingKind {
    prefix: "record/",
    label: "Custom records",
    check: CustomRrset::check_setting,
};

impl BackupPart for CustomRecordsPart {
    fn setting_kinds(&self) -> &'static [SettingKind] {
        &[KIND]
    }

    fn plan(
        &self,
        backup: &Backup,
        _: &AdminRequest,
        report: &mut RestoreReport,
    ) -> Result<Vec<Box<dyn RestoreStep>>, RequestError> {
        let notes = CustomRrset::check_together(backup.below(KIND.prefix));
        report
            .notes
            .extend(notes.map_err(|error| failure(400, error))?);
        if backup.below(KIND.prefix).next().is_some() && self.0.custom_records().next().is_none() {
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
