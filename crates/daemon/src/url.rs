//! Texts in the query of a URL.

use portolan_text::percent_encoded;

/// A text with all that means something in a URL written as `%XX`.
pub(crate) fn escaped(text: &str) -> String {
    percent_encoded(text, b"-._~*")
}

/// The text that [`escaped`] was made of; `None` if it is none.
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
