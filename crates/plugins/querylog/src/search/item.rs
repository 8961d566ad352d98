//! An entry of the history in the form in which searches return it.

use std::time::{Duration, UNIX_EPOCH};

use portolan_clients::{ClientIdentity, MacAddress};
use portolan_proto::Rcode;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::names::{presentation, unicode_form};
use crate::entry::{EncodedEntry, QueryDetails, RecordedClient, read_address};
use crate::outcome::RecordedOutcome;

/// One query, or several repeats of it. This is also the JSON form in the API and between members,
/// so fields are only ever added.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LoggedQuery {
    /// The position in the history of its member. Later entries have higher IDs.
    pub id: u64,
    /// The cluster member that answered; `None` outside a cluster.
    pub member: Option<String>,
    /// The time of the first query in RFC 3339 form, in UTC and with milliseconds.
    pub time: String,
    /// The time of the last query.
    pub last_time: String,
    /// The number of queries.
    pub count: u32,
    /// The client's address.
    pub client: String,
    /// The name that the client had at the time.
    pub client_name: Option<String>,
    /// The name that a person has typed for the device, if it differs. Events do not have it.
    pub client_label: Option<String>,
    /// The client's MAC address, if it was known.
    pub client_mac: Option<String>,
    /// The queried name in presentation form.
    pub name: String,
    /// The Unicode form of an internationalized name.
    pub unicode_name: Option<String>,
    /// The queried type.
    #[serde(rename = "type")]
    pub rtype: String,
    /// The transport, such as `udp`.
    #[schemars(extend("enum" = ["udp", "tcp", "tls", "https", "quic"]))]
    pub transport: String,
    /// The outcome of the query.
    pub outcome: RecordedOutcome,
    /// The response code; `None` if no response was sent.
    pub rcode: Option<String>,
    /// The code of the extended DNS error (RFC 8914).
    pub extended_error: Option<u16>,
    /// `secure` or `bogus`, if the response shows that an upstream validated the answer.
    #[schemars(with = "Option<String>")]
    pub dnssec: Option<DnssecStatus>,
    /// The time that it took to answer the first query, in microseconds.
    pub duration_us: u32,
    /// The directive that answered.
    pub directive: Option<String>,
    /// The container, upstream, list or `service:ID` that decided the answer, or `safe search`.
    pub source: Option<String>,
    /// The CNAME target that the list matched, if the name was blocked because of one.
    pub blocked_target: Option<String>,
    /// The first address in the answer.
    pub answer: Option<String>,
}

/// The result of an upstream's DNSSEC validation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DnssecStatus {
    /// The answer was validated.
    Secure,
    /// The validation failed.
    Bogus,
    /// A word that this release does not know.
    #[serde(untagged)]
    Other(String),
}

/// The last time that RFC 3339 can express, in milliseconds since the Unix epoch.
const MAX_TIME_MS: u64 = 253_402_300_799_999;

impl LoggedQuery {
    pub(super) fn decode(entry: &EncodedEntry<'_>) -> Option<Self> {
        let client = RecordedClient::read(entry.client)?;
        let details = QueryDetails::read(entry.details)?;
        let text = |text: &str| (!text.is_empty()).then(|| text.to_owned());
        let name = presentation(entry.name);
        Some(Self {
            id: entry.id,
            member: None,
            time: timestamp(entry.first_ms),
            last_time: timestamp(entry.last_ms()),
            count: entry.count,
            client: client.address.to_string(),
            client_name: client.name.map(str::to_owned),
            client_label: None,
            client_mac: client.mac.map(|mac| mac.to_string()),
            unicode_name: unicode_form(&name),
            name,
            rtype: details.qtype.to_string(),
            transport: details.transport.as_str().to_owned(),
            outcome: details.outcome,
            rcode: details.rcode.map(|rcode| rcode.to_string()),
            extended_error: details.ede,
            dnssec: dnssec_status(&details),
            duration_us: entry.duration_us,
            directive: text(details.directive),
            source: text(details.source),
            blocked_target: text(&presentation(details.target)),
            answer: read_address(entry.answer).map(|address| address.to_string()),
        })
    }

    /// Returns the label of the client, or else its name, or else its address.
    pub fn shown_client(&self) -> &str {
        self.client_label
            .as_ref()
            .or(self.client_name.as_ref())
            .unwrap_or(&self.client)
    }

    /// Returns the client as it was known at the time.
    pub(crate) fn identity(&self) -> Option<ClientIdentity> {
        let client = RecordedClient {
            address: self.client.parse().ok()?,
            mac: self.client_mac.as_deref().and_then(MacAddress::parse),
            name: self.client_name.as_deref(),
        };
        Some(client.identity())
    }
}

fn dnssec_status(details: &QueryDetails<'_>) -> Option<DnssecStatus> {
    match (details.rcode, details.ede) {
        _ if details.is_authentic => Some(DnssecStatus::Secure),
        // RFC 8914 §4.7 to §4.13 are the ways in which validation fails.
        (Some(Rcode::SERVFAIL), Some(6..=12)) => Some(DnssecStatus::Bogus),
        _ => None,
    }
}

fn timestamp(unix_ms: u64) -> String {
    let time = UNIX_EPOCH + Duration::from_millis(unix_ms.min(MAX_TIME_MS));
    humantime::format_rfc3339_millis(time).to_string()
}
