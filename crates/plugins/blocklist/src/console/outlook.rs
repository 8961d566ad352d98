//! Says who is offline, and until when.

use std::net::Ipv4Addr;
use std::time::Duration;

use portolan_clients::{ClientId, ClientIdentity, ClientName, ClientNameSource, ClientPattern};
use portolan_filtering::index::{HouseholdIndex, IndexedGroup};
use portolan_household::offline::OfflineState;
use portolan_household::{Audience, Household, clock_time};
use portolan_inspection::text::age::age;
use portolan_inspection::text::format_timestamp;
use portolan_runtime::clock::{now, wall_time};

/// The state of a group or a client, and its next change.
pub(super) struct Outlook {
    pub(super) is_offline: bool,
    pub(super) until: Option<ClockTime>,
}

/// A time of the coming days.
pub(super) struct ClockTime {
    pub(super) remaining: Duration,
    /// The time in RFC 3339, which a browser converts to its own zone.
    pub(super) timestamp: String,
    /// The time in the zone of a group, such as `21:00`.
    pub(super) text: String,
    /// Whether the group has a zone, without which `text` is in UTC.
    has_zone: bool,
}

/// How long before an offline time a page offers more time.
const SOON: Duration = Duration::from_hours(2);

impl Outlook {
    pub(super) fn new(state: OfflineState, group: &IndexedGroup) -> Self {
        let remaining = state
            .until
            .map(|until| until.saturating_duration_since(now()));
        Self {
            is_offline: state.is_offline,
            until: remaining
                .map(|time| ClockTime::after(time, group.settings.time_zone.as_deref())),
        }
    }

    pub(super) fn of_group(group: &IndexedGroup) -> Self {
        Self::new(group.offline.state(now()), group)
    }

    /// Returns `offline` or `online`.
    pub(super) fn word(&self) -> &'static str {
        if self.is_offline { "offline" } else { "online" }
    }

    /// Returns whether it is offline, or will be soon.
    pub(super) fn is_offline_soon(&self) -> bool {
        self.is_offline
            || self
                .until
                .as_ref()
                .is_some_and(|until| until.remaining < SOON)
    }

    /// Returns words such as `offline for 9 h, until 07:00`.
    pub(super) fn sentence_part(&self) -> String {
        match &self.until {
            Some(until) if until.has_zone => format!(
                "{} for {}, until {}",
                self.word(),
                age(until.remaining),
                until.text
            ),
            Some(until) => format!("{} for {}", self.word(), age(until.remaining)),
            None => self.word().to_owned(),
        }
    }
}

impl ClockTime {
    pub(super) fn after(remaining: Duration, zone: Option<&str>) -> Self {
        // The two clocks are not read at once, and 21:00 must not become 20:59.
        let remaining = remaining + Duration::from_secs(1);
        Self {
            remaining,
            timestamp: format_timestamp(wall_time() + remaining),
            text: clock_time(zone, wall_time(), remaining),
            has_zone: zone.is_some(),
        }
    }
}

/// Returns each client that is offline or has extra time by itself, with its state.
pub(super) fn exceptional_clients(index: &HouseholdIndex) -> Vec<(&ClientPattern, Outlook)> {
    let mut patterns: Vec<_> = index
        .household
        .exceptions()
        .iter()
        .filter_map(|exception| exception.pattern())
        .collect();
    patterns.sort_unstable();
    patterns.dedup();
    patterns
        .into_iter()
        .filter_map(|pattern| {
            let client = identity_of(&index.household, pattern)?;
            let state = index.state_of(&client, now());
            let group = index.group_of(Some(&client));
            Some((pattern, Outlook::new(state, group)))
        })
        .collect()
}

/// Returns a sentence about the state of a client.
pub(super) fn describe_client(
    household: &Household,
    pattern: &ClientPattern,
    outlook: &Outlook,
) -> String {
    format!(
        "The client {} is {}.",
        shown_client(household, pattern),
        outlook.sentence_part()
    )
}

/// Returns the name that people have given the client of a pattern, or else the pattern.
pub(super) fn shown_client(household: &Household, pattern: &ClientPattern) -> String {
    let client = household.client_of(&Audience::Clients(pattern.clone()));
    client.map_or_else(
        || pattern.to_string(),
        |client| client.shown_name().to_owned(),
    )
}

/// Returns a client that stands for one which this member has not seen, unless its name is unknown.
pub(super) fn stand_in(household: &Household, pattern: &ClientPattern) -> Option<ClientIdentity> {
    let is_known = matches!(pattern, ClientPattern::Id(_))
        || household
            .client_of(&Audience::Clients(pattern.clone()))
            .is_some()
        || household
            .exceptions()
            .iter()
            .any(|exception| exception.pattern() == Some(pattern));
    if !is_known {
        return None;
    }
    identity_of(household, pattern)
}

/// Returns a client with a name, and with the first address and MAC address among its IDs.
pub(super) fn named_client(name: ClientName, ids: &[ClientId]) -> ClientIdentity {
    let mut client = ClientIdentity::unnamed(Ipv4Addr::UNSPECIFIED.into());
    for id in ids.iter().rev() {
        match id {
            ClientId::Network(network) => client.address = network.addr(),
            ClientId::Mac(mac) => client.mac = Some(*mac),
        }
    }
    client.with_name(name, ClientNameSource::Configuration)
}

/// Returns a client of which nothing is known but what a pattern and the settings say.
fn identity_of(household: &Household, pattern: &ClientPattern) -> Option<ClientIdentity> {
    let mut clients = household.clients().iter();
    let stored = match pattern {
        ClientPattern::Id(id) => clients.find(|client| client.ids.contains(id)),
        ClientPattern::Name(name) => clients.find(|client| client.name.as_str() == &**name),
    };
    if let Some(stored) = stored {
        let own = match pattern {
            ClientPattern::Id(id) => Some(*id),
            ClientPattern::Name(_) => None,
        };
        let ids: Vec<_> = own.into_iter().chain(stored.ids.iter().copied()).collect();
        return Some(named_client(stored.name, &ids));
    }
    let unknown = ClientIdentity::unnamed(Ipv4Addr::UNSPECIFIED.into());
    Some(match pattern {
        ClientPattern::Id(ClientId::Network(network)) => ClientIdentity::unnamed(network.addr()),
        ClientPattern::Id(ClientId::Mac(mac)) => ClientIdentity {
            mac: Some(*mac),
            ..unknown
        },
        ClientPattern::Name(name) => {
            unknown.with_name(ClientName::parse(name)?, ClientNameSource::Configuration)
        }
    })
}
