//! Asks the other members whether a change has arrived, and whether it has its effect there.

use std::time::Duration;

use portolan_inspection::MAX_NAMED_MEMBERS;
use portolan_inspection::text::count;
use portolan_state::{MemberFailure, MemberFailureReason, MemberRequest, UNSTORED_NOTE};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, timeout_at};

use crate::report::{MemberFacts, MemberReport, json};
use crate::reporter::MemberReporter;
use crate::requests::{MEMBER_TRAVEL_TIME, describe_failures};

/// The kind of a change, which decides what a member needs to apply it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChangedSetting {
    /// A rule, a pause, a client or a group.
    Blocking,
    /// The list with this name, which must also be loaded.
    List(String),
    /// Custom records.
    Records,
    /// The servers for public names or for zones.
    Upstreams,
    /// Any settings, as in a restore.
    All,
    /// A new token.
    Token,
    /// Anything else, such as the password.
    Other,
}

pub(crate) const TOPIC: &str = "confirm/1";

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct ConfirmationRequest {
    /// Some of the changed keys, with their versions.
    changes: Vec<(String, u64)>,
    /// Whether to wait for lists that are loading.
    awaits_lists: bool,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Confirmation {
    /// Whether the member shares the settings, but does not have the change.
    lacks_change: bool,
    /// Whether the member shares the settings, which include the tokens.
    accepts_tokens: bool,
    report: MemberReport,
}

/// The number of changed keys that stand for a larger change.
const MAX_KEYS: usize = 16;

/// The time for which a member waits for the change, and for a list's first download.
const CHANGE_WAIT: Duration = Duration::from_secs(1);
const LIST_WAIT: Duration = Duration::from_secs(2);

impl MemberReporter {
    /// Returns the version of the settings, which [`Self::confirm_on_members`] needs from before a change.
    pub fn settings_version(&self) -> u64 {
        self.view.settings.snapshot().version()
    }

    /// Returns the sentence that ends the confirmation of a change if this server stores no settings.
    pub fn unstored_note(&self) -> Option<&'static str> {
        if self.view.settings.directory().path().is_some() {
            return None;
        }
        Some(if self.requests.local_member().is_some() {
            "Without a state directory, this lasts until the server stops, unless another member keeps it."
        } else {
            UNSTORED_NOTE
        })
    }

    /// Returns sentences about the other members on which the changes after the version `before` have no
    /// effect, or none so far.
    pub async fn confirm_on_members(&self, before: u64, changed: &ChangedSetting) -> Vec<String> {
        if self.requests.local_member().is_none() {
            return Vec::new();
        }
        let request = ConfirmationRequest {
            changes: self
                .view
                .settings
                .snapshot()
                .local_versions_after(before, MAX_KEYS),
            awaits_lists: matches!(changed, ChangedSetting::List(_)),
        };
        let timeout = request.wait() + MEMBER_TRAVEL_TIME;
        let mut outcome = self
            .requests
            .send(TOPIC, json(&request).as_bytes(), timeout)
            .await;
        let mut found = Vec::new();
        let kinds = changed.kinds(&self.own_facts());
        for reply in outcome.replies {
            let Ok(Confirmation {
                lacks_change,
                accepts_tokens,
                report,
            }) = serde_json::from_slice(&reply.body)
            else {
                let reason = MemberFailureReason::Failed("an invalid reply".to_owned());
                outcome.failures.push(MemberFailure {
                    member: reply.member,
                    reason,
                });
                continue;
            };
            if *changed == ChangedSetting::Token && !accepts_tokens {
                found.push(format!(
                    "The token does not work on {}, which shares no settings.",
                    reply.member.name
                ));
            }
            found.extend(
                kinds.iter().find_map(|kind| {
                    obstacle(&reply.member.name, &report.facts, lacks_change, kind)
                }),
            );
            self.reports.store(&reply.member, report);
        }
        let (away, others): (Vec<_>, Vec<_>) = outcome
            .failures
            .iter()
            .partition(|failure| failure.reason == MemberFailureReason::Unreachable);
        found.extend(
            away.iter()
                .map(|failure| unreachable_member(&failure.member.name)),
        );
        if found.len() > MAX_NAMED_MEMBERS {
            let more = found.split_off(MAX_NAMED_MEMBERS).len();
            found.push(format!(
                "The change also has no effect yet on {}.",
                count(more, "other member")
            ));
        }
        let others = others
            .iter()
            .map(|failure| (&*failure.member.name, &failure.reason));
        found.extend(describe_failures(others, |names| {
            format!("The change is not confirmed for {names}")
        }));
        found
    }

    pub(crate) async fn answer_confirmation(
        &self,
        request: &MemberRequest,
    ) -> Result<Vec<u8>, String> {
        let request: ConfirmationRequest =
            serde_json::from_slice(&request.body).map_err(|error| error.to_string())?;
        let deadline = Instant::now() + request.wait();
        let mut snapshots = self.view.settings.subscribe();
        let mut lacks_change = self.view.settings.accept_changes();
        if lacks_change {
            let arrival = snapshots.wait_for(|settings| {
                request
                    .changes
                    .iter()
                    .all(|(key, version)| settings.has_version(key, *version))
            });
            lacks_change = timeout_at(deadline, arrival).await.is_err();
        }
        (self.apply_credentials)();
        let upstreams = self.view.upstreams.catch_up();
        lacks_change |= timeout_at(deadline, upstreams).await.is_err();
        for plugin in &self.plugins {
            // The report says what is still missing.
            drop(timeout_at(deadline, plugin.apply_settings(request.awaits_lists)).await);
        }
        Ok(json(&Confirmation {
            lacks_change,
            accepts_tokens: self.view.settings.accept_changes(),
            report: self.own_report(),
        })
        .into_bytes())
    }
}

