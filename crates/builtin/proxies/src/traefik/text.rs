//! Answers the questions about a file of Traefik that arise before its template is rendered.

use std::collections::BTreeSet;

/// Returns whether a file is Traefik's static configuration, with a `defaultRule`. That is a template for the labels
/// of containers, which Traefik does not render with the file.
pub(super) fn is_static_configuration(text: &str) -> bool {
    let has = |word| lines(text).any(|line| line.to_ascii_lowercase().contains(word));
    has("defaultrule") && !has("routers")
}

/// Returns those of the `unset` variables that a `Host` matcher mentions, or an assignment with a default. The others may be secrets.
pub(super) fn variables_of_rules(text: &str, unset: &BTreeSet<String>) -> BTreeSet<String> {
    if unset.is_empty() {
        return BTreeSet::new();
    }
    let host_matchers = lines(text)
        .flat_map(|line| line.split("Host").skip(1))
        .filter_map(|rest| rest.split("&&").next()?.split("||").next());
    lines(text)
        .filter(|line| line.contains(":=") && line.contains("default"))
        .chain(host_matchers)
        .flat_map(|text| text.split(['"', '`', '\\']))
        .filter(|word| unset.contains(*word))
        .map(str::to_owned)
        .collect()
}

/// Iterates over the lines that are not comments.
fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines()
        .filter(|line| !line.trim_start().starts_with('#'))
}
