//! Tracking of values that could not be determined while rendering a template.

use std::collections::HashMap;

/// A value that could not be determined while rendering a template.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum UnresolvedValue {
    /// The named environment variable is unset or empty.
    Unset(String),
    /// The named function, field or template variable is unknown.
    Unknown(String),
}

/// The unresolved values of a rendered template. Each is represented in the output by its own
/// private-use marker character.
#[derive(Debug, Default)]
pub struct UnresolvedValues {
    /// The values that rendering could not determine, in the order of the marker characters that
    /// stand for them in the output.
    gaps: Vec<UnresolvedValue>,
    /// The index of each value in `gaps`.
    indices: HashMap<UnresolvedValue, u32>,
}

impl UnresolvedValues {
    /// Returns the first unresolved value whose marker occurs in `text`, a part of the rendered
    /// output.
    pub fn first_in(&self, text: &str) -> Option<&UnresolvedValue> {
        text.chars().find_map(|c| self.by_marker(c))
    }

    /// Iterates over all unresolved values, including those whose marker did not reach the output.
    pub fn iter(&self) -> impl Iterator<Item = &UnresolvedValue> {
        self.gaps.iter()
    }

    /// Registers an unresolved value and returns its marker character.
    pub(crate) fn marker_for(&mut self, gap: UnresolvedValue) -> char {
        let next = u32::try_from(self.gaps.len()).unwrap_or(MAX_GAPS);
        let index = match self.indices.get(&gap) {
            Some(&index) => index,
            // Beyond the limit, all values share the last marker.
            None if next >= MAX_GAPS => MAX_GAPS - 1,
            None => {
                self.gaps.push(gap.clone());
                self.indices.insert(gap, next);
                next
            }
        };
        char::from_u32(FIRST_MARKER + index).unwrap_or(char::REPLACEMENT_CHARACTER)
    }

    /// Returns the unresolved value that a marker character represents.
    pub(crate) fn by_marker(&self, c: char) -> Option<&UnresolvedValue> {
        let index = u32::from(c).checked_sub(FIRST_MARKER)?;
        self.gaps.get(usize::try_from(index).ok()?)
    }
}

/// Returns whether a character is in the range used as markers for unresolved values.
pub fn is_marker(c: char) -> bool {
    (FIRST_MARKER..FIRST_MARKER + MAX_GAPS).contains(&u32::from(c))
}

/// Removes the marker characters that stand for unresolved values, which yields the text that Go
/// would see.
pub(crate) fn strip_markers(text: &str) -> std::borrow::Cow<'_, str> {
    if text.contains(is_marker) {
        text.replace(is_marker, "").into()
    } else {
        text.into()
    }
}

/// The first marker character, in the last private-use plane (Unicode 23.5). YAML and TOML accept
/// these characters in any string, and real text does not use them.
const FIRST_MARKER: u32 = 0x10_0000;

/// Maximum number of distinct unresolved values, each with its own marker character, in one
/// rendered template.
const MAX_GAPS: u32 = 4096;
