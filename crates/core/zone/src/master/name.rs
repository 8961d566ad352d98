//! Parses domain names in master file syntax (RFC 1035 §5.1).

use portolan_proto::{MAX_LABEL, MAX_NAME, Name};

use super::ParseErrorKind;
use super::entry::MasterFileToken;

/// The root name in wire format.
pub(super) const ROOT: &[u8] = &[0];

/// Parses a name and appends it to `out` in wire format, preserving its case. `origin` is appended
/// to relative names.
pub(crate) fn read_name(
    token: &MasterFileToken<'_>,
    origin: &[u8],
    out: &mut Vec<u8>,
) -> Result<(), ParseErrorKind> {
    let start = out.len();
    let text = token.text;
    if text == b"." {
        out.push(0);
        return Ok(());
    }
    let is_absolute = match text {
        b"@" => false,
        b"" => return Err(ParseErrorKind::BadName("the name is empty")),
        _ if text.is_ascii() => push_labels(text, out)?,
        _ => push_idn_labels(text, out)?,
    };
    if is_absolute {
        out.push(0);
    } else {
        out.extend_from_slice(origin);
    }
    if out.len() - start > MAX_NAME {
        return Err(ParseErrorKind::BadName("longer than 255 bytes"));
    }
    Ok(())
}

/// Decodes the backslash escapes in `text`, yielding one octet at a time.
pub(crate) fn unescape(text: &[u8]) -> impl Iterator<Item = Result<DecodedOctet, ParseErrorKind>> {
    let mut rest = text;
    std::iter::from_fn(move || {
        let (&octet, tail) = rest.split_first()?;
        if octet != b'\\' {
            rest = tail;
            return Some(Ok(DecodedOctet::Plain(octet)));
        }
        let (length, value) = match tail {
            [a @ b'0'..=b'9', b @ b'0'..=b'9', c @ b'0'..=b'9', ..] => {
                let digits = [a, b, c].map(|digit| u16::from(digit - b'0'));
                let [hundreds, tens, ones] = digits;
                (3, u8::try_from(hundreds * 100 + tens * 10 + ones).ok())
            }
            [b'0'..=b'9', ..] | [] => (tail.len(), None),
            [octet, ..] => (1, Some(*octet)),
        };
        rest = tail.get(length..).unwrap_or_default();
        Some(
            value
                .map(DecodedOctet::Escaped)
                .ok_or(ParseErrorKind::BadEscape),
        )
    })
}

/// A decoded octet, and whether it was written as an escape sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DecodedOctet {
    /// An unescaped octet. A plain dot separates labels.
    Plain(u8),
    /// An escaped octet, which is always literal.
    Escaped(u8),
}

impl DecodedOctet {
    pub(crate) fn value(self) -> u8 {
        match self {
            Self::Plain(value) | Self::Escaped(value) => value,
        }
    }
}

/// Appends the labels of a name, without the root label. Returns whether the name is absolute.
fn push_labels(text: &[u8], out: &mut Vec<u8>) -> Result<bool, ParseErrorKind> {
    let mut at = out.len();
    out.push(0);
    let mut is_absolute = false;
    for octet in unescape(text) {
        if is_absolute {
            at = out.len();
            out.push(0);
            is_absolute = false;
        }
        match octet? {
            DecodedOctet::Plain(b'.') => {
                end_label(out, at)?;
                is_absolute = true;
            }
            octet => out.push(octet.value()),
        }
    }
    if !is_absolute {
        end_label(out, at)?;
    }
    Ok(is_absolute)
}

/// Writes the length of the label that begins at `at`.
fn end_label(out: &mut [u8], at: usize) -> Result<(), ParseErrorKind> {
    let length = out.len() - at - 1;
    match (out.get_mut(at), u8::try_from(length)) {
        _ if length == 0 => Err(ParseErrorKind::BadName("it has an empty label")),
        (Some(octet), Ok(length)) if usize::from(length) <= MAX_LABEL => {
            *octet = length;
            Ok(())
        }
        _ => Err(ParseErrorKind::BadName(
            "it has a label longer than 63 bytes",
        )),
    }
}

/// Appends the labels of a non-ASCII name in their IDNA form, without the root label. Returns
/// whether the name is absolute.
fn push_idn_labels(text: &[u8], out: &mut Vec<u8>) -> Result<bool, ParseErrorKind> {
    let text =
        str::from_utf8(text).map_err(|_| ParseErrorKind::BadName("it is not valid UTF-8"))?;
    let name = Name::from_ascii_or_idn(text)
        .map_err(|_| ParseErrorKind::BadName("it is not a valid internationalized name"))?;
    let labels = name
        .as_wire()
        .split_last()
        .map_or(&[][..], |(_, labels)| labels);
    out.extend_from_slice(labels);
    Ok(text.ends_with('.'))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::master::TextPosition;

    #[test]
    fn names_are_read_as_they_are_written() {
        let long = "a".repeat(64);
        for (text, expected) in [
            ("@", Ok(&b"\x01o\0"[..])),
            (".", Ok(b"\0")),
            ("www", Ok(b"\x03www\x01o\0")),
            ("WWW.example.", Ok(b"\x03WWW\x07example\0")),
            (r"a\.b.c", Ok(b"\x03a.b\x01c\x01o\0")),
            (r"\065\032b", Ok(b"\x03A b\x01o\0")),
            (r"\@", Ok(b"\x01@\x01o\0")),
            ("bücher", Ok(b"\x0dxn--bcher-kva\x01o\0")),
            ("a..b", Err("empty label")),
            (".a", Err("empty label")),
            ("", Err("the name is empty")),
            (r"\25", Err("backslash")),
            (r"\256", Err("backslash")),
            (&long, Err("63")),
        ] {
            let token = MasterFileToken {
                text: text.as_bytes(),
                is_quoted: false,
                is_joined: false,
                position: TextPosition { line: 1, at: 0 },
            };
            let mut out = Vec::new();
            match (read_name(&token, b"\x01o\0", &mut out), expected) {
                (Ok(()), Ok(expected)) => assert_eq!(out, expected, "{text}"),
                (Err(error), Err(part)) => {
                    assert!(error.to_string().contains(part), "{text}: {error}");
                }
                (found, _) => panic!("{text}: {found:?}"),
            }
        }
    }
}
