//! The reasons why a change is not made, and the responses that they lead to.

use portolan_proto::{ExtendedDnsError, Name, Rcode, Rtype};
use portolan_server::UpdateResponse;

/// The reason why a change was not made.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct Refusal {
    /// The class of the reason, which determines the response code.
    pub kind: RefusalKind,
    /// The name and type of the record at fault, if there is one.
    pub subject: Option<(Name, Rtype)>,
    /// The explanation for the client, without a full stop.
    pub reason: String,
    /// Advice for the operator, such as the missing `allow` line. DNS clients do not receive it.
    pub hint: Option<String>,
}

/// The classes of reasons why a change is not made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RefusalKind {
    /// A record or value is malformed. HTTP 400.
    Malformed,
    /// The type cannot be dynamic, like those of DNSSEC. HTTP 400.
    UnsupportedType,
    /// The zone section does not name a dynamic zone.
    UnknownZone,
    /// A name is outside the zone. HTTP 404.
    OutsideZone,
    /// The RRset that an edit deletes from does not exist. HTTP 412 if the edit requires it.
    NotFound,
    /// The update is not signed, or its key lacks a permission.
    NotPermitted,
    /// A prerequisite of an update failed, with this response code.
    Prerequisite(Rcode),
    /// The condition of an edit failed. HTTP 412.
    StaleVersion,
    /// The change concerns the records of another source. HTTP 409.
    OtherSource,
    /// An edit breaks a rule of zones, such as that a CNAME stands alone. HTTP 409.
    Conflict,
    /// The change exceeds a limit on the size of an update or RRset. HTTP 400.
    TooLarge,
    /// The change exceeds `max_records`, `max_bytes` or the memory. HTTP 409.
    ZoneFull,
    /// The zone is loading, or too many changes are waiting. HTTP 503.
    NotReady,
    /// The store cannot be read or written. HTTP 503 for etcd, otherwise 507.
    StoreFailed,
}

impl Refusal {
    pub(crate) fn new(kind: RefusalKind, reason: impl Into<String>) -> Self {
        Self {
            kind,
            subject: None,
            reason: reason.into(),
            hint: None,
        }
    }

    pub(crate) fn about(mut self, name: &Name, rtype: Rtype) -> Self {
        self.subject = Some((name.clone(), rtype));
        self
    }

    pub(crate) fn with_hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }

    /// Returns the response code of an update that is refused for this reason.
    pub fn rcode(&self) -> Rcode {
        self.codes().0
    }

    /// Returns whether the client must be corrected. Failed prerequisites are routine, and a full
    /// zone or a failed store is a problem of its own.
    pub(crate) fn blames_client(&self) -> bool {
        let is_routine = matches!(
            self.kind,
            RefusalKind::Prerequisite(_) | RefusalKind::ZoneFull
        );
        !is_routine && self.rcode() != Rcode::SERVFAIL
    }

    pub(crate) fn response(&self) -> UpdateResponse {
        let (rcode, code) = self.codes();
        UpdateResponse {
            rcode,
            ede: Some((code, self.reason.clone())),
        }
    }

    fn codes(&self) -> (Rcode, ExtendedDnsError) {
        match self.kind {
            RefusalKind::Malformed => (Rcode::FORMERR, ExtendedDnsError::OTHER),
            RefusalKind::UnsupportedType => (Rcode::REFUSED, ExtendedDnsError::NOT_SUPPORTED),
            RefusalKind::UnknownZone => (Rcode::NOTAUTH, ExtendedDnsError::NOT_AUTHORITATIVE),
            RefusalKind::OutsideZone => (Rcode::NOTZONE, ExtendedDnsError::OTHER),
            RefusalKind::NotFound | RefusalKind::StaleVersion => {
                (Rcode::NXRRSET, ExtendedDnsError::OTHER)
            }
            RefusalKind::Prerequisite(rcode) => (rcode, ExtendedDnsError::OTHER),
            RefusalKind::NotPermitted | RefusalKind::OtherSource => {
                (Rcode::REFUSED, ExtendedDnsError::PROHIBITED)
            }
            RefusalKind::Conflict | RefusalKind::TooLarge | RefusalKind::ZoneFull => {
                (Rcode::REFUSED, ExtendedDnsError::OTHER)
            }
            RefusalKind::NotReady => (Rcode::SERVFAIL, ExtendedDnsError::NOT_READY),
            RefusalKind::StoreFailed => (Rcode::SERVFAIL, ExtendedDnsError::OTHER),
        }
    }
}
