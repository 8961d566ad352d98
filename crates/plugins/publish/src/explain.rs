//! Describes whether a name is published to external DNS servers, and if not, why.

use portolan_inspection::items::{NamePublishExplanation, PublicationState};

use crate::plan::NamePublishStatusKind;

/// The state of one name at one publisher.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NamePublishState {
    /// No container label requests the name from this publisher.
    Unwanted,
    /// No Kubernetes annotation requests the name from this publisher.
    Unannotated,
    /// A container requests the name with invalid labels.
    Mislabeled {
        /// The container or service, as a phrase.
        owner: String,
        /// The error in the labels.
        why: String,
    },
    /// The publisher has not processed this name yet.
    Pending,
    /// The publisher is in dry-run mode and changes nothing.
    DryRun,
    /// The cluster member with this name publishes instead of this server, so only that member
    /// knows the name's state.
    Elsewhere(String),
    /// The name is published on the external server.
    Published,
    /// The zone cannot be read or changed.
    Failing(PublishFailure),
    /// The publisher leaves the name unchanged.
    Skipped {
        /// The kind of reason.
        state: NamePublishStatusKind,
        /// A clause that gives the reason.
        why: String,
    },
}

/// The error that prevents a publisher from reading or changing a zone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublishFailure {
    /// The error message.
    pub error: String,
    /// The suggested fix; may be empty.
    pub hint: &'static str,
}

/// The state of one publisher in one zone, as shown on the home page of the web console.
#[derive(Clone, Debug, Default)]
pub struct PublisherZoneStatus {
    /// The name of the publisher.
    pub publisher: String,
    /// The name of the zone.
    pub zone: String,
    /// Whether the publisher is in dry-run mode.
    pub is_dry_run: bool,
    /// The member of the cluster that publishes, if it is not this one.
    pub elsewhere: Option<String>,
    /// The current failure, if any.
    pub failure: Option<PublishFailure>,
    /// The number of names that the publisher should publish in the zone or has skipped.
    pub names: usize,
    /// The number of names that are published.
    pub published: usize,
}

/// The suggested fix for names that several servers keep overwriting or deleting.
const CONTESTED_REMEDY: &str = "Give each server that publishes to this zone its own owner.";

impl NamePublishState {
    /// Describes the state of `name` at `publisher` in sentences.
    pub fn describe(&self, publisher: &str, name: &str) -> NamePublishExplanation {
        let not = |why: &str| format!("{publisher} does not publish this name: {why}.");
        let (state, text, remedy) = match self {
            Self::Unwanted => (
                PublicationState::Unwanted,
                not("no running container requests it"),
                Some(format!(
                    "To publish it, give a container the label external-dns.io/hostname={name}."
                )),
            ),
            Self::Unannotated => (
                PublicationState::Unwanted,
                not("no object requests it"),
                Some(format!(
                    "To publish it, annotate an object with \
                     external-dns.kubernetes.io/hostname={name}."
                )),
            ),
            Self::Mislabeled { owner, why } => (
                PublicationState::BadLabels,
                not(&format!("{owner} has labels that cannot be used: {why}")),
                Some("Fix the labels.".to_owned()),
            ),
            Self::Pending => (
                PublicationState::Pending,
                format!("{publisher} has not processed this name yet."),
                None,
            ),
            Self::DryRun => (
                PublicationState::DryRun,
                format!("{publisher} changes nothing: this is a dry run."),
                Some("Remove dry_run to apply the changes.".to_owned()),
            ),
            Self::Elsewhere(member) => (
                PublicationState::Elsewhere,
                format!("{publisher} is on standby: the member {member} publishes."),
                Some(format!("Run portolan explain on {member}.")),
            ),
            Self::Published => (
                PublicationState::Published,
                format!("{publisher} publishes this name."),
                None,
            ),
            Self::Failing(failure) => (
                PublicationState::Failing,
                format!("{publisher} cannot update its zone: {}.", failure.error),
                Some(failure.remedy()),
            ),
            Self::Skipped { state, why } => {
                let text = match state {
                    NamePublishStatusKind::Held | NamePublishStatusKind::Contested => {
                        format!("{publisher} does not delete this name: {why}.")
                    }
                    _ => not(why),
                };
                ((*state).into(), text, remedy(publisher, *state))
            }
        };
        NamePublishExplanation {
            publisher: publisher.to_owned(),
            state,
            text,
            remedy,
        }
    }
}

impl From<NamePublishStatusKind> for PublicationState {
    fn from(kind: NamePublishStatusKind) -> Self {
        match kind {
            NamePublishStatusKind::Published => Self::Published,
            NamePublishStatusKind::Manual => Self::Manual,
            NamePublishStatusKind::Foreign => Self::Foreign,
            NamePublishStatusKind::Conflict => Self::Conflict,
            NamePublishStatusKind::Outside => Self::Outside,
            NamePublishStatusKind::Private => Self::Private,
            NamePublishStatusKind::Waiting => Self::Waiting,
            NamePublishStatusKind::Held => Self::Held,
            NamePublishStatusKind::Refused => Self::Refused,
            NamePublishStatusKind::Unstable => Self::Unstable,
            NamePublishStatusKind::Contested => Self::Contested,
        }
    }
}

impl PublishFailure {
    /// Returns the hint as a sentence, or a generic remedy if there is none.
    pub fn remedy(&self) -> String {
        let mut hint = self.hint.chars();
        match hint.next() {
            Some(first) => format!("{}{}.", first.to_uppercase(), hint.as_str()),
            None => "See the log of the DNS server that hosts the zone.".to_owned(),
        }
    }
}

impl PublisherZoneStatus {
    /// Returns the state in a few words.
    pub fn summary(&self) -> String {
        match self.failure {
            Some(_) => "failing".to_owned(),
            None if self.elsewhere.is_some() => "standby".to_owned(),
            None if self.is_dry_run => "dry run".to_owned(),
            None if self.names == 1 => format!("{} of 1 name", self.published),
            None => format!("{} of {} names", self.published, self.names),
        }
    }
}

/// Returns the remedy for a skipped name, unless its reason already includes one.
fn remedy(publisher: &str, state: NamePublishStatusKind) -> Option<String> {
    Some(match state {
        NamePublishStatusKind::Held => {
            format!("To allow the deletion, run portolan publish confirm {publisher}")
        }
        NamePublishStatusKind::Foreign => {
            "Choose another name, or take it over with adopt.".to_owned()
        }
        NamePublishStatusKind::Waiting => {
            "Run portolan status to see which source or host is missing, or portolan wan for the \
             public address. Otherwise give the source of the name an address."
                .to_owned()
        }
        NamePublishStatusKind::Refused | NamePublishStatusKind::Unstable => {
            "See the log of the DNS server that hosts the zone.".to_owned()
        }
        NamePublishStatusKind::Contested => CONTESTED_REMEDY.to_owned(),
        _ => return None,
    })
}
