//! The clients that people name at run time. The key `client/NAME` has a [`ClientValue`] in JSON.

use std::str::FromStr;

use portolan_clients::{ClientId, ClientName, ClientPattern};
use portolan_proto::MAX_LABEL;
use serde::{Deserialize, Serialize};

use crate::setting::{SkippedPart, UnknownFields, from_json, to_json};

/// A client with a name and a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Client {
    /// The name.
    pub name: ClientName,
    /// The name as a person has typed it, if `name` is only its simplified form.
    pub label: Option<String>,
    /// The IDs, which are empty if the configuration or a container gives the name.
    pub ids: Vec<ClientId>,
    /// The name of its group.
    pub group: ClientName,
}

#[derive(Serialize, Deserialize)]
struct ClientValue {
    ids: Vec<String>,
    group: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    label: Option<String>,
    #[serde(flatten, skip_serializing)]
    unknown: UnknownFields,
}

/// The maximum number of clients.
pub const MAX_CLIENTS: usize = 2_000;

/// The maximum number of IDs of a client, all of which must fit into one setting.
pub const MAX_IDS: usize = 16;

/// The maximum number of characters in a name that a person types.
const MAX_LABEL_LENGTH: usize = 63;

/// The name of a client as a person types it, in any script.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TypedName {
    /// The simplified form, by which the client is known.
    pub name: ClientName,
    /// The text, if it differs from that.
    pub label: Option<String>,
}

impl FromStr for TypedName {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let text = check_label(text.trim().to_owned())?;
        let name = ClientName::simplified(&text).ok_or("write a name with a letter or a digit")?;
        // An address must not become a name such as `fd00-1`. Stored names may look like one.
        if name.as_str() != text && ClientId::parse(&text).is_some() {
            return Err("this is an address: write a name, such as Kids' tablet".to_owned());
        }
        Ok(Self {
            name,
            label: (name.as_str() != text).then_some(text),
        })
    }
}

/// Returns whether a character would break or reorder the sentence around a name.
pub fn is_invisible(character: char) -> bool {
    character.is_control() || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

fn check_label(text: String) -> Result<String, String> {
    if text.chars().count() > MAX_LABEL_LENGTH || text.contains(is_invisible) {
        Err(format!(
            "write a name of one line with at most {MAX_LABEL_LENGTH} characters"
        ))
    } else {
        Ok(text)
    }
}

impl Client {
    /// Returns the name that people see.
    pub fn shown_name(&self) -> &str {
        self.label.as_deref().unwrap_or_else(|| self.name.as_str())
    }

    pub(crate) fn parse(
        name: &str,
        value: &str,
        skipped: &mut SkippedPart,
    ) -> Result<Self, String> {
        let value: ClientValue = from_json(value)?;
        skipped.add_fields(&value.unknown);
        let ids = value.ids.iter().filter_map(|text| {
            let id = ClientId::parse(text)
                .ok_or_else(|| format!("{text:?} is not an address, a range or a MAC address"));
            skipped.keep_valid(id)
        });
        let client = Self {
            name: parse_name(name)?,
            ids: ids.collect(),
            label: value
                .label
                .and_then(|label| skipped.keep_valid(check_label(label))),
            group: parse_name(&value.group)?,
        };
        skipped.keep_valid(client.check());
        Ok(client)
    }

    pub(crate) fn encode(&self) -> String {
        to_json(&ClientValue {
            ids: self.ids.iter().map(ToString::to_string).collect(),
            group: self.group.to_string(),
            label: self.label.clone(),
            unknown: UnknownFields::new(),
        })
    }

    pub(crate) fn check(&self) -> Result<(), String> {
        if self.ids.len() > MAX_IDS {
            Err(format!(
                "a client can have {MAX_IDS} IDs: use a range of addresses"
            ))
        } else {
            Ok(())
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
