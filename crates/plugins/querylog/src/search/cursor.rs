//! The position at which the next page of a search starts.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The position of a page in the history of each member: the ID below which the page starts.
///
/// IDs never change, so pages neither repeat nor skip entries while queries arrive, and they do not
/// depend on the members' clocks. A member without a position starts at its newest entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SearchCursor(BTreeMap<u32, u64>);

/// The key of the member that received the search from the user.
pub(crate) const LOCAL_MEMBER: &str = "";

impl SearchCursor {
    pub(crate) fn position(&self, member: &str) -> Option<u64> {
        self.0.get(&short_key(member)).copied()
    }

    pub(super) fn set_position(&mut self, member: &str, id: u64) {
        self.0.insert(short_key(member), id);
    }
}

/// Shortens a member's name, so that the cursor of a large cluster fits in a URL.
fn short_key(member: &str) -> u32 {
    crc32fast::hash(member.as_bytes())
}

impl fmt::Display for SearchCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let positions = self.0.iter().map(|(key, id)| format!("{key:x}-{id:x}"));
        f.write_str(&positions.collect::<Vec<_>>().join("."))
    }
}

impl FromStr for SearchCursor {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        text.split('.')
            .map(|position| {
                let (key, id) = position.split_once('-')?;
                let key = u32::from_str_radix(key, 16).ok()?;
                Some((key, u64::from_str_radix(id, 16).ok()?))
            })
            .collect::<Option<_>>()
            .map(Self)
            .ok_or_else(|| "is not the value of next from an earlier page".to_owned())
    }
}
