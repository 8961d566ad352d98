//! Conversion of file contents to UTF-8 with normalized line endings.

/// Converts a file's contents to UTF-8 without a byte order mark, with lines ending in LF or CR LF.
///
/// UTF-16 is accepted in either byte order. Octets that are neither UTF-8 nor UTF-16 are left
/// unchanged, because they may be in a comment. Text that needs no change is not copied.
pub fn decode(mut octets: Vec<u8>) -> Vec<u8> {
    if let Some(order) = utf16_order(&octets) {
        octets = utf16_to_utf8(&octets, order);
    }
    if octets.starts_with(UTF8_BOM) {
        octets.drain(..UTF8_BOM.len());
    }
    end_lines_with_lf(&mut octets);
    octets
}

/// A function that decodes a UTF-16 code unit in a particular byte order.
type Utf16UnitDecoder = fn([u8; 2]) -> u16;

/// Detects UTF-16 and its byte order, from the byte order mark or else from a zero octet in the
/// first character, which UTF-8 text never has.
fn utf16_order(octets: &[u8]) -> Option<Utf16UnitDecoder> {
    match octets {
        [0xff, 0xfe, ..] => Some(u16::from_le_bytes),
        [0xfe, 0xff, ..] => Some(u16::from_be_bytes),
        [1..=255, 0, ..] => Some(u16::from_le_bytes),
        [0, 1..=255, ..] => Some(u16::from_be_bytes),
        _ => None,
    }
}

/// Converts UTF-16 to UTF-8, keeping the byte order mark. Invalid code units become U+FFFD.
fn utf16_to_utf8(octets: &[u8], order: Utf16UnitDecoder) -> Vec<u8> {
    let (pairs, _) = octets.as_chunks();
    let units = pairs.iter().copied().map(order);
    let text: String = char::decode_utf16(units)
        .map(|unit| unit.unwrap_or(char::REPLACEMENT_CHARACTER))
        .collect();
    text.into_bytes()
}

/// Replaces each lone CR (the classic Mac OS line ending) with LF. CRs directly before an LF are
/// kept.
fn end_lines_with_lf(octets: &mut [u8]) {
    let mut before_lf = false;
    for octet in octets.iter_mut().rev() {
        match octet {
            b'\r' if !before_lf => *octet = b'\n',
            b'\r' => {}
            _ => before_lf = *octet == b'\n',
        }
    }
}

/// U+FEFF in UTF-8, which some editors put before the first line.
const UTF8_BOM: &[u8] = b"\xef\xbb\xbf";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_encoding_gives_the_same_text() {
        let text = ". {\n  whoami # für später 🐳\n}\n";
        let units: Vec<u16> = text.encode_utf16().collect();
        let marked: Vec<u16> = [&[0xfeff], &units[..]].concat();
        let little = |units: &[u16]| units.iter().flat_map(|unit| unit.to_le_bytes()).collect();
        let big = |units: &[u16]| units.iter().flat_map(|unit| unit.to_be_bytes()).collect();
        for (encoding, octets) in [
            ("UTF-8", text.as_bytes().to_vec()),
            ("UTF-8 with a mark", [UTF8_BOM, text.as_bytes()].concat()),
            ("UTF-16LE with a mark", little(&marked)),
            ("UTF-16BE with a mark", big(&marked)),
            ("UTF-16LE", little(&units)),
            ("UTF-16BE", big(&units)),
        ] {
            assert_eq!(decode(octets), text.as_bytes(), "{encoding}");
        }
    }

    #[test]
    fn a_carriage_return_ends_a_line_once() {
        for (octets, expected) in [
            ("a\nb\n", "a\nb\n"),
            ("a\r\nb\r\n", "a\r\nb\r\n"),
            ("a\rb\r", "a\nb\n"),
            ("a\r\rb", "a\n\nb"),
            ("a\r\r\nb\r\r\n", "a\r\r\nb\r\r\n"),
            ("# a\rb\nc\r\n", "# a\nb\nc\r\n"),
        ] {
            let text = decode(octets.into());
            assert_eq!(str::from_utf8(&text), Ok(expected), "{octets:?}");
        }
    }

    #[test]
    fn unrecognized_encodings_are_unchanged() {
        for octets in [&b""[..], b"\0", b"\0\0a", b"a", b"caf\xe9\n"] {
            assert_eq!(decode(octets.to_vec()), octets, "{octets:?}");
        }
    }

    #[test]
    fn half_a_character_at_the_end_is_left_out() {
        // The file is being written.
        assert_eq!(decode(b"\xff\xfea\0b".to_vec()), b"a");
    }
}
