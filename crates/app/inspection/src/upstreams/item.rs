//! The chosen upstreams, as the API, the page and the command show them.

use portolan_forward::{ChoiceOverride, UpstreamChoice, UpstreamZone};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::ChosenUpstreams;
use crate::active::block::format_location;

/// The upstreams in the settings, and their effect on this host.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct UpstreamSettingList {
    /// Whether the Corefile asks for these settings.
    pub enabled: bool,
    /// The settings. That for public names is first.
    pub items: Vec<UpstreamSettingItem>,
    /// Whether the variable `UPSTREAMS` decides where this host sends public names.
    pub variable: bool,
    /// The default gateway, if it may be the router.
    pub gateway: Option<String>,
}

/// The servers for public names, or for one zone.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct UpstreamSettingItem {
    /// A domain, an address range, `single-label`, or `.` for public names.
    pub zone: String,
    /// The providers and addresses. The path of a URL is replaced by `/...`.
    pub servers: Vec<String>,
    /// Whether it is one of the router's zones.
    pub router: bool,
    /// The sentence that says why the setting has no effect on this host, if it has none.
    pub overridden: Option<String>,
}

impl ChosenUpstreams {
    /// Lists the settings.
    pub fn list(&self) -> UpstreamSettingList {
        let choices = self.choices();
        UpstreamSettingList {
            enabled: self.are_enabled(),
            items: choices.iter().map(|choice| self.item(choice)).collect(),
            variable: self.override_of(&UpstreamZone::Public) == Some(ChoiceOverride::Variable),
            gateway: self.gateway().map(|gateway| gateway.to_string()),
        }
    }

    /// Describes one setting.
    pub fn item(&self, choice: &UpstreamChoice) -> UpstreamSettingItem {
        let reason = self
            .override_of(&choice.zone)
            .map(|cause| override_reason(&cause, &choice.zone))
            .or_else(|| {
                let applied = self.applied();
                let has_failed = applied.failure.is_some() && !applied.active.contains(choice);
                has_failed
                    .then(|| "it cannot be applied here, as portolan status explains".to_owned())
            });
        UpstreamSettingItem {
            zone: choice.zone.to_string(),
            servers: choice.servers.to_shown(),
            router: choice.is_router,
            overridden: reason
                .map(|reason| format!("It has no effect on this host, because {reason}.")),
        }
    }
}

/// Returns the clause that says why servers for `zone` have no effect on a host.
pub fn override_reason(cause: &ChoiceOverride, zone: &UpstreamZone) -> String {
    match cause {
        ChoiceOverride::NotAsked => "its forward directive lacks the line \"settings\"".to_owned(),
        ChoiceOverride::Variable => "its variable UPSTREAMS is set".to_owned(),
        ChoiceOverride::Line(position) => {
            format!(
                "{} decides for {}",
                format_location(position),
                zone.phrase()
            )
        }
    }
}
