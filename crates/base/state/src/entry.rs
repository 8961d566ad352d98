//! One entry of the settings, and the order that decides between two entries for the same key.

use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use crate::error::SettingsError;

/// The maximum length of a key in bytes.
pub const MAX_KEY_BYTES: usize = 1_024;

/// The maximum length of a value in bytes.
pub const MAX_VALUE_BYTES: usize = 1_024;

/// The longest time after which a setting can expire.
pub const MAX_LIFETIME: Duration = Duration::from_hours(366 * 24);

/// The maximum length in bytes of the name of an author or a member.
pub(crate) const MAX_NAME_BYTES: usize = 256;

/// The highest logical version. It leaves room to count on without an overflow.
const MAX_VERSION: u64 = 1 << 62;

/// The maximum length of the history of an entry.
const MAX_HISTORY: usize = 32;

/// An entry as it is stored and sent to other members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettingRecord {
    pub(crate) key: String,
    /// The logical version, which is higher than all that the writing member had seen. It is
    /// at least the time of the change in milliseconds since 1970, so the later of two concurrent
    /// changes wins if the clocks are right.
    pub(crate) version: u64,
    /// The name of the member that accepted the change.
    pub(crate) member: String,
    pub(crate) author: String,
    /// The value, or `None` in the tombstone of a deleted setting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) value: Option<String>,
    /// The time for which the setting was made, if it expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) lifetime_ms: Option<u64>,
    /// The part of the lifetime that was left when this record was written.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) remaining_ms: Option<u64>,
    /// Whether the remaining time relies on the time of day, because it was read from a file.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_estimate: bool,
    /// The checksums of all earlier entries for this key that its writer had seen. It is `None` if
    /// they are too many, or if a release without histories has written or passed on one of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) history: Option<Vec<u64>>,
    /// The version with which the value was written, if it has been raised above a deletion since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) first_version: Option<u64>,
}

/// An entry in memory.
#[derive(Debug)]
pub(crate) struct SettingEntry {
    pub(crate) record: SettingRecord,
    pub(crate) expires: Option<Instant>,
    /// Whether this process accepted the change.
    pub(crate) is_local: bool,
    pub(crate) key_hash: u64,
    /// A hash of everything in the record except the remaining time and the history.
    pub(crate) checksum: u64,
}

impl SettingRecord {
    /// Checks the record against the limits.
    pub(crate) fn validate(&self) -> Result<(), SettingsError> {
        let bytes = |part, text: &str, limit| (part, text.len() as u64, limit as u64, "bytes");
        let value = self.value.as_deref().unwrap_or_default();
        let seconds = self.lifetime_ms.unwrap_or(0).div_ceil(1_000);
        for (part, size, limit, unit) in [
            bytes("key", &self.key, MAX_KEY_BYTES),
            bytes("value", value, MAX_VALUE_BYTES),
            bytes("author", &self.author, MAX_NAME_BYTES),
            bytes("member's name", &self.member, MAX_NAME_BYTES),
            ("duration", seconds, MAX_LIFETIME.as_secs(), "seconds"),
            ("version", self.version, MAX_VERSION, "changes"),
        ] {
            if size > limit {
                return Err(SettingsError::TooLarge { part, limit, unit });
            }
        }
        Ok(())
    }
}

impl SettingEntry {
    /// Creates the entry for a valid record that was written at `now`.
    pub(crate) fn new(mut record: SettingRecord, is_local: bool, now: Instant) -> Self {
        if let Some(history) = &mut record.history {
            history.sort_unstable();
            history.dedup();
        }
        record
            .history
            .take_if(|history| history.len() > MAX_HISTORY);
        let remaining = |lifetime: u64| lifetime.min(record.remaining_ms.unwrap_or(0));
        let remaining = record.lifetime_ms.map(remaining);
        Self {
            expires: remaining.map(|it| now + Duration::from_millis(it)),
            is_local,
            key_hash: hash(&[record.key.as_bytes()]),
            checksum: hash(&[
                record.key.as_bytes(),
                &record.version.to_be_bytes(),
                record.member.as_bytes(),
                record.author.as_bytes(),
                &[record.value.is_some(), record.lifetime_ms.is_some()].map(u8::from),
                record.value.as_deref().unwrap_or_default().as_bytes(),
                &record.lifetime_ms.unwrap_or(0).to_be_bytes(),
            ]),
            record,
        }
    }

