//! Percent-encoding of URL components.

use std::fmt::Write as _;

/// Percent-encodes every octet (RFC 3986 §2.1) except letters, digits and the characters in `kept`,
/// which must be ASCII.
pub fn percent_encoded(text: &str, kept: &[u8]) -> String {
    let mut encoded = String::with_capacity(text.len());
    for octet in text.bytes() {
        if octet.is_ascii_alphanumeric() || kept.contains(&octet) {
            encoded.push(char::from(octet));
        } else {
            // Writing to a string does not fail.
            let _ = write!(encoded, "%{octet:02X}");
        }
    }
    encoded
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn everything_but_letters_digits_and_exceptions_is_encoded() {
        assert_eq!(percent_encoded("a.B-1 ü%", b""), "a%2EB%2D1%20%C3%BC%25");
        assert_eq!(percent_encoded("a.B-1 ü%", b".-"), "a.B-1%20%C3%BC%25");
    }
}
