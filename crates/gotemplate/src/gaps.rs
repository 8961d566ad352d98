//! What a rendered text lacks, and where.

use std::collections::HashMap;

/// Something that cannot be told here.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum UnresolvedValue {
    /// The value of an environment variable, by name: it is not set, or empty.
    Unset(String),
    /// The value of a function, a field or a variable of the template, by name.
    Unknown(String),
}

/// The gaps of a rendered text. Each is marked by a character of its own.
#[derive(Debug, Default)]
pub struct UnresolvedValues {
    /// The gaps in the order of their characters.
    gaps: Vec<UnresolvedValue>,
    /// The place of each.
    indices: HashMap<UnresolvedValue, u32>,
}

// === impl Gaps ===

impl UnresolvedValues {
    /// The first gap in a part of the rendered text.
    pub fn first_in(&self, text: &str) -> Option<&UnresolvedValue> {
        text.chars().find_map(|c| self.by_marker(c))
    }

    /// All gaps, also those that left no mark in the text.
    pub fn iter(&self) -> impl Iterator<Item = &UnresolvedValue> {
        self.gaps.iter()
    }

    /// The character that marks a gap.
    pub(crate) fn marker_for(&mut self, gap: UnresolvedValue) -> char {
        let next = u32::try_from(self.gaps.len()).unwrap_or(MAX_GAPS);
        let index = match self.indices.get(&gap) {
            Some(&index) => index,
            // The last one stands for all that follow.
            None if next >= MAX_GAPS => MAX_GAPS - 1,
            None => {
                self.gaps.push(gap.clone());
                self.indices.insert(gap, next);
                next
            }
        };
        char::from_u32(FIRST_MARKER + index).unwrap_or(char::REPLACEMENT_CHARACTER)
    }

    /// The gap that a character marks.
    pub(crate) fn by_marker(&self, c: char) -> Option<&UnresolvedValue> {
        let index = u32::from(c).checked_sub(FIRST_MARKER)?;
        self.gaps.get(usize::try_from(index).ok()?)
    }
}

/// Whether a character may mark a gap.
pub fn is_marker(c: char) -> bool {
    (FIRST_MARKER..FIRST_MARKER + MAX_GAPS).contains(&u32::from(c))
}

/// A text without marks: what Go would see.
pub(crate) fn strip_markers(text: &str) -> std::borrow::Cow<'_, str> {
    if text.contains(is_marker) {
        text.replace(is_marker, "").into()
    } else {
        text.into()
    }
}

/// The character of the first gap, of the last plane for private use (Unicode
/// 23.5): YAML and TOML take it within any text, and nobody's font has it.
const FIRST_MARKER: u32 = 0x10_0000;

/// Gaps of one text that are told apart.
const MAX_GAPS: u32 = 4096;
