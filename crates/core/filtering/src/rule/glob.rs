//! Patterns with anchors and wildcards, matched against a name without its final dot.

use std::iter::once;

/// A sequence of literal parts, with any text between them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct GlobPattern {
    /// Whether the match may begin at any label, instead of only at the first.
    starts_at_any_label: bool,
    /// The parts, in lower case. The first and the last are empty at an end without an anchor.
    parts: Vec<Box<[u8]>>,
}

/// Where the match of a pattern may begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GlobStart {
    Anywhere,
    /// `||`
    Label,
    /// `|` or `://`
    Name,
}

impl GlobPattern {
    /// Creates a pattern from the text between its anchors. Returns `None` if the text contains a
    /// character that no host name has.
    pub(crate) fn new(start: GlobStart, text: &str, is_anchored_at_end: bool) -> Option<Self> {
        let is_valid = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.*".contains(&byte);
        if !text.bytes().all(is_valid) {
            return None;
        }
        let before = if start == GlobStart::Anywhere {
            "*"
        } else {
            ""
        };
        let after = if is_anchored_at_end { "" } else { "*" };
        let mut text = format!("{before}{text}{after}").into_bytes();
        text.make_ascii_lowercase();
        // An empty part between two wildcards would cost time in every match.
        text.dedup_by(|next, previous| *next == b'*' && *previous == b'*');
        Some(Self {
            starts_at_any_label: start == GlobStart::Label,
            parts: text
                .split(|&it| it == b'*')
                .map(Box::<[u8]>::from)
                .collect(),
        })
    }

    /// Iterates over the texts that every matching name contains.
    pub fn literals(&self) -> impl Iterator<Item = &[u8]> {
        self.parts.iter().map(|part| &**part)
    }

    /// Returns whether the pattern has so few literal characters that it matches most names.
    pub(crate) fn is_broad(&self) -> bool {
        self.literals().map(<[u8]>::len).sum::<usize>() < 3
    }

    /// Returns the approximate memory that the parts use.
    pub(crate) fn heap_bytes(&self) -> usize {
        size_of_val(self.parts.as_slice()) + self.literals().map(<[u8]>::len).sum::<usize>()
    }

    /// Returns whether the pattern matches a name in lower case.
    pub(crate) fn matches(&self, name: &[u8]) -> bool {
        let searched = if self.starts_at_any_label { name } else { &[] };
        let dots = memchr::memchr_iter(b'.', searched);
        let mut starts = once(name).chain(dots.filter_map(|dot| name.get(dot + 1..)));
        match self.parts.as_slice() {
            [] => false,
            [whole] => starts.any(|text| *text == **whole),
            // The leftmost match of each part leaves the most room for the others, so there is no
            // need to backtrack.
            [first, middle @ .., last] => starts
                .find_map(|text| text.strip_prefix(&**first))
                .and_then(|rest| middle.iter().try_fold(rest, |rest, it| after(rest, it)))
                .is_some_and(|rest| rest.ends_with(last)),
        }
    }
}

/// Returns the text after the first occurrence of `part`.
fn after<'a>(text: &'a [u8], part: &[u8]) -> Option<&'a [u8]> {
    text.get(memchr::memmem::find(text, part)? + part.len()..)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn repeated_wildcards_count_as_one() {
        let glob = |text: &str| GlobPattern::new(GlobStart::Anywhere, text, false).unwrap();
        assert_eq!(glob("**a****b**"), glob("a*b"));
    }

    proptest! {
        #[test]
        fn a_pattern_matches_like_its_regular_expression(
            text in "[ab.*]{0,6}",
            start in 0..3_usize,
            is_anchored: bool,
            names in prop::collection::vec("[ab.]{0,8}", 20),
        ) {
            let starts = [
                (GlobStart::Anywhere, ""),
                (GlobStart::Label, r"(^|\.)"),
                (GlobStart::Name, "^"),
            ];
            let (start, before) = starts[start];
            let body = text.replace('.', r"\.").replace('*', "[ab.]*");
            let after = if is_anchored { "$" } else { "" };
            let regex = regex::Regex::new(&format!("{before}{body}{after}")).unwrap();
            let glob = GlobPattern::new(start, &text, is_anchored).unwrap();
            for name in names {
                prop_assert_eq!(glob.matches(name.as_bytes()), regex.is_match(&name), "{}", name);
            }
        }
    }
}
