//! The result of evaluating one object: its names, and why some have no record.

use std::borrow::Cow;
use std::sync::Arc;

use portolan_proto::Name;
use portolan_table::DesiredRecord;

use crate::records::ZoneRecord;

/// The DNS names and records that one Kubernetes object produces, and the reasons for any that are
/// skipped.
#[derive(Default, PartialEq, Eq)]
pub(crate) struct ObjectDnsRecords {
    /// The names with their addresses or aliases, sorted. A name without data is waiting for its
    /// addresses.
    pub(crate) names: Vec<DesiredRecord>,
    /// The TXT, MX, SRV and NS records, which are served from a zone rather than from the record
    /// table.
    pub(crate) records: Vec<ZoneRecord>,
    /// The names and values that were skipped, with the reasons.
    pub(crate) omissions: Vec<SkippedNamesReport>,
    /// The object's external-dns annotations that have no effect, without their prefix.
    pub(crate) ignored_annotations: Vec<&'static str>,
    /// Whether the object has opted out of publishing.
    pub(crate) is_withheld: bool,
    /// The publishers that the object is restricted to. An empty list means all.
    pub(crate) publishers: Vec<Arc<str>>,
    /// The bit set of the other resource kinds that these records depend on.
    pub(crate) needs: u16,
}

/// An explanation of why some names or values of a Kubernetes object are skipped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SkippedNamesReport {
    /// The category of the cause.
    pub reason: SkippedNameReason,
    /// The cause, as a clause about the object.
    pub why: Cow<'static, str>,
    /// A sentence that suggests a fix.
    pub remedy: &'static str,
    /// The affected names.
    pub(crate) names: Vec<Name>,
}

/// The reason why a name or value of a Kubernetes object is skipped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SkippedNameReason {
    /// The object has no address or target.
    NoAddress,
    /// A parent has not accepted the route.
    NotAccepted,
    /// No listener matches the route or its host name.
    NoListener,
    /// A name is invalid.
    BadName,
    /// A target, a record type or a TTL is invalid.
    BadTarget,
    /// Another object takes precedence for the name.
    Hidden,
    /// A filter of the directive, a label or an annotation excludes the name.
    NotSelected,
    /// The name is published but not served, because of `publish_only`.
    OnlyPublished,
}

impl ObjectDnsRecords {
    /// Removes from the lists of skipped names those that the object provides after all. Entries
    /// for invalid values are kept.
    pub(crate) fn drop_needless_omissions(&mut self) {
        self.omissions.retain_mut(|omission| {
            omission.reason.is_error() || {
                omission
                    .names
                    .retain(|name| self.names.binary_search_by(|it| it.name.cmp(name)).is_err());
                !omission.names.is_empty()
            }
        });
    }
}

impl SkippedNamesReport {
    /// Creates an explanation for skipped names or values, with an empty list of affected names.
    pub(crate) fn new(
        reason: SkippedNameReason,
        why: impl Into<Cow<'static, str>>,
        remedy: &'static str,
    ) -> Self {
        Self {
            reason,
            why: why.into(),
            remedy,
            names: Vec::new(),
        }
    }
}

impl SkippedNameReason {
    /// The reasons that are counted in metrics, which are those that the user did not intend.
    pub(crate) const COUNTED: [Self; 6] = [
        Self::NoAddress,
        Self::NotAccepted,
        Self::NoListener,
        Self::BadName,
        Self::BadTarget,
        Self::Hidden,
    ];

    /// Returns the reason's identifier in metrics, logs and explanations.
    pub fn label(self) -> &'static str {
        match self {
            Self::NoAddress => "no_address",
            Self::NotAccepted => "not_accepted",
            Self::NoListener => "no_listener",
            Self::BadName => "bad_name",
            Self::BadTarget => "bad_target",
            Self::Hidden => "hidden",
            Self::NotSelected => "not_selected",
            Self::OnlyPublished => "only_published",
        }
    }

    /// Returns whether the reason is an invalid value that the user has to correct.
    pub(crate) fn is_error(self) -> bool {
        matches!(self, Self::BadName | Self::BadTarget)
    }
}
