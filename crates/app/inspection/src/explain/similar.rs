//! Suggestions of known names that are similar to a queried one.

use portolan_proto::{Name, is_reverse};
use portolan_table::TableRecordListing;

use crate::records::search::dotted;
use crate::text::display_name;

/// The maximum number of suggestions.
const MAX_NAMES: usize = 3;

/// The maximum edit distance of a likely typo.
const MAX_EDITS: usize = 2;

/// The length in octets of the longest name that is checked for typos. Longer names are generated
/// by programs, which do not misspell.
const MAX_LENGTH: usize = 100;

/// A collector of the known names most similar to a queried name, filled in one pass over all
/// names. Names are in lower case, without a trailing dot.
#[derive(Debug)]
pub(crate) struct SimilarNames<'n> {
    /// The queried name.
    name: &'n str,
    /// The best matches so far with their distances, best first.
    similar: Vec<(usize, String)>,
}

impl<'n> SimilarNames<'n> {
    /// Creates an empty collector for names similar to `name`.
    pub(crate) fn new(name: &'n str) -> Self {
        Self {
            name,
            similar: Vec::new(),
        }
    }

    /// Considers a known name as a suggestion.
    pub(crate) fn offer(&mut self, other: &str) {
        let first = first_label(self.name);
        let score = match typo_distance(self.name, other) {
            Some(0) => return,
            Some(edits) => edits,
            None if first.len() > 1 && first_label(other) == first => MAX_EDITS + 1,
            None => return,
        };
        self.similar.push((score, other.to_owned()));
        self.similar.sort_unstable();
        self.similar.truncate(MAX_NAMES);
    }

    /// Returns the suggestions, best first: likely typos, then names with the same first label in
    /// another zone. The flag is `true` for typos.
    pub(crate) fn finish(self) -> Vec<(String, bool)> {
        self.similar
            .into_iter()
            .map(|(score, name)| (name, score <= MAX_EDITS))
            .collect()
    }
}

/// Returns the edit distance between two names if it is small enough for a typo. Short first labels
/// allow fewer edits, so that `tv` does not match `pi`.
fn typo_distance(name: &str, other: &str) -> Option<usize> {
    let short = first_label(name).len().min(first_label(other).len());
    let max_edits = MAX_EDITS.min(short.saturating_sub(1));
    if name.len().abs_diff(other.len()) > max_edits || name.len() > MAX_LENGTH {
        return None;
    }
    (0..=max_edits)
        .rev()
        .take_while(|edits| is_within_edits(name.as_bytes(), other.as_bytes(), *edits))
        .last()
}

/// Returns whether at most `edits` deletions, insertions, substitutions or adjacent swaps turn one
/// text into the other. For two edits, trying them is much cheaper than the usual matrix.
fn is_within_edits(left: &[u8], right: &[u8], edits: usize) -> bool {
    if edits == 0 {
        return left == right;
    }
    let same = left.iter().zip(right).take_while(|(a, b)| a == b).count();
    let left = &left[same..];
    let right = &right[same..];
    let ([a, left_rest @ ..], [b, right_rest @ ..]) = (left, right) else {
        return left.len() + right.len() <= edits;
    };
    let then = |left, right| is_within_edits(left, right, edits - 1);
    then(left_rest, right)
        || then(left, right_rest)
        || then(left_rest, right_rest)
        || match (left_rest, right_rest) {
            ([c, left @ ..], [d, right @ ..]) => (a, c) == (d, b) && then(left, right),
            _ => false,
        }
}

fn first_label(name: &str) -> &str {
    name.split('.').next().unwrap_or(name)
}

/// Returns the names that are similar to `name`, and whether any name exists below its parent.
pub(crate) fn similar_names(
    name: &Name,
    listing: &TableRecordListing,
) -> (Vec<(String, bool)>, bool) {
    let text = display_name(name);
    let parent = name.parent().filter(|parent| !parent.is_root());
    let mut similar = SimilarNames::new(&text);
    let mut has_siblings = false;
    let mut buffer = String::new();
    listing.for_each(|other, _| {
        has_siblings |= parent
            .as_ref()
            .is_some_and(|it| other.ends_with(it.as_wire()));
        if !is_reverse(other) && !other.starts_with(b"\x01*") {
            similar.offer(dotted(other, &mut buffer).trim_end_matches('.'));
        }
    });
    (similar.finish(), has_siblings)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn similar_names<'n>(
        name: &str,
        known: impl IntoIterator<Item = &'n str>,
    ) -> Vec<(String, bool)> {
        let mut similar = SimilarNames::new(name);
        known.into_iter().for_each(|other| similar.offer(other));
        similar.finish()
    }

    #[test]
    fn edit_distance_matches_optimal_string_alignment() {
        // All words of up to four letters from a three-letter alphabet.
        let mut words = vec![String::new()];
        for at in 0..40 {
            words.extend(['a', 'b', 'c'].map(|letter| format!("{}{letter}", words[at])));
        }
        for left in &words {
            for right in &words {
                for edits in 0..=MAX_EDITS {
                    let found = is_within_edits(left.as_bytes(), right.as_bytes(), edits);
                    assert_eq!(
                        found,
                        strsim::osa_distance(left, right) <= edits,
                        "{left} {right}"
                    );
                }
            }
        }
    }

    #[test]
    fn a_typo_ranks_above_another_zone() {
        let known = [
            "app.example.org",
            "ap.lan",
            "tv.lan",
            "map.example.org",
            "x.y",
        ];
        let similar = similar_names("ap.example.org", known);
        let found: Vec<_> = similar
            .iter()
            .map(|(name, is_typo)| (&**name, *is_typo))
            .collect();
        let expected = [
            ("app.example.org", true),
            ("map.example.org", true),
            ("ap.lan", false),
        ];
        assert_eq!(found, expected);
        assert!(similar_names("pi.lan", known).is_empty());
        assert!(
            similar_names("x.y", known).is_empty(),
            "a name is not close to itself"
        );
    }

    #[test]
    fn only_the_closest_of_many_names_are_returned() {
        let many: Vec<String> = (0..1_000).map(|n| format!("web{n:03}.lan")).collect();
        let known = many.iter().map(String::as_str).chain(["web.lan"]);
        let found = similar_names("wbe.lan", known);
        assert_eq!(found.first().map(|(name, _)| &**name), Some("web.lan"));
        assert!(found.len() <= MAX_NAMES);
    }
}
