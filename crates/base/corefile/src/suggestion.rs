//! "Did you mean" suggestions for misspelled words.

/// Returns ` (did you mean 'X'?)` for the closest candidate by edit distance, or an empty string if
/// none is close.
pub fn suggestion<'c>(word: &str, candidates: impl IntoIterator<Item = &'c str>) -> String {
    // A very long word is close to no candidate, and computing the distance is expensive.
    if word.len() > MAX_SUGGESTED {
        return String::new();
    }
    let normalize = |text: &str| text.to_lowercase().replace('-', "_");
    let word = normalize(word);
    let distance = |candidate: &str| strsim::damerau_levenshtein(&word, &normalize(candidate));
    candidates
        .into_iter()
        .map(|candidate| (distance(candidate), candidate))
        .filter(|(distance, candidate)| *distance <= (candidate.len() / 3).max(1))
        .min()
        .map(|(_, nearest)| format!(" (did you mean '{nearest}'?)"))
        .unwrap_or_default()
}

/// The maximum length of a word for which a suggestion is computed.
const MAX_SUGGESTED: usize = 64;
