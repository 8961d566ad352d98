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
    /// A source of a higher rank has the name, and is not on this member.
    Outranked,
    /// The record belongs to a site without TLS, and another site with the name has TLS.
    WithoutTls,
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
    /// The record is held, and another source has the name.
    Held,
    /// The record is on standby, as that of a stopped container is, and another source has the name.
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

impl Default for ServerState {
    /// Returns the empty word, for a status whose state has not been determined yet.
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

/// The state of a server, without the problems that only other members have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ServerState {
    /// The server has no malfunction of its own.
    Healthy,
    /// A configured feature does not work.
    Degraded,
    /// The server is starting.
    Starting,
    /// The server is stopping.
    Stopping,
    /// A word that this release does not know.
    #[serde(untagged)]
    Other(String),
}

/// The health of a target of a pool.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PoolTargetState {
    /// The target has no result yet.
    Unknown,
    /// The target passes its health checks.
    Up,
    /// The target fails its health checks.
    Down,
    /// The target is disabled.
    Off,
    /// A word that this release does not know.
    #[serde(untagged)]
    Other(String),
}

/// The place where the addresses of a machine were found.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AddressOriginWord {
    /// The machine has reported them.
    Reported,
    /// The neighbor table has them for its MAC address.
    Neighbor,
    /// They are written in its configuration.
    Configured,
    /// A word that this release does not know.
    #[serde(untagged)]
    Other(String),
}

/// The state of an item in the list of services.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ServiceState {
    /// It runs, or its source knows nothing to the contrary.
    Running,
    /// Its last known records are served.
    Held,
    /// Its health check has not passed yet.
    Waiting,
    /// Its health check fails.
    Unhealthy,
    /// It is paused.
    Paused,
    /// It is restarting.
    Restarting,
    /// It has failed, and is not restarted.
    Crashed,
    /// It has stopped.
    Stopped,
    /// A rule gives it no name, which is no fault.
    LeftOut,
    /// Its host is absent from the cluster.
    Absent,
    /// Its host is absent, and is marked as often off.
    Off,
    /// Its source has not reported its state.
    Unknown,
    /// A word that this release does not know.
    #[serde(untagged)]
    Other(String),
}

/// The origin of a client's name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ClientNameOrigin {
    /// The configuration names the client.
    Configuration,
    /// The run-time settings name the client.
    Settings,
    /// The client is a container.
    Container,
    /// A local PTR record has the name.
    LocalPtr,
    /// The client is a host that this server knows by name.
    Host,
    /// Another address with the same MAC address has the name.
    SameMac,
    /// An upstream's PTR record has the name.
    UpstreamPtr,
    /// A word that this release does not know.
    #[serde(untagged)]
    Other(String),
}

/// The state of a name at a publisher, which writes names to an external DNS server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PublicationState {
    /// The name is published.
    Published,
    /// The name has a manually created record.
    Manual,
    /// The name's records belong to another owner id.
    Foreign,
    /// The records cannot coexist with another record.
    Conflict,
    /// The name is outside the publisher's zones or scope.
    Outside,
    /// The name has only addresses that are not published.
    Private,
    /// The name has no address yet, or a source that may want it is missing.
    Waiting,
    /// The name's deletion needs confirmation.
    Held,
    /// The provider refuses the change.
    Refused,
    /// The provider accepts the change but stores different values.
    Unstable,
    /// Another publisher with the same owner id keeps recreating the name.
    Contested,
    /// No source requests the name.
    Unwanted,
    /// A container requests the name with invalid labels.
    BadLabels,
    /// The publisher has not processed the name yet.
    Pending,
    /// The publisher changes nothing.
    DryRun,
    /// Another member publishes.
    Elsewhere,
    /// The zone cannot be read or changed.
    Failing,
    /// A word that this release does not know.
    #[serde(untagged)]
    Other(String),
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
    PublicationState,
    ClientNameOrigin,
    ServiceState,
    PoolTargetState,
    ServerState,
    NameChangeKind,
    UnservedRecordReason,
    RecordState,
    ExplanationStepResult,
    AnswerCause,
);

#[cfg(test)]
mod tests {
    use serde::de::DeserializeOwned;
    use serde::de::value::{Error, StrDeserializer};

    use super::*;

    const CAUSES: &str = "alias alias_loop all_down allowed bad_line bad_name bad_target blocked \
        blocked_address blocked_alias cached cannot_sign check_fails client \
        client_refused compact_denial covered deeper_name delegated denied directive \
        docker_away dropped dynamic dynamic_deleted etcd etcd_skipped etcd_unreachable \
        failed forwarded held hidden hidden_by_zone history known kubernetes_away \
        kubernetes_forbidden left_out lingers member_away missing misspelled no_address \
        no_block no_listener no_public_address no_upstream not_accepted not_allowed not_in_etcd \
        not_in_zone not_read not_selected nowhere offline only_published other_block \
        other_type paused pool public_alias removed rule_not_read safe_search source_away \
        special stopped transfer unhealthy unknown update_refused whoami wildcard wrong_label \
        zone zone_missing";

    #[test]
    fn every_word_is_read_as_its_variant_and_written_again() {
        check_words(CAUSES, AnswerCause::Other);
        check_words(
            "answers passes decides skipped not_reached",
            ExplanationStepResult::Other,
        );
        check_words("served hidden", RecordState::Other);
        check_words(
            "beside_other_data several_aliases earlier_stage not_asked zone_data delegated \
             signed_zone zone_missing check_fails no_address too_many held down outranked \
             without_tls",
            UnservedRecordReason::Other,
        );
        check_words("came went", NameChangeKind::Other);
        check_words("healthy degraded starting stopping", ServerState::Other);
        check_words("unknown up down off", PoolTargetState::Other);
        check_words(
            "running held waiting unhealthy paused restarting crashed stopped left_out absent off unknown",
            ServiceState::Other,
        );
        check_words(
            "configuration settings container local_ptr host same_mac upstream_ptr",
            ClientNameOrigin::Other,
        );
        check_words(
            "published manual foreign conflict outside private waiting held refused unstable \
             contested unwanted bad_labels pending dry_run elsewhere failing",
            PublicationState::Other,
        );
    }

    #[test]
    fn a_word_of_another_release_is_read_and_shown() {
        let cause: AnswerCause = read("newer");
        assert_eq!(cause, AnswerCause::Other("newer".to_owned()));
        assert_eq!(cause.to_string(), "newer");
    }

    #[test]
    fn causes_sort_as_their_words_do() {
        assert!(CAUSES.split(' ').is_sorted());
        assert!(CAUSES.split(' ').map(read::<AnswerCause>).is_sorted());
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
