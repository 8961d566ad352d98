//! What one object comes to: its names, and why some have no record.

use std::borrow::Cow;
use std::sync::Arc;

use portolan_feed::DesiredRecord;
use portolan_proto::Name;

use crate::records::ZoneRecord;

/// What one object comes to.
#[derive(Default, PartialEq, Eq)]
pub(crate) struct ObjectRecords {
    /// Its names with their addresses or aliases, sorted. One without data waits for them.
    pub(crate) names: Vec<DesiredRecord>,
    /// Its records of other types.
    pub(crate) records: Vec<ZoneRecord>,
    /// What is left out.
    pub(crate) omissions: Vec<ObjectOmission>,
    /// Whether publishers are not to be told.
    pub(crate) is_withheld: bool,
    /// The publishers that it is for; none for all.
    pub(crate) publishers: Vec<Arc<str>>,
    /// The other kinds that it depends on, as bits.
    pub(crate) needs: u16,
}

/// Something of an object that is left out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectOmission {
    /// Why, in a word.
    pub reason: OmissionReason,
    /// Why, as a clause about the object.
    pub why: Cow<'static, str>,
    /// What can be done about it.
    pub remedy: &'static str,
    /// The names that it is about.
    pub(crate) names: Vec<Name>,
}

/// Why something is left out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OmissionReason {
    /// There is nothing to point to.
    NoAddress,
    /// A parent has not accepted the route.
    NotAccepted,
    /// No listener takes the route, or its name.
    NoListener,
    /// A name cannot be used.
    BadName,
    /// A target, a type or a TTL cannot be used.
    BadTarget,
    /// Another object answers for the name.
    Hidden,
    /// A filter of the directive, a label or an annotation leaves it out.
    NotSelected,
    /// It is published, and not answered.
    OnlyPublished,
}

// === impl Outcome ===

impl ObjectRecords {
    /// Forgets why names are left out that it has after all. Mistakes stay.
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

// === impl Omission ===

impl ObjectOmission {
    /// One that is about no name yet.
    pub(crate) fn new(
        reason: OmissionReason,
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

// === impl Reason ===

impl OmissionReason {
    /// Those that nobody has asked for, which are counted.
    pub(crate) const COUNTED: [Self; 6] = [
        Self::NoAddress,
        Self::NotAccepted,
        Self::NoListener,
        Self::BadName,
        Self::BadTarget,
        Self::Hidden,
    ];

    /// Its word in metrics, logs and explanations.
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

    /// Whether somebody has to mend the object.
    pub(crate) fn is_error(self) -> bool {
        matches!(self, Self::BadName | Self::BadTarget)
    }
}