impl ChangedSetting {
    /// Returns the kinds that the change consists of, given this member's state after it.
    fn kinds(&self, own: &MemberFacts) -> Vec<Self> {
        if *self != Self::All {
            return vec![self.clone()];
        }
        let blocks = own
            .blocking
            .as_ref()
            .is_some_and(|blocking| blocking.is_in_use);
        let kinds = [
            blocks.then_some(Self::Blocking),
            own.has_custom_records.then_some(Self::Records),
            own.upstreams.has_settings.then_some(Self::Upstreams),
            Some(Self::Other),
        ];
        kinds.into_iter().flatten().collect()
    }
}

impl ConfirmationRequest {
    fn wait(&self) -> Duration {
        if self.awaits_lists {
            LIST_WAIT
        } else {
            CHANGE_WAIT
        }
    }
}

/// Returns the sentence about a member that is away during a change.
pub fn unreachable_member(name: &str) -> String {
    format!("The member {name} cannot be reached. It gets the settings when it returns.")
}

/// Returns why a change has no effect on the member `name`.
fn obstacle(
    name: &str,
    facts: &MemberFacts,
    lacks_change: bool,
    changed: &ChangedSetting,
) -> Option<String> {
    let lacks_directive = |directive: &str| {
        let sentence =
            format!("The change has no effect on {name}, which has no {directive} directive.");
        facts.is_resolver.then_some(sentence)
    };
    match (changed, &facts.blocking) {
        (ChangedSetting::Blocking | ChangedSetting::List(_), None) => lacks_directive("blocklist"),
        (ChangedSetting::Records, _) if !facts.serves_custom_records => {
            lacks_directive("custom-records")
        }
        (ChangedSetting::Upstreams, _) if !facts.upstreams.takes_settings => {
            facts.is_resolver.then(|| {
                format!(
                    "The upstreams have no effect on {name}, which runs an earlier release, or whose \
                     forward directive lacks the line \"settings\"."
                )
            })
        }
        _ if lacks_change => Some(format!("The change has not arrived on {name} yet.")),
        (ChangedSetting::Blocking, Some(blocking)) if blocking.is_restricted_by_doubt => {
            Some(format!(
                "The clock of {name} is in doubt, so restrictions that may have ended still apply there."
            ))
        }
        (ChangedSetting::List(list), Some(blocking)) => {
            let copy = blocking
                .lists
                .iter()
                .find(|copy| copy.name == *list && copy.rules.is_none())?;
            Some(if copy.has_failed {
                format!(
                    "The list has no effect on {name}, which cannot download it. The download is retried."
                )
            } else {
                format!("The list is still being downloaded on {name}.")
            })
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_reason_why_a_change_has_no_effect_is_named() {
        let list = || ChangedSetting::List("ads".to_owned());
        let with_list = |list| json!({"blocking": {"lists": [list]}});
        for (facts, lacks_change, changed, expected) in [
            (
                json!({"is_resolver": true}),
                false,
                ChangedSetting::Blocking,
                Some("has no blocklist"),
            ),
            (
                json!({"is_resolver": true}),
                false,
                ChangedSetting::Records,
                Some("has no custom-records"),
            ),
            (json!({}), false, ChangedSetting::Blocking, None),
            (
                json!({"blocking": {}}),
                true,
                ChangedSetting::Blocking,
                Some("has not arrived on b"),
            ),
            (
                with_list(json!({"name": "ads"})),
                false,
                list(),
                Some("still being downloaded"),
            ),
            (
                with_list(json!({"name": "ads", "has_failed": true})),
                false,
                list(),
                Some("cannot download it"),
            ),
            (
                with_list(json!({"name": "ads", "rules": 1})),
                false,
                list(),
                None,
            ),
        ] {
            let found = obstacle(
                "b",
                &serde_json::from_value(facts).unwrap(),
                lacks_change,
                &changed,
            );
            assert_eq!(found.is_some(), expected.is_some(), "{found:?}");
            assert!(
                found
                    .zip(expected)
                    .is_none_or(|(found, expected)| found.contains(expected)),
                "{expected:?}"
            );
        }
    }
}
