//! The last known choices of upstreams, which outlast a fault of the stored settings.
//!
//! Settings that cannot be read are empty, and an automatic backup may be older than the last change.
//! Either would send names to a provider that was replaced. So a key keeps its last known value until the
//! settings have the same version or a later one, in a form that this release can read.

use std::collections::BTreeMap;
use std::time::Instant;

use portolan_forward::{UpstreamChoice, UpstreamZone};
use portolan_state::SettingsSnapshot;
use serde::{Deserialize, Serialize};

use crate::SettingKind;
use crate::setting::SkippedPart;

/// The latest readable state of each zone. It is stored as JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownUpstreams {
    zones: BTreeMap<String, KnownEntry>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct KnownEntry {
    /// The value of the setting, or `None` if it was deleted.
    value: Option<String>,
    version: u64,
}

impl KnownUpstreams {
    /// Takes over what `settings` has, unless that is older or unreadable.
    pub fn update(&mut self, settings: &SettingsSnapshot, now: Instant) {
        for (zone, entry) in readable_entries(settings, now) {
            let is_current = self.zones.get(zone).is_none_or(|known| {
                settings.has_version(&SettingKind::Upstreams.key(zone), known.version)
            });
            if is_current {
                self.zones.insert(zone.to_owned(), entry);
            }
        }
        // A deletion matters only while the settings may bring an older value back.
        let deleted = self.zones.values().filter(|known| known.value.is_none());
        if deleted.count() > MAX_DELETIONS {
            self.zones.retain(|_, known| known.value.is_some());
        }
    }

    /// Forgets a zone, because a person has just changed it here. The settings then decide, whatever their version.
    pub fn forget(&mut self, zone: &UpstreamZone) {
        self.zones.remove(&zone.to_string());
    }

    /// Returns the choices, ordered by zone.
    pub fn choices(&self) -> Vec<UpstreamChoice> {
        let mut choices: Vec<_> = self
            .zones
            .iter()
            .filter_map(|(zone, known)| parse(zone, known.value.as_ref()?))
            .collect();
        choices.sort_by(|one, other| one.zone.cmp(&other.zone));
        choices
    }

    /// Returns whether the choices differ from those in `settings` alone.
    pub fn differs_from(&self, settings: &SettingsSnapshot, now: Instant) -> bool {
        let mut stored = Self::default();
        stored.update(settings, now);
        stored.choices() != self.choices()
    }
}

/// The number of deleted zones above which all of them are forgotten.
const MAX_DELETIONS: usize = 1_000;

fn readable_entries(
    settings: &SettingsSnapshot,
    now: Instant,
) -> impl Iterator<Item = (&str, KnownEntry)> {
    let prefix = SettingKind::Upstreams.prefix();
    let values = settings
        .below(prefix, now)
        .filter(|(zone, stored)| parse(zone, stored.value).is_some())
        .map(|(zone, stored)| (zone, Some(stored.value.to_owned()), stored.version));
    let deletions = settings
        .deleted_below(prefix)
        .map(|(zone, version)| (zone, None, version));
    values
        .chain(deletions)
        .map(|(zone, value, version)| (zone, KnownEntry { value, version }))
}

fn parse(zone: &str, value: &str) -> Option<UpstreamChoice> {
    super::parse(zone, value, &mut SkippedPart::default()).ok()
}

#[cfg(test)]
mod tests {
    use portolan_runtime::clock::now;

    use super::*;
    use crate::Edit;
    use crate::testing::Member;

    const KEY: &str = "upstreams/.";

    fn servers_after(known: &mut KnownUpstreams, settings: &SettingsSnapshot) -> String {
        known.update(settings, now());
        known
            .choices()
            .iter()
            .map(|choice| choice.servers.to_string())
            .collect()
    }

    #[tokio::test]
    async fn settings_that_are_older_or_empty_bring_no_replaced_server_back() {
        let member = Member::new("a").await;
        let empty = member.snapshot();
        member.set(&[(KEY, r#"{"servers":["google"]}"#)]).await;
        let older = member.snapshot();
        member.set(&[(KEY, r#"{"servers":["quad9"]}"#)]).await;

        let mut known = KnownUpstreams::default();
        assert_eq!(servers_after(&mut known, &member.snapshot()), "quad9");
        assert!(!known.differs_from(&member.snapshot(), now()));
        for settings in [&empty, &older] {
            assert_eq!(servers_after(&mut known, settings), "quad9");
            assert!(known.differs_from(settings, now()));
        }

        member.store(vec![Edit::delete(KEY.to_owned())]).await;
        assert_eq!(servers_after(&mut known, &member.snapshot()), "");
        assert_eq!(servers_after(&mut known, &older), "");

        known.forget(&UpstreamZone::Public);
        assert_eq!(servers_after(&mut known, &older), "google");
    }

    #[tokio::test]
    async fn a_value_of_a_later_release_leaves_the_last_readable_one_in_effect() {
        let member = Member::new("a").await;
        let mut known = KnownUpstreams::default();
        member
            .set(&[(KEY, r#"{"servers":["quad9"],"new":1}"#)])
            .await;
        assert_eq!(servers_after(&mut known, &member.snapshot()), "quad9");

        member
            .set(&[(KEY, r#"{"servers":["quic://192.0.2.1"]}"#)])
            .await;
        assert_eq!(servers_after(&mut known, &member.snapshot()), "quad9");
        assert!(known.differs_from(&member.snapshot(), now()));
    }
}
