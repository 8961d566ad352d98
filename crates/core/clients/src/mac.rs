//! MAC addresses.

use std::fmt;
use std::ops::RangeInclusive;

/// A 48-bit link-layer address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct MacAddress(pub [u8; 6]);

impl MacAddress {
    /// Returns whether the device has made the address up, as phones do for privacy (RFC 9542 §2.1.1).
    pub fn is_private(self) -> bool {
        self.0[0] & 2 != 0
    }

    /// Parses the forms `02:00:00:00:00:07`, `2:0:0:0:0:7` and `02-00-00-00-00-07`.
    pub fn parse(text: &str) -> Option<Self> {
        Self::from_groups(text, ':', 1..=2).or_else(|| Self::from_groups(text, '-', 2..=2))
    }

    /// Parses the forms `020000000007`, `0200.0000.0007` and `2-0-0-0-0-7`, which may also be names.
    pub(crate) fn parse_ambiguous(text: &str) -> Option<Self> {
        Self::from_groups(text, '-', 12..=12)
            .or_else(|| Self::from_groups(text, '.', 4..=4))
            .or_else(|| Self::from_groups(text, '-', 1..=2))
    }

    /// Parses groups of hexadecimal digits, each of which is padded to the greatest length.
    fn from_groups(text: &str, separator: char, lengths: RangeInclusive<usize>) -> Option<Self> {
        let mut number = 0_u64;
        let mut digits = 0;
        for group in text.split(separator) {
            if !lengths.contains(&group.len())
                || !group.bytes().all(|digit| digit.is_ascii_hexdigit())
            {
                return None;
            }
            number = (number << (4 * lengths.end())) | u64::from_str_radix(group, 16).ok()?;
            digits += lengths.end();
        }
        let [_, _, octets @ ..] = number.to_be_bytes();
        (digits == 12).then_some(Self(octets))
    }

    /// Reads the address of one device. Returns `None` for another length, for the zero address and
    /// for group addresses.
    #[inline]
    pub(crate) fn from_unicast(octets: &[u8]) -> Option<Self> {
        let octets: [u8; 6] = octets.try_into().ok()?;
        (octets != [0; 6] && octets[0] & 1 == 0).then_some(Self(octets))
    }
}

impl fmt::Display for MacAddress {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [a, b, c, d, e, f] = self.0;
        write!(formatter, "{a:02x}:{b:02x}:{c:02x}:{d:02x}:{e:02x}:{f:02x}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn colons_hyphens_and_dots_are_accepted_in_any_letter_case() {
        for text in ["02:00:00:00:0A:ff", "02-00-00-00-0a-FF", "2:0:0:0:a:ff"] {
            let mac = MacAddress::parse(text).unwrap();
            assert_eq!(mac.to_string(), "02:00:00:00:0a:ff");
        }
    }

    #[test]
    fn malformed_addresses_are_rejected() {
        for text in [
            "",
            "02:00:00:00:00",
            "02:00:00:00:00:07:08",
            "02:00-00:00:00:07",
            "2:0:0:0::7",
            "200.0000.0007",
            "+2:00:00:00:00:07",
        ] {
            assert_eq!(MacAddress::parse(text), None, "{text}");
        }
    }
}
