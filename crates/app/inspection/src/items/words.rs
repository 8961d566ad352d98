//! The states and kinds that the API writes as one word.
//!
//! The command line and the members read them from other releases. Each enum therefore ends with
//! `Other`, which keeps a word that this release does not know.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::AnswerCause;

/// The effect of a directive on an explained query.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ExplanationStepResult {
    /// The directive provides the answer.
    Answers,
    /// The directive passes the query on.
    Passes,
    /// The directive ends the query without an answer from its data.
    Decides,
    /// The directive does not handle the name.
    Skipped,
    /// The query does not get as far as the directive.
    NotReached,
    /// A word that this release does not know.
    #[serde(untagged)]
    Other(String),
}

/// The kind of thing that defines a record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RecordOwnerKind {
    /// A container.
    Container,
    /// A Swarm service.
    Service,
    /// A hosts file.
    Hosts,
    /// A file of Traefik's configuration.
    Traefik,
    /// A pool.
    Pool,
    /// The configuration of this server or of another member.
    Config,
    /// A Kubernetes object.
    Kubernetes,
    /// A key in etcd.
    Etcd,
    /// A zone.
    Zone,
    /// The author of a dynamic record.
    Dynamic,
    /// The custom records.
    Custom,
    /// A word that this release does not know.
    #[serde(untagged)]
    Other(String),
}

/// The kind of a source of names.
///
/// The variants are in the order of their words, by which sources are listed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RecordSourceKind {
    /// The configuration.
    Config,
    /// The custom records.
    Custom,
    /// A Docker engine.
    Docker,
    /// A copy of keys in etcd.
    Etcd,
    /// A hosts file.
    Hosts,
    /// A Kubernetes cluster.
    Kubernetes,
    /// A file of Traefik's configuration.
    Traefik,
    /// A zone.
    Zone,
    /// A word that this release does not know.
    #[serde(untagged)]
    Other(String),
}

/// Whether queries are answered with a record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RecordState {
    /// Some query gets the record.
    Served,
    /// No query gets the record.
    Hidden,
    /// A word that this release does not know.
    #[serde(untagged)]
    Other(String),
}

/// The reason why a record is hidden.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum UnservedRecordReason {
    /// The record is an alias, and the name has other records.
    BesideOtherData,
    /// Another alias comes first.
    SeveralAliases,
    /// Another directive answers the queries first.
    EarlierStage,
    /// Queries for the name are rewritten or go to another server block.
    NotAsked,
    /// The zone has its own records.
    ZoneData,
    /// The zone delegates the name.
    Delegated,
    /// The zone was signed elsewhere.
    SignedZone,
    /// The zone is not loaded or has expired.
    ZoneMissing,
    /// The health check of the address fails.
    CheckFails,
    /// The address is not known.
    NoAddress,
    /// The record limit is exceeded.
    TooMany,
    /// The record is held, and another container has the name.
    Held,
    /// The container is not running, or the record stands in for one that is.
    Down,
    /// A word that this release does not know.
    #[serde(untagged)]
    Other(String),
}

/// Whether a name was added or removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NameChangeKind {
    /// The name was added.
    Came,
    /// The name was removed.
    Went,
    /// A word that this release does not know.
    #[serde(untagged)]
    Other(String),
}

impl Default for RecordOwnerKind {
    /// Returns the empty word, which stands for no kind.
    fn default() -> Self {
        Self::Other(String::new())
    }
}

impl RecordState {
    /// Returns the state of a record, given the reason why it is hidden if it is.
    pub fn from_reason(reason: Option<&UnservedRecordReason>) -> Self {
        match reason {
            Some(_) => Self::Hidden,
            None => Self::Served,
        }
    }
}

/// Implements `Display` with the word that a value is serialized as.
macro_rules! display_as_word {
    ($($type:ty,)+) => {$(
        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.serialize(f)
            }
        }
    )+};
}

display_as_word!(
    NameChangeKind,
    UnservedRecordReason,
    RecordState,
    RecordSourceKind,
    RecordOwnerKind,
    ExplanationStepResult,
    AnswerCause,
);

#[cfg(test)]
mod tests {
    use serde::de::DeserializeOwned;
    use serde::de::value::{Error, StrDeserializer};

    use super::*;

    #[test]
    fn every_word_is_read_as_its_variant_and_written_again() {
        check_words(
            "alias alias_loop all_down allowed bad_line bad_name bad_target blocked \
             blocked_address blocked_alias cached cannot_sign check_fails client \
             client_refused compact_denial covered deeper_name delegated denied directive \
             docker_away dropped dynamic dynamic_deleted etcd etcd_skipped etcd_unreachable \
             failed forwarded held hidden hidden_by_zone history known kubernetes_away \
             kubernetes_forbidden lingers member_away missing misspelled no_address no_block \
             no_listener no_public_address no_upstream not_accepted not_allowed not_in_etcd \
             not_in_zone not_read not_selected nowhere offline only_published other_block \
             other_type paused pool public_alias removed rule_not_read safe_search special \
             stopped transfer unhealthy unknown update_refused whoami wildcard wrong_label \
             zone zone_missing",
            AnswerCause::Other,
        );
        check_words(
            "answers passes decides skipped not_reached",
            ExplanationStepResult::Other,
        );
        check_words(
            "container service hosts traefik pool config kubernetes etcd zone dynamic custom",
            RecordOwnerKind::Other,
        );
        check_words(
            "config custom docker etcd hosts kubernetes traefik zone",
            RecordSourceKind::Other,
        );
        check_words("served hidden", RecordState::Other);
        check_words(
            "beside_other_data several_aliases earlier_stage not_asked zone_data delegated \
             signed_zone zone_missing check_fails no_address too_many held down",
            UnservedRecordReason::Other,
        );
        check_words("came went", NameChangeKind::Other);
    }

    #[test]
    fn a_word_of_another_release_is_read_and_shown() {
        let cause: AnswerCause = read("newer");
        assert_eq!(cause, AnswerCause::Other("newer".to_owned()));
        assert_eq!(cause.to_string(), "newer");
    }

    #[test]
    fn kinds_of_source_sort_as_their_words_do() {
        let words = "config custom docker etcd hosts kubernetes traefik zone";
        assert!(words.split(' ').map(read::<RecordSourceKind>).is_sorted());
    }

    fn check_words<T>(words: &str, other: fn(String) -> T)
    where
        T: DeserializeOwned + PartialEq + fmt::Debug + fmt::Display,
    {
        for word in words.split(' ') {
            let value: T = read(word);
            assert_ne!(value, other(word.to_owned()));
            assert_eq!(value.to_string(), word);
        }
    }

    fn read<T: DeserializeOwned>(word: &str) -> T {
        T::deserialize(StrDeserializer::<Error>::new(word)).unwrap()
    }
}
