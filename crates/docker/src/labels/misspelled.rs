//! Targets that are nearly one of our words.
//!
//! Any word may be the name that an alias leads to, so it is obeyed. Whoever wrote
//! `containers` hardly meant a name, though, and should know.

use portolan_text::words;

/// The words for a target that is no name.
const KEYWORDS: [&str; 2] = ["container", "host"];

/// How many letters of a word may be wrong, in parts of its length.
const LETTERS_PER_TYPO: usize = 4;

/// Longest word that is compared, in octets.
const MAX_WORD_LEN: usize = 16;

/// A target that is nearly one of our words.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct MisspelledTarget {
    /// As it was written.
    pub(crate) word: String,
    /// Our word.
    pub(crate) meant: &'static str,
}

/// Looks at the label of a target that was taken for a name.
pub(super) fn find(text: &str) -> Option<MisspelledTarget> {
    let word = words(text).next()?;
    Some(MisspelledTarget {
        word: word.to_owned(),
        meant: closest_keyword(word)?,
    })
}

/// The word of ours that is nearly this one. With a digit or a dot it is a name.
pub(super) fn closest_keyword(word: &str) -> Option<&'static str> {
    if word.len() > MAX_WORD_LEN || !word.bytes().all(|octet| octet.is_ascii_alphabetic()) {
        return None;
    }
    let lower = word.to_ascii_lowercase();
    let is_near =
        |ours: &&str| strsim::damerau_levenshtein(&lower, ours) <= ours.len() / LETTERS_PER_TYPO;
    KEYWORDS.into_iter().find(is_near)
}
