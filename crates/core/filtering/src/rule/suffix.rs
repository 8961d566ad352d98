//! Recognizes rules that match a whole common suffix such as `com`, which are almost always mistakes.

use crate::rule::{ListRule, NameScope, RuleTarget};

/// The suffixes of the most widely used sites. Those that people do block, such as `ru`, `cn` and
/// `xyz`, are left out.
const COMMON_SUFFIXES: [&str; 36] = [
    "com", "net", "org", "edu", "gov", "arpa", "io", "eu", "at", "au", "com.au", "be", "br",
    "com.br", "ca", "ch", "cz", "de", "dk", "es", "fi", "fr", "ie", "it", "jp", "co.jp", "kr",
    "nl", "no", "nz", "co.nz", "pl", "pt", "se", "uk", "co.uk",
];

/// The wire length of the longest of them.
const MAX_SUFFIX_OCTETS: usize = 8;

/// Returns the common suffix whose names all match a rule for a name or a glob.
pub(crate) fn common_suffix(rule: &ListRule) -> Option<&'static str> {
    match &rule.target {
        RuleTarget::Name(name, NameScope::Bare | NameScope::Subdomains)
            if name.as_wire().len() <= MAX_SUFFIX_OCTETS =>
        {
            COMMON_SUFFIXES
                .into_iter()
                .find(|suffix| name.labels().eq(suffix.split('.').map(str::as_bytes)))
        }
        RuleTarget::Glob(glob) => matched_suffix(|name| glob.matches(name)),
        _ => None,
    }
}

/// Returns the first common suffix below which a pattern `matches` two names that have nothing in common.
pub(crate) fn matched_suffix(matches: impl Fn(&[u8]) -> bool) -> Option<&'static str> {
    COMMON_SUFFIXES.into_iter().find(|suffix| {
        ["q.", "www.some-other-site."]
            .iter()
            .all(|start| matches([start, *suffix].concat().as_bytes()))
    })
}
