//! A member with settings in memory, for tests.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use portolan_clients::ClientName;
use portolan_runtime::clock::now;
use portolan_state::{
    SettingsError, SettingsPolicy, SettingsSnapshot, SharedSettings, StateDirectory,
};

use crate::backup::{self, SavedSetting};
use crate::change::{ClientChange, Draft, GroupChange};
use crate::rule::{NamePattern, Rule, RuleAction};
use crate::{Audience, ChangeError, Edit, Household, Moment, SettingKind, merge};

pub(crate) struct Member(SharedSettings);

/// The keys and values of a backup, with the time until each ends.
pub(crate) type TestBackup = BTreeMap<String, (String, Option<Duration>)>;

impl Member {
    pub(crate) async fn new(name: &str) -> Self {
        Self::with_policy(
            name,
            SettingsPolicy {
                review: Some(merge::review),
                ..SettingsPolicy::default()
            },
        )
        .await
    }

    /// Returns a member that does not look for lost changes when it merges.
    pub(crate) async fn without_review(name: &str) -> Self {
        Self::with_policy(name, SettingsPolicy::default()).await
    }

    async fn with_policy(name: &str, policy: SettingsPolicy) -> Self {
        let settings = SharedSettings::with_policy(StateDirectory::new(None), policy);
        settings.set_member_name(name);
        settings.open().await;
        Self(settings)
    }

    pub(crate) fn household(&self) -> Arc<Household> {
        Household::of(&self.0.snapshot(), now())
    }

    pub(crate) fn snapshot(&self) -> Arc<SettingsSnapshot> {
        self.0.snapshot()
    }

    pub(crate) fn conflicts(&self) -> Vec<String> {
        self.household()
            .conflicts()
            .iter()
            .map(ToString::to_string)
            .collect()
    }

    pub(crate) fn value(&self, key: &str) -> Option<String> {
        self.0
            .snapshot()
            .get(key, now())
            .map(|setting| setting.value.to_owned())
    }

    pub(crate) async fn change<T>(
        &self,
        request: impl FnOnce(&mut Draft) -> Result<T, ChangeError>,
    ) -> Result<T, ChangeError> {
        let changed = self.household().change(moment(), request)?;
        self.store(changed.edits).await;
        Ok(changed.report)
    }

    /// Stores values without any check, as an earlier release may have done.
    pub(crate) async fn set(&self, entries: &[(&str, &str)]) {
        let edit = |(key, value): &(&str, &str)| Edit {
            key: key.to_string(),
            value: Some(value.to_string()),
            lifetime: None,
            is_amendment: false,
        };
        self.store(entries.iter().map(edit).collect()).await;
    }

    pub(crate) async fn store(&self, edits: Vec<Edit>) {
        let update = self.0.update("root", |_, stored| {
            edits.into_iter().for_each(|edit| edit.add_to(stored));
            Ok::<_, SettingsError>(())
        });
        update.await.unwrap();
    }

    /// Makes this member's next change later than all of another's so far, whatever the clock says.
    pub(crate) async fn overtake(&self, other: &Self) {
        // An amendment is a few versions later than what it amends.
        while self.0.snapshot().version() <= other.0.snapshot().version() + 4 {
            self.set(&[("console/tick", "")]).await;
        }
    }

    /// Exchanges settings until both members have the same.
    pub(crate) async fn sync(&self, other: &Self) {
        while self.0.snapshot().checksums() != other.0.snapshot().checksums() {
            for (from, to) in [(&self.0, &other.0), (&other.0, &self.0)] {
                to.merge(
                    from.snapshot()
                        .differences(to.snapshot().checksums(), now()),
                )
                .await
                .unwrap();
            }
        }
    }

    pub(crate) fn back_up(&self) -> TestBackup {
        let snapshot = self.0.snapshot();
        let now = now();
        let saved = snapshot
            .active(now)
            .filter(|setting| SettingKind::of(setting.key).is_some())
            .map(|setting| {
                let lifetime = setting.expires.map(|end| end - now);
                (setting.key.to_owned(), (setting.value.to_owned(), lifetime))
            })
            .collect();
        corrected(saved, self.household().corrections(now))
    }

    /// Replaces the settings with those of a backup, and returns the notes.
    pub(crate) async fn restore(
        &self,
        file: TestBackup,
    ) -> Result<Vec<String>, backup::RestoreError> {
        let now = now();
        let saved: Vec<_> = file
            .iter()
            .map(|(key, (value, lifetime))| SavedSetting {
                key,
                value,
                ends: lifetime.map(|time| now + time),
            })
            .collect();
        let checked = backup::check(&saved, now)?;
        let file = corrected(file, checked.corrections);
        let snapshot = self.0.snapshot();
        let deletions: Vec<_> = snapshot
            .active(now)
            .filter(|old| SettingKind::of(old.key).is_some() && !file.contains_key(old.key))
            .map(|old| Edit::delete(old.key.to_owned()))
            .collect();
        let values = file.into_iter().map(|(key, (value, lifetime))| Edit {
            key,
            value: Some(value),
            lifetime,
            is_amendment: false,
        });
        self.store(values.chain(deletions).collect()).await;
        Ok(checked.notes)
    }

    pub(crate) async fn add_group(&self, group: &str) {
        self.change(|draft| draft.set_group(name(group), GroupChange::default()))
            .await
            .unwrap();
    }

    pub(crate) async fn add_client(
        &self,
        client: &str,
        id: &str,
        group: &str,
    ) -> Result<(), ChangeError> {
        let change = ClientChange {
            ids: portolan_clients::ClientId::parse(id).into_iter().collect(),
            group: Some(name(group)),
            ..ClientChange::default()
        };
        self.change(|draft| draft.set_client(name(client), change).map(drop))
            .await
    }
}

fn corrected(mut file: TestBackup, corrections: Vec<Edit>) -> TestBackup {
    for Edit {
        key,
        value,
        lifetime,
        ..
    } in corrections
    {
        match value {
            Some(value) => file.insert(key, (value, lifetime)),
            None => file.remove(&key),
        };
    }
    file
}

/// Returns the present instant, at noon on a Thursday in UTC.
pub(crate) fn moment() -> Moment {
    Moment {
        instant: now(),
        time: Duration::from_hours(12).into(),
    }
}

pub(crate) fn name(text: &str) -> ClientName {
    ClientName::parse(text).unwrap()
}

pub(crate) fn deny(site: &str, audience: Audience) -> Rule {
    Rule::new(
        RuleAction::Deny,
        NamePattern::Subdomains(site.parse().unwrap()),
        audience,
    )
}
