//! The hosts of the cluster whose absence is no fault. The key `host/NAME` has the value `often-off`.

use std::collections::BTreeSet;
use std::time::Instant;

use portolan_state::SettingsSnapshot;

use crate::SettingKind;

/// A host that is often switched off, such as a desktop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OftenOffHost {
    /// The name of its member.
    pub name: String,
}

/// The maximum length of a member's name, in octets.
const MAX_NAME: usize = 128;

impl OftenOffHost {
    pub(crate) const VALUE: &str = "often-off";

    pub(crate) fn parse(name: &str, value: &str) -> Result<Self, String> {
        if value != Self::VALUE {
            return Err(format!("the value must be {}", Self::VALUE));
        }
        let is_forbidden = |character: char| character.is_control() || character.is_whitespace();
        if name.is_empty() || name.len() > MAX_NAME || name.contains(is_forbidden) {
            return Err("the name must be one that portolan members lists".to_owned());
        }
        Ok(Self {
            name: name.to_owned(),
        })
    }
}

/// Returns the names of the hosts that are often off. Unlike a [`Household`](crate::Household), this reads no
/// other setting.
pub fn often_off_hosts(settings: &SettingsSnapshot, now: Instant) -> BTreeSet<String> {
    settings
        .below(SettingKind::Host.prefix(), now)
        .filter_map(|(name, stored)| OftenOffHost::parse(name, stored.value).ok())
        .map(|host| host.name)
        .collect()
}
