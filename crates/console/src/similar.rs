//! Names that somebody may have meant.

/// Most names that are told.
const MAX_NAMES: usize = 3;

/// Edits that make one name of another, at most.
const MAX_EDITS: usize = 2;

/// Octets of the longest name that is compared letter by letter. Long ones are made by
/// programs, which do not misspell.
const MAX_LENGTH: usize = 100;

/// The names closest to one, gathered in one pass over all names. All are in lower case and
/// without a final dot.
#[derive(Debug)]
pub struct SimilarNames<'n> {
    /// The name that was asked for.
    name: &'n str,
    /// The closest so far with their distances, best first.
    similar: Vec<(usize, String)>,
}

// === impl CloseNames ===

impl<'n> SimilarNames<'n> {
    /// None yet.
    pub fn new(name: &'n str) -> Self {
        Self {
            name,
            similar: Vec::new(),
        }
    }

    /// Looks at a name that is known.
    pub fn offer(&mut self, other: &str) {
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

    /// The names, best first: those that a slip of the finger makes, then those with the same
    /// first label in another zone. Says of each whether it is of the first kind.
    pub fn finish(self) -> Vec<(String, bool)> {
        let similar = self.similar.into_iter();
        similar
            .map(|(score, name)| (name, score <= MAX_EDITS))
            .collect()
    }
}

/// How many edits make one name of another, if they are few. Of a short label few are left
/// after two: `tv` is not `pi`.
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

/// Whether so many edits make one text of another: a letter is left out, added, replaced, or
/// swapped with the next. For two edits, trying them is much cheaper than the usual matrix.
fn is_within_edits(left: &[u8], right: &[u8], edits: usize) -> bool {
    if edits == 0 {
        return left == right;
    }
    let same = left.iter().zip(right).take_while(|(a, b)| a == b).count();
    let (left, right) = (&left[same..], &right[same..]);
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

/// The first label of a name.
fn first_label(name: &str) -> &str {
    name.split('.').next().unwrap_or(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The closest of some names.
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
        // All words of up to four letters out of three.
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
        let found = similar_names("ap.example.org", known);
        let found: Vec<_> = found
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
