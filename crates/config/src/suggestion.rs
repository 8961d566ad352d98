//! The word that was probably meant.

/// ` (did you mean 'X'?)` for the nearest of the candidates, or nothing if
/// none is near.
pub(crate) fn suggestion<'c>(word: &str, candidates: impl IntoIterator<Item = &'c str>) -> String {
    // Far longer words are near nothing, and the distance costs time.
    if word.len() > MAX_SUGGESTED {
        return String::new();
    }
    let lower = word.to_lowercase().replace('-', "_");
    let distance =
        |candidate: &str| strsim::damerau_levenshtein(&lower, &candidate.replace('-', "_"));
    candidates
        .into_iter()
        .map(|candidate| (distance(candidate), candidate))
        .filter(|(distance, candidate)| *distance <= (candidate.len() / 3).max(1))
        .min()
        .map(|(_, nearest)| format!(" (did you mean '{nearest}'?)"))
        .unwrap_or_default()
}

/// Longest word for which a likely one is looked for.
const MAX_SUGGESTED: usize = 64;
