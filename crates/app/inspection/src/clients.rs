//! The list of clients, for the API, the console and the command line.

pub mod devices;
mod dns_name;
pub mod selection;

use portolan_clients::{ClientNameSource, ClientSummary};
use portolan_household::Household;
use portolan_runtime::clock::wall_time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::items::ClientNameOrigin;
use crate::text::format_timestamp;
use crate::text::search::contains_search;

/// A client with its addresses, as listed in the API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Client")]
pub struct ClientItem {
    /// The client's name, if it has one.
    pub name: Option<String>,
    /// The name as a person has typed it, if `name` is a simplified form of it.
    pub label: Option<String>,
    /// The origin of the name: `configuration`, `settings`, `container`, `local_ptr`, `host`,
    /// `same_mac` or `upstream_ptr`.
    #[schemars(extend("enum" = [
        "configuration", "settings", "container", "local_ptr", "host", "same_mac", "upstream_ptr",
        null,
    ]))]
    #[schemars(with = "Option<String>")]
    pub source: Option<ClientNameOrigin>,
    /// The MAC address, if it is known.
    pub mac: Option<String>,
    /// The addresses, IPv4 first. Empty for a configured client that has not been seen.
    pub addresses: Vec<String>,
    /// The time of the last query, in UTC.
    pub last_query: Option<String>,
    /// The number of seconds since the last query.
    pub idle_s: Option<u64>,
}

impl ClientItem {
    /// Describes a client, with the label that the household has given it.
    pub fn new(summary: &ClientSummary, household: &Household) -> Self {
        let last_query = summary.idle.and_then(|idle| wall_time().checked_sub(idle));
        let is_stored = summary.source == Some(ClientNameSource::Settings);
        let label = match summary.name {
            Some(name) if is_stored => household.label(name),
            _ => None,
        };
        Self {
            label: label.map(str::to_owned),
            name: summary.name.map(|name| name.to_string()),
            source: summary.source.map(name_origin),
            mac: summary.mac.map(|mac| mac.to_string()),
            addresses: summary.addresses.iter().map(ToString::to_string).collect(),
            last_query: last_query.map(format_timestamp),
            idle_s: summary.idle.map(|idle| idle.as_secs()),
        }
    }

    /// Returns a text that no other client in the list has.
    pub fn key(&self) -> String {
        let key = self.addresses.first().or(self.name.as_ref());
        key.cloned().unwrap_or_default()
    }

    /// Returns whether a name or an address contains `text`, which is in lower case.
    pub fn contains(&self, text: &str) -> bool {
        let mut fields = self.name.iter().chain(&self.mac).chain(&self.addresses);
        fields.any(|field| contains_search(field, text))
            || self
                .label
                .as_ref()
                .is_some_and(|label| label.to_lowercase().contains(text))
    }
}

fn name_origin(source: ClientNameSource) -> ClientNameOrigin {
    match source {
        ClientNameSource::Configuration => ClientNameOrigin::Configuration,
        ClientNameSource::Settings => ClientNameOrigin::Settings,
        ClientNameSource::Container => ClientNameOrigin::Container,
        ClientNameSource::LocalRecord => ClientNameOrigin::LocalPtr,
        ClientNameSource::Host => ClientNameOrigin::Host,
        ClientNameSource::SameMac => ClientNameOrigin::SameMac,
        ClientNameSource::Upstream => ClientNameOrigin::UpstreamPtr,
    }
}
