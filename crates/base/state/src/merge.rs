//! What the user of the settings learns about a merge, and may do about it.

use std::time::Instant;

use crate::entry::SettingEntry;
use crate::{ActiveSetting, SettingEdits, SettingsSnapshot};

/// The knowledge about the meaning of settings that the store needs.
#[derive(Debug, Default)]
pub struct SettingsPolicy {
    /// The starts of the keys whose values are never logged.
    pub secret_prefixes: Vec<&'static str>,
    /// Runs after each merge that has changed something, and adds the edits that follow from it.
    pub review: Option<fn(&MergeOutcome<'_>, &mut SettingEdits)>,
    /// Returns whether a temporary setting stays in effect while the clock is in doubt. Otherwise it ends.
    pub stays_in_doubt: Option<fn(&ActiveSetting<'_>) -> bool>,
}

/// A merge of entries from another member.
#[derive(Debug)]
pub struct MergeOutcome<'a> {
    /// The settings before the merge.
    pub before: &'a SettingsSnapshot,
    /// The settings after it.
    pub after: &'a SettingsSnapshot,
    /// The changes that have lost to a concurrent one of the same key.
    pub lost: Vec<LostChange>,
    /// The time of the merge.
    pub now: Instant,
}

/// The one of two concurrent changes that is not in effect.
#[derive(Debug)]
pub struct LostChange {
    /// A number that identifies the change on all members.
    pub id: u64,
    /// The key.
    pub key: String,
    /// The value, or `None` for a deletion.
    pub value: Option<String>,
    /// The [version](crate::ActiveSetting::version) of the change.
    pub version: u64,
    /// The name of the member that accepted the change.
    pub member: String,
    /// The user or token that made it.
    pub author: String,
    /// Whether a person's change has lost. It has not if it had ended anyway, or if one of the two
    /// only amended what the other replaces.
    pub matters: bool,
}

impl LostChange {
    /// Returns both changes if an entry from another member is concurrent with a known one.
    pub(crate) fn candidates(
        known: &SettingEntry,
        received: &SettingEntry,
        now: Instant,
    ) -> Option<[Self; 2]> {
        let is_amendment = known.amends_one_seen_by(received) || received.amends_one_seen_by(known);
        let change = |entry: &SettingEntry| Self {
            id: entry.checksum,
            key: (*entry.key).to_owned(),
            value: entry.value.as_deref().map(str::to_owned),
            version: entry.first_version(),
            member: entry.writer.member.clone(),
            author: entry.writer.author.clone(),
            matters: !is_amendment && entry.expires().is_none_or(|end| now < end),
        };
        known
            .conflicts_with(received)
            .then(|| [known, received].map(change))
    }

    pub(crate) fn log(&self, policy: &SettingsPolicy) {
        let is_secret = policy
            .secret_prefixes
            .iter()
            .any(|prefix| self.key.starts_with(prefix));
        tracing::info!(
            key = self.key.as_str(),
            value = (!is_secret).then(|| self.value.as_deref().unwrap_or("deleted")),
            member = self.member,
            author = self.author,
            "a change lost to a concurrent one"
        );
    }
}
