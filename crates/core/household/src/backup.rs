//! The settings in a backup, which has no versions and so cannot say which change was later.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use portolan_state::ActiveSetting;

use crate::expression::Expression;
use crate::rule::NamePattern;
use crate::setting::SkippedPart;
use crate::{Conflict, Edit, Household, Setting, SettingKind};

/// One setting of a backup.
#[derive(Clone, Copy, Debug)]
pub struct SavedSetting<'a> {
    /// The key.
    pub key: &'a str,
    /// The value.
    pub value: &'a str,
    /// The time at which the setting ends or has ended, if it does.
    pub ends: Option<Instant>,
}

/// The result of checking a backup.
#[derive(Debug)]
pub struct CheckedBackup {
    /// The edits that must be made to its settings before they are stored.
    pub corrections: Vec<Edit>,
    /// Sentences about what is left out or exceeds a limit.
    pub notes: Vec<String>,
    /// The regular expressions of its rules.
    pub expressions: Vec<Expression>,
}

/// The reason why the settings of a backup cannot be restored.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RestoreError {
    /// One setting is invalid.
    #[error("{key}: {cause}")]
    Invalid {
        /// Its key.
        key: String,
        /// The mistake.
        cause: String,
    },
    /// There are too many settings of one sort.
    #[error("the file has {count} {plural}, and the limit is {limit}: remove some")]
    TooMany {
        /// Their number.
        count: usize,
        /// Their limit.
        limit: usize,
        /// Their name, such as `lists`.
        plural: &'static str,
    },
}

/// How far a backup may exceed a limit. Two members that were apart can each have reached it.
const LIMIT_FACTOR: usize = 2;

/// Checks the settings of a backup, which are ordered by key.
///
/// # Errors
///
/// Fails if the server would ignore a setting or a part of it, or if there are far too many.
pub fn check(settings: &[SavedSetting<'_>], now: Instant) -> Result<CheckedBackup, RestoreError> {
    let settings = settings.iter().map(|saved| ActiveSetting {
        key: saved.key,
        value: saved.value,
        author: "",
        member: "",
        expires: saved.ends,
        version: 0,
    });
    let invalid = |key: &str, cause| RestoreError::Invalid {
        key: key.to_owned(),
        cause,
    };
    for setting in settings
        .clone()
        .filter(|setting| Conflict::of_invalid_list(setting).is_none())
    {
        check_setting(&setting).map_err(|cause| invalid(setting.key, cause))?;
    }
    let current = settings.filter(|setting| setting.expires.is_none_or(|end| now < end));
    let household = Household::read(current, BTreeMap::new());
    let mut notes: Vec<_> = household
        .conflicts
        .iter()
        .map(ToString::to_string)
        .collect();
    for usage in household
        .usage()
        .into_iter()
        .filter(|usage| usage.count > usage.limit)
    {
        let count = usage.count;
        let limit = usage.limit;
        let plural = usage.plural;
        if count > LIMIT_FACTOR * limit {
            return Err(RestoreError::TooMany {
                count,
                limit,
                plural,
            });
        }
        notes.push(format!(
            "There are {count} {plural}, and the limit is {limit}. \
             Remove some before you add another."
        ));
    }
    // Compiling takes time, so it comes after the limits.
    let is_invalid = |names: &NamePattern| {
        names
            .expression()
            .is_some_and(|regex| regex.compile().is_none())
    };
    if let Some(rule) = household.rules.iter().find(|rule| is_invalid(&rule.names)) {
        return Err(invalid(
            &rule.key(),
            "the regular expression is invalid or too large".to_owned(),
        ));
    }
    Ok(CheckedBackup {
        corrections: household.corrections(now),
        notes,
        expressions: household
            .rules
            .iter()
            .filter_map(|rule| rule.names.expression())
            .cloned()
            .collect(),
    })
}

impl Household {
    /// Returns the edits after which the stored settings mean the same without their versions. They
    /// leave out what has lost a conflict and the comments and marks of no rule, and give each group a setting.
    pub fn corrections(&self, now: Instant) -> Vec<Edit> {
        let losers = self
            .conflicts
            .iter()
            .flat_map(|conflict| conflict.losers.iter().cloned());
        let implied = self
            .implied_groups
            .iter()
            .map(|group| SettingKind::Group.key(group));
        let keys: BTreeSet<_> = losers
            .chain(implied)
            .chain(self.stray_annotations.iter().cloned())
            .collect();
        keys.iter().map(|key| self.correction(key, now)).collect()
    }
}

/// Checks that the server would use all of a setting, and that a command can find it by its key.
fn check_setting(stored: &ActiveSetting<'_>) -> Result<(), String> {
    let mut skipped = SkippedPart::default();
    let setting = Setting::parse(stored, &mut skipped)?;
    if let Setting::Records(records) = &setting {
        records.check().map_err(|error| error.to_string())?;
    }
    match (skipped.0, setting.key()) {
        (Some(mistake), _) => Err(mistake),
        (None, key) if key != stored.key => Err(format!("the key must be written as {key:?}")),
        (None, _) => Ok(()),
    }
}
