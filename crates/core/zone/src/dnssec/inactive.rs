//! Explains why a key does not sign, and which of its times must change to activate it.

use std::time::{Duration, UNIX_EPOCH};

use super::key::ZoneKey;

/// An explanation of why a DNSSEC key is not used for signing, and how to activate it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InactiveKeyDiagnostic {
    /// The part of the error message that names the key and its state.
    pub cause: String,
    /// The advice for the user, with the command that activates the key.
    pub remedy: String,
}

impl InactiveKeyDiagnostic {
    /// Describes a key that is not active at `now`.
    pub(super) fn new(key: &ZoneKey, now: u32) -> Self {
        let active = key.timing.active;
        let deletion = key.timing.published.until;
        let passed = |time: Option<u32>| time.filter(|time| *time <= now);
        let date = |time: u32| {
            humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_secs(time.into()))
        };
        let state = match (passed(deletion), passed(active.until), active.from) {
            (Some(time), _, _) => format!("was deleted from the zone at {}", date(time)),
            (None, Some(time), _) => format!("has retired: its Inactive time was {}", date(time)),
            (None, None, Some(time)) => format!("is not active until {}", date(time)),
            (None, None, None) => "has no Activate time".to_owned(),
        };
        // A key that is brought back must lose both of its end times, or it soon stops again.
        let has_ended = passed(deletion).or_else(|| passed(active.until)).is_some();
        let needed_options = [
            passed(active.from).is_none().then_some("-A now"),
            (has_ended && active.until.is_some()).then_some("-I none"),
            (has_ended && deletion.is_some()).then_some("-D none"),
        ];
        let options = needed_options
            .into_iter()
            .flatten()
            .collect::<Vec<_>>()
            .join(" ");
        let owner = &key.owner;
        let algorithm = key.algorithm;
        let tag = key.tag();
        Self {
            cause: format!("key {tag} {state}"),
            remedy: format!(
                "Run 'dnssec-settime {options} K{owner}+{algorithm:03}+{tag:05}' in the directory \
                 of the key, or add an active key for the zone."
            ),
        }
    }
}
