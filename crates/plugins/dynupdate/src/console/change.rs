//! Changes to dynamic records, for the API and for the forms of the console.

use portolan_console::active::ActiveConfigSnapshot;
use portolan_console::http::error::RequestError;
use portolan_proto::{Name, Rtype};
use portolan_telemetry::admin::AdminRequest;

use super::items::RecordChangeReport;
use super::zones::{ListedDynamicZone, no_zone};
use crate::{EditAction, RecordEdit, Refusal, RefusalKind, StoreLocation, VersionCondition};

/// One RRset of a dynamic zone, which need not exist.
pub(super) struct RrsetTarget<'l> {
    pub(super) zone: ListedDynamicZone<'l>,
    pub(super) name: Name,
    pub(super) rtype: Rtype,
}

impl<'l> RrsetTarget<'l> {
    /// Finds the dynamic zone of a name.
    pub(super) fn find(
        layout: &'l ActiveConfigSnapshot,
        (name, rtype): (Name, Rtype),
    ) -> Result<Self, RequestError> {
        match ListedDynamicZone::enclosing(layout, &name)? {
            Some(zone) => Ok(Self { zone, name, rtype }),
            None => Err(no_zone(layout, &name, "is not in")),
        }
    }

    /// Changes the RRset on behalf of the sender of `request`. The zone logs the change.
    pub(super) async fn change(
        &self,
        action: EditAction,
        condition: VersionCondition,
        request: &AdminRequest,
    ) -> Result<RecordChangeReport, RequestError> {
        let (name, rtype) = (&self.name, self.rtype);
        let needs_rrset = matches!(
            condition,
            VersionCondition::Exists | VersionCondition::OneOf(_)
        );
        let author = request.identity.author().map(|author| author.to_string());
        let edit = RecordEdit {
            name: name.clone(),
            rtype,
            action,
            condition,
            author: author.unwrap_or_default(),
            client: request.client,
        };
        let (has_changed, after) = match self.zone.handle.edit(edit).await {
            Ok(outcome) => (outcome.has_changed, outcome.after),
            // A repeated deletion succeeds, so that status 404 always means a wrong zone.
            Err(refusal) if refusal.kind == RefusalKind::NotFound && !needs_rrset => (false, None),
            Err(refusal) => return Err(self.failure(refusal)),
        };
        let after = after.map(|set| self.zone.item(name, &set, true));
        Ok(RecordChangeReport::new(name, rtype, has_changed, after))
    }

    fn failure(&self, refusal: Refusal) -> RequestError {
        let status = match refusal.kind {
            RefusalKind::Malformed | RefusalKind::UnsupportedType | RefusalKind::TooLarge => 400,
            RefusalKind::NotPermitted => 403,
            RefusalKind::UnknownZone | RefusalKind::OutsideZone => 404,
            RefusalKind::OtherSource | RefusalKind::Conflict | RefusalKind::ZoneFull => 409,
            RefusalKind::StaleVersion | RefusalKind::NotFound | RefusalKind::Prerequisite(_) => 412,
            RefusalKind::NotReady => 503,
            RefusalKind::StoreFailed => match self.zone.handle.status().location {
                // A change whose reply was lost may have reached etcd.
                StoreLocation::Etcd(_) => 503,
                StoreLocation::Memory | StoreLocation::Database(_) => 507,
            },
        };
        let detail = match refusal.hint {
            Some(hint) => format!("{}. {hint}", refusal.reason),
            None => refusal.reason,
        };
        RequestError::Server { status, detail }
    }
}
