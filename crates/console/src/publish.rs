//! Whether other servers are told of a name, and why not.

use crate::PublicationItem;
use crate::phrase::{capitalize, count};

/// What a publisher makes of a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PublishState {
    /// No label asks this publisher for it.
    Unwanted,
    /// The same where names come from Kubernetes.
    Unannotated,
    /// A container asks for it in labels that cannot be used.
    Mislabeled {
        /// The container or service, within a sentence.
        owner: String,
        /// What is wrong.
        why: String,
    },
    /// The publisher has not processed this name yet.
    Pending,
    /// The publisher only says what it would do.
    DryRun,
    /// This member of the cluster publishes, and knows.
    Elsewhere(String),
    /// The other server has it.
    Published,
    /// The zone cannot be read or changed.
    Failing(PublishFailure),
    /// It is left alone.
    Skipped {
        /// Why, in a word.
        state: String,
        /// Why, in a clause.
        why: String,
    },
}

/// Why a publisher cannot read or change a zone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublishFailure {
    /// What has happened.
    pub error: String,
    /// What to do about it; may be empty.
    pub hint: &'static str,
}

/// How a publisher does in one zone.
#[derive(Clone, Debug, Default)]
pub struct PublisherZoneStatus {
    /// The publisher.
    pub publisher: String,
    /// The zone.
    pub zone: String,
    /// Whether it only says what it would do.
    pub is_dry_run: bool,
    /// The member of the cluster that publishes, if it is not this one.
    pub elsewhere: Option<String>,
    /// What is wrong.
    pub failure: Option<PublishFailure>,
    /// How many names are wanted or left alone.
    pub names: usize,
    /// How many of them are published.
    pub published: usize,
}

/// What to do about names that are contested.
const CONTESTED_REMEDY: &str = "Give each server that publishes to this zone its own owner.";

// === impl Fate ===

impl PublishState {
    /// The same in sentences, for a publisher and a name.
    pub fn describe(&self, publisher: &str, name: &str) -> PublicationItem {
        let not = |why: &str| format!("{publisher} does not publish this name: {why}.");
        let (state, text, remedy) = match self {
            Self::Unwanted => (
                "unwanted",
                not("no running container requests it"),
                Some(format!(
                    "To publish it, give a container the label external-dns.io/hostname={name}."
                )),
            ),
            Self::Unannotated => (
                "unwanted",
                not("no object requests it"),
                Some(format!(
                    "To publish it, annotate an object with external-dns.kubernetes.io/hostname={name}."
                )),
            ),
            Self::Mislabeled { owner, why } => (
                "bad_labels",
                not(&format!("{owner} has labels that cannot be used: {why}")),
                Some("Fix the labels.".to_owned()),
            ),
            Self::Pending => (
                "pending",
                format!("{publisher} has not processed this name yet."),
                None,
            ),
            Self::DryRun => (
                "dry_run",
                format!("{publisher} changes nothing: this is a dry run."),
                Some("Remove dry_run to apply the changes.".to_owned()),
            ),
            Self::Elsewhere(member) => (
                "elsewhere",
                format!("{publisher} is on standby: the member {member} publishes."),
                Some(format!("Run portolan explain on {member}.")),
            ),
            Self::Published => (
                "published",
                format!("{publisher} publishes this name."),
                None,
            ),
            Self::Failing(failure) => (
                "failing",
                format!("{publisher} cannot update its zone: {}.", failure.error),
                Some(failure.remedy()),
            ),
            Self::Skipped { state, why } => {
                let text = match &**state {
                    "held" | "contested" => {
                        format!("{publisher} does not delete this name: {why}.")
                    }
                    _ => not(why),
                };
                (&**state, text, remedy(publisher, state))
            }
        };
        PublicationItem {
            publisher: publisher.to_owned(),
            state: state.to_owned(),
            text,
            remedy,
        }
    }
}

// === impl PublishFailure ===

impl PublishFailure {
    /// What to do.
    pub(crate) fn remedy(&self) -> String {
        match self.hint {
            "" => "See the log of the DNS server that hosts the zone.".to_owned(),
            hint => format!("{}.", capitalize(hint)),
        }
    }
}

// === impl Publishing ===

impl PublisherZoneStatus {
    /// How it does, in a few words.
    pub(crate) fn summary(&self) -> String {
        match self.failure {
            Some(_) => "failing".to_owned(),
            None if self.elsewhere.is_some() => "standby".to_owned(),
            None if self.is_dry_run => "dry run".to_owned(),
            None => format!("{} of {}", self.published, count(self.names, "name")),
        }
    }
}

/// What to do about a name that is left alone, where its reason does not say that.
fn remedy(publisher: &str, state: &str) -> Option<String> {
    Some(match state {
        "held" => format!("To allow the deletion, run portolan publish confirm {publisher}"),
        "foreign" => "Choose another name, or take it over with adopt.".to_owned(),
        "waiting" => "Give the name an address (for a container, set HOSTIP), or restart the \
                      missing cluster member."
            .to_owned(),
        "refused" | "unstable" => "See the log of the DNS server that hosts the zone.".to_owned(),
        "contested" => CONTESTED_REMEDY.to_owned(),
        _ => return None,
    })
}
