//! The name of a query, read without an allocation.

use std::fmt;

use crate::{MAX_LABEL, MAX_NAME, Name, name};

/// A query name in lower-case wire form, on the stack.
#[derive(Clone, Copy)]
pub struct Qname {
    /// The labels and the root label.
    wire: [u8; BUFFER_LEN],
    /// How much of `wire` is the name.
    length: u8,
}

// === impl Qname ===

impl Qname {
    /// The name in lower-case wire form.
    pub fn as_wire(&self) -> &[u8] {
        self.wire
            .get(..usize::from(self.length))
            .unwrap_or_default()
    }

    /// Takes over another name, in place of this one.
    pub fn copy_from(&mut self, other: &Self) {
        let octets = usize::from(other.length);
        if let Some((own, others)) = self.wire.get_mut(..octets).zip(other.wire.get(..octets)) {
            own.copy_from_slice(others);
            self.length = other.length;
        }
    }

    /// The name, on the heap.
    pub fn to_name(self) -> Name {
        Name::from_wire(self.as_wire()).expect("a query name is a name")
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

    /// Reads a name as [`Self::read`] does, in place of this one. Gives its
    /// length. Where there is no name, what this one is does not matter any
    /// more.
    #[inline]
    pub(crate) fn refill(&mut self, octets: &[u8]) -> Option<usize> {
        let at = name_length(octets)?;
        let source = octets.get(..at)?;
        self.wire.get_mut(..at)?.copy_from_slice(source);
        // A whole register at a time; what is behind the name is not looked
        // at. No length of a label is an upper-case letter: those are 63 at
        // most.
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

/// The root, in room for any name.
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
        self.as_wire() == other.as_wire()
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

/// The length of the name that octets begin with, the root label included;
/// `None` if there is no name, or a compressed one.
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

/// Octets that are put into lower case at a time.
const REGISTER_LEN: usize = 16;

/// Octets of the longest name in whole registers.
const BUFFER_LEN: usize = MAX_NAME.next_multiple_of(REGISTER_LEN);
