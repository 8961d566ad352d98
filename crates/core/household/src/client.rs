//! The clients that people name at run time. The key `client/NAME` has a [`ClientValue`] in JSON.

use portolan_clients::{ClientId, ClientName, ClientPattern};
use portolan_proto::MAX_LABEL;
use serde::{Deserialize, Serialize};

use crate::setting::{SkippedPart, UnknownFields, from_json, to_json};

/// A client with a name and a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Client {
    /// The name.
    pub name: ClientName,
    /// The IDs, which are empty if the configuration or a container gives the name.
    pub ids: Vec<ClientId>,
    /// The name of its group.
    pub group: ClientName,
}

#[derive(Serialize, Deserialize)]
struct ClientValue {
    ids: Vec<String>,
    group: String,
    #[serde(flatten, skip_serializing)]
    unknown: UnknownFields,
}

/// The maximum number of clients.
pub const MAX_CLIENTS: usize = 2_000;

/// The maximum number of IDs of a client, all of which must fit into one setting.
pub const MAX_IDS: usize = 16;

impl Client {
    pub(crate) fn parse(
        name: &str,
        value: &str,
        skipped: &mut SkippedPart,
    ) -> Result<Self, String> {
        let value: ClientValue = from_json(value)?;
        skipped.add_fields(&value.unknown);
        let ids = value.ids.iter().filter_map(|text| {
            let invalid = || format!("{text:?} is not an address, a range or a MAC address");
            skipped.keep_valid(ClientId::parse(text).ok_or_else(invalid))
        });
        let client = Self {
            name: parse_name(name)?,
            ids: ids.collect(),
            group: parse_name(&value.group)?,
        };
        skipped.keep_valid(client.check());
        Ok(client)
    }

    pub(crate) fn encode(&self) -> String {
        to_json(&ClientValue {
            ids: self.ids.iter().map(ToString::to_string).collect(),
            group: self.group.to_string(),
            unknown: UnknownFields::new(),
        })
    }

    pub(crate) fn check(&self) -> Result<(), String> {
        match self.ids.len() > MAX_IDS {
            true => Err(format!(
                "a client can have {MAX_IDS} IDs: use a range of addresses"
            )),
            false => Ok(()),
        }
    }
}

/// Parses the name of a client or a group. The error says what to write.
pub fn parse_name(text: &str) -> Result<ClientName, String> {
    ClientName::parse(text).ok_or_else(|| name_advice(text))
}

/// Checks the name of a new client or group, which must not look like an address.
pub fn check_new_name(name: ClientName) -> Result<(), String> {
    match name.as_str().parse() {
        Ok(ClientPattern::Name(_)) => Ok(()),
        _ => Err(name_advice(name.as_str())),
    }
}

fn name_advice(text: &str) -> String {
    let example = ClientName::sanitized(text.as_bytes())
        .filter(|name| text.is_ascii() && name.as_str() != text && !text.contains(':'));
    let example = example.as_ref().map_or("kids-tablet", ClientName::as_str);
    format!(
        "write a name of at most {MAX_LABEL} letters from a to z, digits and hyphens, such as {example}"
    )
}
