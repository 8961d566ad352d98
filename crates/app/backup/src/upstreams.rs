//! The chosen upstreams in a restore.

use std::sync::Arc;

use portolan_admin::AdminRequest;
use portolan_admin::error::RequestError;
use portolan_household::SettingKind;
use portolan_inspection::upstreams::ChosenUpstreams;
use portolan_runtime::BoxFuture;

use crate::{Backup, BackupPart, RestoreReport, RestoreStep};

pub(crate) struct UpstreamsPart(pub(crate) Arc<ChosenUpstreams>);

impl BackupPart for UpstreamsPart {
    fn plan(
        &self,
        backup: &Backup,
        _: &AdminRequest,
        report: &mut RestoreReport,
    ) -> Result<Vec<Box<dyn RestoreStep>>, RequestError> {
        let has_upstreams = backup
            .setting_kinds()
            .any(|kind| kind == SettingKind::Upstreams);
        if has_upstreams && !self.0.are_enabled() {
            let note = "The upstreams have no effect until you add the line \"settings\" to the forward directive of the Corefile.";
            report.notes.push(note.to_owned());
        }
        if self.0.are_remembered() {
            let note = "This host uses the last known upstreams, which the settings lack. A restore replaces them with \
                        those of the backup, or else of the Corefile.";
            report.notes.push(note.to_owned());
        }
        Ok(Vec::new())
    }

    fn catch_up(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            // The settings are those of the backup now, even where it has less than was last known.
            let choices = self.0.choices();
            self.0.forget(choices.iter().map(|choice| &choice.zone));
            self.0.catch_up().await;
        })
    }
}
