//! The servers that get public names or the names of a zone.
//!
//! The key `upstreams/ZONE` has a value such as `{"servers":["192.168.1.1"],"router":true}`. The zone of
//! public names is `.`.

mod known;

use portolan_forward::{ServerList, UpstreamChoice, UpstreamZone};
use serde::{Deserialize, Serialize};

pub use self::known::KnownUpstreams;
use crate::SettingKind;
use crate::setting::{SkippedPart, UnknownFields, from_json, to_json};

/// The maximum number of zones with their own servers.
pub const MAX_UPSTREAM_ZONES: usize = 64;

#[derive(Serialize, Deserialize)]
struct StoredChoice {
    servers: Vec<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    router: bool,
    #[serde(flatten, skip_serializing)]
    unknown: UnknownFields,
}

pub(crate) fn parse(
    zone: &str,
    value: &str,
    skipped: &mut SkippedPart,
) -> Result<UpstreamChoice, String> {
    let stored: StoredChoice = from_json(value)?;
    skipped.add_fields(&stored.unknown);
    Ok(UpstreamChoice {
        zone: zone.parse()?,
        servers: ServerList::from_stored(&stored.servers)?,
        is_router: stored.router,
    })
}

pub(crate) fn encode(choice: &UpstreamChoice) -> String {
    to_json(&StoredChoice {
        servers: choice.servers.to_stored(),
        router: choice.is_router,
        unknown: UnknownFields::new(),
    })
}

pub(crate) fn key(zone: &UpstreamZone) -> String {
    SettingKind::Upstreams.key(zone)
}
