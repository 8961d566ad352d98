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

display_as_word!(ExplanationStepResult, AnswerCause,);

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
    }

    #[test]
    fn a_word_of_another_release_is_read_and_shown() {
        let cause: AnswerCause = read("newer");
        assert_eq!(cause, AnswerCause::Other("newer".to_owned()));
        assert_eq!(cause.to_string(), "newer");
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
