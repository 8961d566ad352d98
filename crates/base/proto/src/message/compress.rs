//! Name compression for a message that is being written (RFC 1035 §4.1.4).

use super::MAX_POINTERS;

/// A name compressor that remembers the names already written to a message, as targets for
/// pointers.
#[derive(Debug, Default)]
pub(super) struct NameCompressor {
    /// The offset and uncompressed length of each name.
    targets: Vec<(u16, usize)>,
}

impl NameCompressor {
    /// Appends an uncompressed wire-form name, replacing the longest suffix already in the message
    /// with a pointer.
    pub(super) fn write(&mut self, out: &mut Vec<u8>, name: &[u8]) {
        let mut rest = name;
        while let Some((label, tail)) = split_label(rest) {
            if let Some(at) = self.find(out, rest) {
                out.extend_from_slice(&(0xc000 | at).to_be_bytes());
                return;
            }
            self.add_target(out.len(), rest.len());
            out.extend_from_slice(label);
            rest = tail;
        }
        out.push(0);
    }

    /// Registers all suffixes of an uncompressed name at offset `at` as pointer targets.
    pub(super) fn register_name(&mut self, at: usize, name: &[u8]) {
        let mut rest = name;
        while let Some((_, tail)) = split_label(rest) {
            self.add_target(at + name.len() - rest.len(), rest.len());
            rest = tail;
        }
    }

    /// Adds one pointer target, unless its offset is too large or the list is full.
    fn add_target(&mut self, at: usize, length: usize) {
        if let Ok(at) = u16::try_from(at)
            && at <= MAX_OFFSET
            && self.targets.len() < MAX_TARGETS
        {
            self.targets.push((at, length));
        }
    }

    /// Returns the offset of an earlier occurrence of `name`, ignoring case (RFC 4343 §4.1).
    fn find(&self, message: &[u8], name: &[u8]) -> Option<u16> {
        let is_it = |(at, length): &&(u16, usize)| {
            *length == name.len() && is_name_at(message, usize::from(*at), name)
        };
        self.targets.iter().find(is_it).map(|(at, _)| *at)
    }
}

/// Splits a name after its first label (length octet included). Returns `None` at the root.
fn split_label(name: &[u8]) -> Option<(&[u8], &[u8])> {
    let length = usize::from(*name.first()?);
    (length > 0).then(|| name.split_at_checked(1 + length))?
}

/// Returns whether the possibly compressed name at offset `at` starts with the labels of `name`.
fn is_name_at(message: &[u8], mut at: usize, name: &[u8]) -> bool {
    let mut rest = name;
    while let Some((label, tail)) = split_label(rest) {
        let is_same =
            label_at(message, &mut at).is_some_and(|found| found.eq_ignore_ascii_case(label));
        if !is_same {
            return false;
        }
        rest = tail;
    }
    true
}

/// Returns the label at `at` with its length octet, following pointers, and advances `at` past it.
fn label_at<'a>(message: &'a [u8], at: &mut usize) -> Option<&'a [u8]> {
    for _ in 0..=MAX_POINTERS {
        let length = *message.get(*at)?;
        if length < 64 {
            let begin = *at;
            *at = begin + 1 + usize::from(length);
            return message.get(begin..*at);
        }
        let low = *message.get(*at + 1)?;
        *at = usize::from(u16::from_be_bytes([length & 0x3f, low]));
    }
    None
}

/// Largest offset that a pointer holds.
const MAX_OFFSET: u16 = 0x3fff;

/// Maximum number of names remembered as targets for compression pointers, which is more than fit
/// into a datagram.
const MAX_TARGETS: usize = 256;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_written_once() {
        let mut names = NameCompressor::default();
        let mut out = b"\x03wWw\x07example\0".to_vec();
        names.register_name(0, &out.clone());
        for (name, expected) in [
            (&b"\x03www\x07example\0"[..], &b"\xc0\x00"[..]),
            (b"\x01a\x07example\0", b"\x01a\xc0\x04"),
            (b"\x01b\x01A\x07Example\0", b"\x01b\xc0\x0f"),
            (b"\x01c\x01b\x01a\x07example\0", b"\x01c\xc0\x13"),
            (b"\x03www\0", b"\x03www\0"),
            (b"\0", b"\0"),
        ] {
            let start = out.len();
            names.write(&mut out, name);
            assert_eq!(&out[start..], expected, "{}", name.escape_ascii());
        }
    }

    #[test]
    fn names_beyond_the_maximum_offset_are_not_pointer_targets() {
        let mut names = NameCompressor::default();
        let mut out = vec![0; usize::from(MAX_OFFSET) + 1];
        for _ in 0..2 {
            let start = out.len();
            names.write(&mut out, b"\x01c\0");
            assert_eq!(&out[start..], b"\x01c\0");
        }
    }
}
