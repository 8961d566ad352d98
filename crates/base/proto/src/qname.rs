//! The name of a query, read without an allocation.

use std::fmt;
use std::ops::Deref;

use smallvec::SmallVec;

use crate::octets::are_equal;
use crate::{MAX_LABEL, MAX_NAME, Name, name};

/// A query name in lower-case wire form, on the stack.
#[derive(Clone, Copy)]
pub struct Qname {
    /// The labels and the root label.
    wire: [u8; BUFFER_LEN],
    /// The number of octets of `wire` in use.
    length: u8,
}

/// A name in presentation form, with a final dot. Only very long names need an allocation.
#[derive(Clone, Debug)]
pub struct NameText(SmallVec<u8, INLINE_TEXT_LEN>);

impl Qname {
    /// Returns the name in lower-case wire form.
    pub fn as_wire(&self) -> &[u8] {
        self.wire
            .get(..usize::from(self.length))
            .unwrap_or_default()
    }

    /// Replaces this name with a copy of `other`.
    pub fn copy_from(&mut self, other: &Self) {
        let octets = usize::from(other.length);
        if let Some((own, others)) = self.wire.get_mut(..octets).zip(other.wire.get(..octets)) {
            own.copy_from_slice(others);
            self.length = other.length;
        }
    }

    /// Converts the query name to an owned `Name`.
    #[inline]
    pub fn to_name(self) -> Name {
        Name::from_octets(self.as_wire())
    }

    /// Returns the same text as `to_string`, at a lower cost.
    #[inline]
    #[expect(
        clippy::wrong_self_convention,
        reason = "the name is too large to copy"
    )]
    pub fn to_text(&self) -> NameText {
        // Without its first byte, the wire form is the text with a length in place of each dot.
        let (first, rest) = self.as_wire().split_first().unwrap_or((&0, &[]));
        let mut text = NameText(SmallVec::from(rest));
        let mut at = usize::from(*first);
        let mut labels = 0;
        while let Some(octet) = text.0.get_mut(at) {
            at += 1 + usize::from(*octet);
            *octet = b'.';
            labels += 1;
        }
        let special = text.0.iter().filter(|octet| name::needs_escape(**octet));
        if labels > 0 && special.count() == labels {
            text
        } else {
            NameText(self.to_string().into_bytes().into())
        }
    }

    /// Whether the name is `apex` or below it.
    pub fn is_within(&self, apex: &Name) -> bool {
        name::wire_is_within(self.as_wire(), apex.as_wire())
    }

    /// Reads an uncompressed name at the start of `octets`. The first name of
    /// a message has nothing to point back to (RFC 1035 §4.1.4).
    #[inline]
    pub(crate) fn read(octets: &[u8]) -> Option<Self> {
        let mut qname = Self::default();
        qname.refill(octets)?;
        Some(qname)
    }

    /// Replaces this name with the uncompressed name at the start of `octets` and returns its
    /// length. After `None`, the content of `self` is unspecified.
    #[inline]
    pub(crate) fn refill(&mut self, octets: &[u8]) -> Option<usize> {
        let at = name_length(octets)?;
        let source = octets.get(..at)?;
        self.wire.get_mut(..at)?.copy_from_slice(source);
        // Lower-case a whole register at a time; octets after the name are ignored. Label lengths
        // are at most 63, so they are never mistaken for upper-case letters.
        let whole = at.next_multiple_of(REGISTER_LEN);
        for register in self
            .wire
            .get_mut(..whole)?
            .as_chunks_mut::<REGISTER_LEN>()
            .0
        {
            register.make_ascii_lowercase();
        }
        self.length = u8::try_from(at).ok()?;
        Some(at)
    }
}

/// The default is the root name.
impl Default for Qname {
    fn default() -> Self {
        Self {
            wire: [0; BUFFER_LEN],
            length: 1,
        }
    }
}

impl From<&Name> for Qname {
    fn from(name: &Name) -> Self {
        Self::read(name.as_wire()).expect("a name is a query name")
    }
}

impl PartialEq for Qname {
    fn eq(&self, other: &Self) -> bool {
        are_equal(self.as_wire(), other.as_wire())
    }
}

impl Eq for Qname {}

impl fmt::Display for Qname {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        name::write_name(f, self.as_wire())
    }
}

impl fmt::Debug for Qname {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Deref for NameText {
    type Target = str;

    #[inline]
    fn deref(&self) -> &str {
        // The presentation form is ASCII.
        str::from_utf8(&self.0).unwrap_or_default()
    }
}

/// Returns the length of the name at the start of `octets`, including the root label. Returns
/// `None` if the name is malformed or compressed.
#[inline]
pub(crate) fn name_length(octets: &[u8]) -> Option<usize> {
    let mut at = 0;
    loop {
        let length = usize::from(*octets.get(at)?);
        if length > MAX_LABEL {
            return None;
        }
        at += 1 + length;
        if length == 0 {
            return (at <= MAX_NAME).then_some(at);
        }
    }
}

/// The length up to which a [`NameText`] is stored on the stack, in bytes.
const INLINE_TEXT_LEN: usize = 128;

/// The size of a SIMD register in octets. A name is lower-cased in chunks of this size.
const REGISTER_LEN: usize = 16;

/// The maximum name length in octets, rounded up to whole 16-octet SIMD registers.
const BUFFER_LEN: usize = MAX_NAME.next_multiple_of(REGISTER_LEN);

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn label() -> impl Strategy<Value = Vec<u8>> {
        let octet = prop_oneof![40 => b'a'..=b'z', 1 => Just(b'.'), 1 => any::<u8>()];
        vec(octet, 1..40)
    }

    proptest! {
        #[test]
        fn both_texts_of_a_name_are_equal(labels in vec(label(), 0..6)) {
            let mut wire = Vec::new();
            for label in labels {
                wire.push(u8::try_from(label.len()).unwrap());
                wire.extend(label);
            }
            wire.push(0);
            let qname = Qname::read(&wire).unwrap();
            prop_assert_eq!((*qname.to_text()).to_owned(), qname.to_string());
        }
    }
}
