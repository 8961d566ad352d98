//! The regular expressions of lists and rules.

use portolan_proto::Name;
use regex::bytes::{RegexSet, RegexSetBuilder};

/// The size limit of one compiled regular expression, which also bounds the time to compile it.
const MAX_REGEX_BYTES: usize = 64 << 10;

/// The size limit of all compiled regular expressions of a list, and of each thread's cache.
pub const MAX_AUTOMATON_BYTES: usize = 1 << 20;

/// Compiles one regular expression within its limit.
pub fn check(text: &str) -> Result<RegexSet, regex::Error> {
    compile([text], MAX_REGEX_BYTES)
}

/// Compiles regular expressions that match a name without its final dot, in any letter case.
pub fn compile(
    texts: impl IntoIterator<Item = impl AsRef<str>>,
    size_limit: usize,
) -> Result<RegexSet, regex::Error> {
    RegexSetBuilder::new(texts)
        .unicode(false)
        .case_insensitive(true)
        .nest_limit(32)
        .size_limit(size_limit)
        .dfa_size_limit(MAX_AUTOMATON_BYTES)
        .build()
}

/// Translates what Go accepts and the `regex` crate does not: `\Q...\E`, and a hyphen after a class
/// as in `[\w-.]`.
pub fn from_go_syntax(text: &str) -> String {
    let (mut translated, mut rest) = (String::new(), text);
    while let Some((before, after)) = rest.split_once('\\') {
        let mut characters = after.chars();
        let escaped = characters.next();
        translated.push_str(before);
        rest = characters.as_str();
        if escaped == Some('Q') {
            let (literal, after) = rest.split_once(r"\E").unwrap_or((rest, ""));
            translated.push_str(&regex::escape(literal));
            rest = after;
            continue;
        }
        translated.push('\\');
        translated.extend(escaped);
        if matches!(escaped, Some('w' | 'd' | 's')) && rest.starts_with('-') {
            translated.push('\\');
        }
    }
    translated + rest
}

/// Returns the name in `(\.|^)NAME$`, with which Pi-hole means a name and its subdomains.
pub fn domain_of(text: &str) -> Option<Name> {
    let rest = [r"(\.|^)", r"(^|\.)"]
        .into_iter()
        .find_map(|start| text.strip_prefix(start))?;
    let labels = rest.strip_suffix('$')?.split(r"\.");
    let is_literal = |label: &str| {
        label
            .bytes()
            .all(|it| it.is_ascii_alphanumeric() || it == b'-' || it == b'_')
    };
    let name =
        Some(Vec::from_iter(labels)).filter(|labels| labels.iter().all(|it| is_literal(it)))?;
    Name::from_host(&name.join("."))
        .ok()
        .filter(|name| !name.is_root())
}

/// Returns whether an expression is anchored and requires a colon, or a last label of digits. No
/// name has either.
pub fn matches_only_addresses(text: &str) -> bool {
    let rest = text
        .replace("(?:", "(")
        .replace(r"\d", "0")
        .replace(r"\.", "");
    let is_numeric = !rest
        .contains(|it: char| it.is_ascii_alphabetic() || matches!(it, '.' | '\\'))
        && !rest.contains("[^")
        && rest.ends_with('$')
        && text.contains(r"\.");
    let has_colon = rest.contains(':') && !rest.contains("[:") && !rest.contains("(?");
    text.starts_with('^') && (is_numeric || has_colon)
}