    /// Returns the record with the time that remains at `now`.
    pub(crate) fn to_record(&self, now: Instant) -> SettingRecord {
        let remaining = self.expires.map(|it| it.saturating_duration_since(now));
        SettingRecord {
            remaining_ms: remaining.map(milliseconds),
            ..self.record.clone()
        }
    }

    /// Returns whether this entry wins against another one for the same key. The names of members
    /// need not be unique, so the checksum breaks the last tie.
    pub(crate) fn supersedes(&self, other: &Self) -> bool {
        let (ours, theirs) = (&self.record, &other.record);
        (ours.version, &ours.member, self.checksum)
            > (theirs.version, &theirs.member, other.checksum)
    }

    /// Returns the history of an entry that replaces this one.
    pub(crate) fn history_of_successor(&self) -> Option<Vec<u64>> {
        let history = self.record.history.as_deref()?;
        Some([history, &[self.checksum]].concat())
    }

    /// Returns the entry that takes the place of this one when `other` arrives for the same key, or
    /// `None` if this one stays.
    pub(crate) fn merged_with(&self, other: Self, now: Instant) -> Option<Self> {
        if other.checksum == self.checksum {
            // Time that was measured beats an estimate. Of two estimates, the earlier end wins.
            let is_better = !other.record.is_estimate || other.expires < self.expires;
            return (self.record.is_estimate && is_better).then_some(other);
        }
        let (winner, loser) = match other.supersedes(self) {
            true => (&other, self),
            false => (self, &other),
        };
        let history = winner.record.history.as_ref();
        let is_unseen = history.is_some_and(|seen| !seen.contains(&loser.checksum));
        // A value that was only raised above a deletion must not overtake a later value.
        let is_later = loser.first_version() > winner.first_version();
        if is_unseen && loser.is_active(now) && (!winner.is_active(now) || is_later) {
            // A deletion removes only what its writer had seen. Every member derives the same
            // entry.
            let histories = winner
                .history_of_successor()
                .zip(loser.history_of_successor());
            let record = SettingRecord {
                version: (winner.record.version + 1).min(MAX_VERSION),
                history: histories.map(|(one, other)| [one, other].concat()),
                first_version: Some(loser.first_version()),
                ..loser.to_record(now)
            };
            return Some(Self::new(record, false, now)).filter(|it| it.supersedes(winner));
        }
        if !other.supersedes(self) {
            return None;
        }
        let mut record = other.to_record(now);
        if is_unseen {
            record.history = record
                .history
                .zip(self.history_of_successor())
                .map(|(one, other)| [one, other].concat());
        }
        Some(Self::new(record, other.is_local, now))
    }

    fn first_version(&self) -> u64 {
        self.record.first_version.unwrap_or(self.record.version)
    }

    /// Returns whether the entry has a value that has not expired.
    pub(crate) fn is_active(&self, now: Instant) -> bool {
        self.record.value.is_some() && self.expires.is_none_or(|it| now < it)
    }

    /// Returns whether the entry has a value that never expires.
    pub(crate) fn is_permanent(&self) -> bool {
        self.record.value.is_some() && self.expires.is_none()
    }
}

/// Converts a duration to whole milliseconds, saturating.
pub(crate) fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Hashes fields with FNV-1a, each preceded by its length. Members compare the results, so the
/// function is part of the cluster protocol and must not change.
fn hash(fields: &[&[u8]]) -> u64 {
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    for field in fields {
        for byte in (field.len() as u64).to_be_bytes().iter().chain(*field) {
            hash = (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
        }
    }
    // The low bits of FNV depend only on the low bits of the input.
    hash ^ (hash >> 32)
}
