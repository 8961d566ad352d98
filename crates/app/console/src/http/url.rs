//! Percent-encoding for the query strings of URLs.

use portolan_text::percent_encoded;

/// Percent-encodes a text for use in a query string.
pub fn escaped(text: &str) -> String {
    percent_encoded(text, b"-._~*")
}

/// Decodes a percent-encoded text. Returns `None` for an invalid escape or invalid UTF-8.
pub(crate) fn unescaped(text: &str) -> Option<String> {
    let mut octets = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let Some((&octet, tail)) = rest.split_first() {
        rest = tail;
        if octet != b'%' {
            octets.push(octet);
            continue;
        }
        let (digits, tail) = tail.split_first_chunk::<2>()?;
        if !digits.iter().all(u8::is_ascii_hexdigit) {
            return None;
        }
        octets.push(u8::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()?);
        rest = tail;
    }
    String::from_utf8(octets).ok()
}
