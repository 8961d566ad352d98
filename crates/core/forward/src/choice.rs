//! The upstreams that people choose while the server runs, and the `forward` directives that they become.
//!
//! A directive with the property `settings` asks for these choices. The module only decides: the household
//! stores the choices, and the daemon runs the resulting directives like any others.

mod provider;
mod servers;
mod stanzas;
mod zone;

pub use provider::{PROVIDERS, Provider};
pub use servers::ServerList;
pub(crate) use servers::words;
pub use stanzas::{
    ChoiceOverride, TIME_SERVERS, apply_choices, overriding_line, stanza_for_choice,
};
pub use zone::UpstreamZone;

/// The servers that were chosen for one zone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpstreamChoice {
    /// The names that go to the servers.
    pub zone: UpstreamZone,
    /// The servers.
    pub servers: ServerList,
    /// Whether the zone is one of those that were set together for the router.
    pub is_router: bool,
}

/// The place where the upstreams of a `forward` directive come from, and so where they are changed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum UpstreamOrigin {
    /// The Corefile, which does not ask for the settings in this directive.
    #[default]
    Corefile,
    /// The Corefile, until a setting replaces them.
    Default,
    /// The variable `UPSTREAMS`, which wins over the setting for public names.
    Variable,
    /// A setting.
    Setting,
}

impl UpstreamOrigin {
    /// Returns whether the directive has the property `settings`, or comes from a setting.
    pub fn takes_settings(self) -> bool {
        self != Self::Corefile
    }
}
