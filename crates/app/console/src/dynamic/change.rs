//! Changes to dynamic records, for the API and for the forms of the console.

use portolan_dynupdate::{
    EditAction, RecordEdit, Refusal, RefusalKind, StoreLocation, VersionCondition,
};
use portolan_proto::{Name, Rtype};
use portolan_telemetry::admin::{AdminRequest, AdminResponse};

use super::items::{DynamicRrsetItem, RecordChangeReport};
use super::zones::ListedDynamicZone;
use crate::active::ActiveConfigSnapshot;
use crate::http::parameters::UrlParameterError;
use crate::text::{display_name, join_abridged};

/// One RRset of a dynamic zone, which need not exist.
pub(super) struct RrsetTarget<'l> {
    pub(super) zone: ListedDynamicZone<'l>,
    pub(super) name: Name,
    pub(super) rtype: Rtype,
}

/// The reason why a request about dynamic records failed.
#[derive(Debug)]
pub(super) enum RecordFailure {
    /// The request is invalid.
    Parameter(UrlParameterError),
    /// The server cannot carry out the request.
    Server { status: u16, detail: String },
}

/// The maximum number of zones that an error message lists.
const MAX_LISTED_ZONES: usize = 5;

impl<'l> RrsetTarget<'l> {
    /// Finds the dynamic zone of a name.
    pub(super) fn find(
        layout: &'l ActiveConfigSnapshot,
        (name, rtype): (Name, Rtype),
    ) -> Result<Self, RecordFailure> {
        match ListedDynamicZone::enclosing(layout, &name)? {
            Some(zone) => Ok(Self { zone, name, rtype }),
            None => Err(RecordFailure::no_zone(layout, &name, "is not in")),
        }
    }

    /// Changes the RRset on behalf of the sender of `request`. The zone logs the change.
    pub(super) async fn change(
        &self,
        action: EditAction,
        condition: VersionCondition,
        request: &AdminRequest,
    ) -> Result<RecordChangeReport, RecordFailure> {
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
        let after = after.map(|set| DynamicRrsetItem::new(&self.zone, name, &set, true));
        Ok(RecordChangeReport::new(name, rtype, has_changed, after))
    }

    fn failure(&self, refusal: Refusal) -> RecordFailure {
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
        RecordFailure::Server { status, detail }
    }
}

impl ListedDynamicZone<'_> {
    /// Fails while the records are unknown, so that the zone does not appear to be empty.
    pub(super) fn ensure_loaded(&self) -> Result<(), RecordFailure> {
        if self.handle.status().is_loaded {
            return Ok(());
        }
        Err(RecordFailure::not_loaded(self.handle.apex()))
    }
}

impl RecordFailure {
    /// Returns the failure for a name that `relation`, such as "is not in", a dynamic zone.
    pub(super) fn no_zone(layout: &ActiveConfigSnapshot, name: &Name, relation: &str) -> Self {
        let zones = ListedDynamicZone::all(layout);
        let zones = Vec::from_iter(zones.iter().map(|zone| display_name(zone.handle.apex())));
        let advice = match zones.is_empty() {
            true => "add dynupdate to the server block of its zone".to_owned(),
            false => format!(
                "give the full name; dynupdate is configured for {}",
                join_abridged(&zones, MAX_LISTED_ZONES)
            ),
        };
        let name = display_name(name);
        Self::Server {
            status: 404,
            detail: format!("{name} {relation} a dynamic zone: {advice}"),
        }
    }

    pub(super) fn not_loaded(apex: &Name) -> Self {
        let apex = display_name(apex);
        Self::Server {
            status: 503,
            detail: format!("the zone {apex} is not loaded: run portolan status to see why"),
        }
    }

    /// Converts the failure to a response of the API.
    pub(super) fn into_response(self) -> AdminResponse {
        match self {
            Self::Parameter(error) => error.into_response(),
            Self::Server { status, detail } => AdminResponse::Problem { status, detail },
        }
    }
}

impl From<UrlParameterError> for RecordFailure {
    fn from(error: UrlParameterError) -> Self {
        Self::Parameter(error)
    }
}
