//! Pauses of blocking. The key `block/pause/AUDIENCE` has the value `pause`, with a lifetime.

use std::time::{Duration, Instant};

use portolan_state::{SettingEdits, SettingsSnapshot};

use super::Audience;

/// A period in which lists and rules block nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pause {
    pub audience: Audience,
    pub ends: Instant,
    pub author: String,
}

const PREFIX: &str = "block/pause/";

const VALUE: &str = "pause";

impl Pause {
    pub fn all(settings: &SettingsSnapshot, now: Instant) -> impl Iterator<Item = Self> {
        settings
            .below(PREFIX, now)
            .filter_map(|(audience, setting)| {
                Some(Self {
                    audience: Audience::from_key(audience)?,
                    ends: setting.expires.filter(|_| setting.value == VALUE)?,
                    author: setting.author.to_owned(),
                })
            })
    }

    pub fn store(audience: &Audience, duration: Duration, edits: &mut SettingEdits) {
        edits.set(key(audience), VALUE, Some(duration));
    }

    pub fn delete(audience: &Audience, edits: &mut SettingEdits) {
        edits.delete(key(audience));
    }
}

fn key(audience: &Audience) -> String {
    format!("{PREFIX}{}", audience.key())
}
