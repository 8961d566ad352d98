//! Pauses of blocking. The key `block/pause/AUDIENCE` has the value `pause`, with a lifetime.

use std::time::{Duration, Instant};

use crate::{Audience, SettingKind};

/// A period in which only the lists and rules that are marked `always` block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pause {
    /// The clients to which it applies.
    pub audience: Audience,
    /// The time at which blocking resumes.
    pub until: Instant,
}

/// The longest pause, which is also the limit of any other duration.
pub const MAX_DURATION: Duration = Duration::from_hours(720);

impl Pause {
    pub(crate) const VALUE: &str = "pause";

    pub(crate) fn parse(
        audience: &str,
        value: &str,
        ends: Option<Instant>,
    ) -> Result<Self, String> {
        if value != Self::VALUE {
            return Err(format!("the value must be {}", Self::VALUE));
        }
        Ok(Self {
            audience: Audience::from_key(audience)?,
            until: ends.ok_or("a pause needs the field 'ends'")?,
        })
    }

    pub(crate) fn key(audience: &Audience) -> String {
        SettingKind::Pause.key(audience.key())
    }
}
