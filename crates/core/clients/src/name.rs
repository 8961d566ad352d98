//! Client names.

use std::fmt;

use portolan_proto::MAX_LABEL;

/// The name of a client: 1 to 63 lower-case ASCII letters, digits, hyphens, underscores and dots.
///
/// The name is stored inline, so copying it neither allocates nor writes to shared memory.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ClientName {
    octets: [u8; MAX_LABEL],
    length: u8,
}

impl ClientName {
    /// Returns the first label of a host's name.
    pub(crate) fn of_host(name: &str) -> Option<Self> {
        Self::sanitized(name.split('.').next()?.as_bytes())
    }

    /// Parses a name in any letter case. Returns `None` if it is empty, too long or contains other
    /// characters.
    pub fn parse(text: &str) -> Option<Self> {
        if text.len() > MAX_LABEL || !text.bytes().all(is_name_character) {
            return None;
        }
        Self::sanitized(text.as_bytes())
    }

    /// Returns the name that stands for text in any script, such as `zoes-ipad` for `Zoë's iPad`.
    /// A valid name stands for itself. Returns `None` if the text has no letter, digit or symbol
    /// with a name.
    pub fn simplified(text: &str) -> Option<Self> {
        Self::parse(text).or_else(|| {
            let ascii = deunicode::deunicode_with_tofu(text, " ").replace('\'', "");
            let words: Vec<_> = ascii
                .split(|character: char| !character.is_ascii_alphanumeric())
                .filter(|word| !word.is_empty())
                .collect();
            let mut name = words.join("-");
            name.truncate(MAX_LABEL);
            Self::parse(name.trim_end_matches('-'))
        })
    }

    /// Makes a name from a DNS label or a container's name. Shortens it, and replaces each invalid
    /// byte with a hyphen. Returns `None` if it is empty.
    pub fn sanitized(text: &[u8]) -> Option<Self> {
        let mut name = Self {
            octets: [0; MAX_LABEL],
            length: 0,
        };
        for (stored, &octet) in name.octets.iter_mut().zip(text) {
            *stored = if is_name_character(octet) {
                octet.to_ascii_lowercase()
            } else {
                b'-'
            };
            name.length += 1;
        }
        (name.length > 0).then_some(name)
    }

    /// Returns the name as ASCII bytes.
    #[inline]
    pub fn as_bytes(&self) -> &[u8] {
        self.octets
            .get(..usize::from(self.length))
            .unwrap_or_default()
    }

    /// Returns the name as text.
    pub fn as_str(&self) -> &str {
        str::from_utf8(self.as_bytes()).unwrap_or_default()
    }
}

impl fmt::Display for ClientName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl fmt::Debug for ClientName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.as_str(), f)
    }
}

pub(crate) fn is_name_character(octet: u8) -> bool {
    octet.is_ascii_alphanumeric() || matches!(octet, b'-' | b'_' | b'.')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_from_devices_lose_markup_and_control_characters() {
        let name = ClientName::sanitized(b"<b>\x1b[2JTV\xff").unwrap();
        assert_eq!(name.as_str(), "-b---2jtv-");
        let long = ClientName::sanitized(&[b'a'; 200]).unwrap();
        assert_eq!(long.as_str().len(), 63);
    }

    #[test]
    fn text_in_any_script_has_a_simplified_name() {
        for (text, expected) in [
            ("Zoës iPad", Some("zoes-ipad")),
            ("Zoe\u{308}s  iPad ", Some("zoes-ipad")),
            ("Anna’s Phone (2)", Some("annas-phone-2")),
            ("Планшет", Some("planshet")),
            ("小明", Some("xiao-ming")),
            ("Living_Room.TV", Some("living_room.tv")),
            (" ?! ", None),
        ] {
            let name = ClientName::simplified(text);
            assert_eq!(name.as_ref().map(ClientName::as_str), expected, "{text}");
        }
    }

    #[test]
    fn invalid_names_are_not_parsed() {
        for text in ["", "a b", "küche", "kids-*", &"a".repeat(64)] {
            assert_eq!(ClientName::parse(text), None, "{text}");
        }
    }
}
