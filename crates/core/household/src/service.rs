//! The services that a rule can name, such as a video site with all its domains.

use std::fmt;
use std::str::FromStr;

use portolan_proto::MAX_LABEL;

/// The ID of a service in the catalog of services, such as `youtube`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ServiceId(Box<str>);

/// The URL of AdGuard's catalog of services. It is under the GPL, so it is only ever downloaded.
pub const CATALOG_URL: &str =
    "https://adguardteam.github.io/HostlistsRegistry/assets/services.json";

/// The IDs and names of the services that parents ask about most.
pub const COMMON_SERVICES: [(&str, &str); 10] = [
    ("youtube", "YouTube"),
    ("tiktok", "TikTok"),
    ("instagram", "Instagram"),
    ("snapchat", "Snapchat"),
    ("whatsapp", "WhatsApp"),
    ("discord", "Discord"),
    ("roblox", "Roblox"),
    ("minecraft", "Minecraft"),
    ("twitch", "Twitch"),
    ("netflix", "Netflix"),
];

/// The number of IDs that are suggested in place of an unknown one.
const MAX_SUGGESTIONS: usize = 3;

impl ServiceId {
    /// The word before an ID wherever a name could stand.
    pub const PREFIX: &str = "service:";

    /// Returns the ID as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the few IDs among `known` that are most like this one.
    pub fn nearest<'a>(&self, known: impl Iterator<Item = &'a Self>) -> Vec<&'a Self> {
        let mut known: Vec<_> = known.collect();
        known.sort_by_cached_key(|other| {
            (
                !other.0.contains(&*self.0),
                strsim::damerau_levenshtein(&self.0, &other.0),
            )
        });
        known.truncate(MAX_SUGGESTIONS);
        known
    }
}

impl FromStr for ServiceId {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_allowed = |it: u8| it.is_ascii_alphanumeric() || matches!(it, b'_' | b'-' | b'.');
        if (1..=MAX_LABEL).contains(&text.len()) && text.bytes().all(is_allowed) {
            Ok(Self(text.to_ascii_lowercase().into()))
        } else {
            Err(format!(
                "write the ID of a service with at most {MAX_LABEL} letters, digits, underscores, hyphens and dots, as in service:youtube"
            ))
        }
    }
}

impl fmt::Display for ServiceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
