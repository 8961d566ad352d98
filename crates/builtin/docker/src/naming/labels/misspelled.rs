//! Detects targets that are probably typos of a keyword.
//!
//! Any word can be an alias target, so it is used as written. But `containers` was probably not
//! meant as a name, which deserves a warning.

use std::fmt;

use portolan_text::words;

/// A keyword that the target label accepts instead of a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TargetKeyword {
    Container,
    Host,
}

/// The number of letters of a keyword per tolerated typo.
const LETTERS_PER_TYPO: usize = 4;

/// The length in octets of the longest word that is compared.
const MAX_WORD_LEN: usize = 16;

/// A value of the `portolan.target` label that is probably a typo of a keyword.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct MisspelledTargetLabel {
    /// The target as written.
    pub(crate) word: String,
    /// The keyword that was probably meant.
    pub(crate) meant: TargetKeyword,
}

/// Checks whether a target label that was parsed as an alias is a misspelled keyword.
pub(super) fn find(text: &str) -> Option<MisspelledTargetLabel> {
    let word = words(text).next()?;
    Some(MisspelledTargetLabel {
        word: word.to_owned(),
        meant: closest_keyword(word)?,
    })
}

/// Returns the keyword that `word` is probably a typo of. A word with a digit or a dot counts as a
/// host name.
pub(super) fn closest_keyword(word: &str) -> Option<TargetKeyword> {
    if word.len() > MAX_WORD_LEN || !word.bytes().all(|octet| octet.is_ascii_alphabetic()) {
        return None;
    }
    let lower = word.to_ascii_lowercase();
    [TargetKeyword::Container, TargetKeyword::Host]
        .into_iter()
        .find(|keyword| {
            let spelling = keyword.as_str();
            strsim::damerau_levenshtein(&lower, spelling) <= spelling.len() / LETTERS_PER_TYPO
        })
}

impl TargetKeyword {
    /// Returns the keyword as it is written in a label.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Container => "container",
            Self::Host => "host",
        }
    }
}

impl fmt::Display for TargetKeyword {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
