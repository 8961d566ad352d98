//! Reads host names from the labels of caddy-docker-proxy.
//!
//! `caddy` and `caddy_N` contain site addresses. A suffix after a dot is a Caddyfile directive, of
//! which only host matchers provide names.

mod blocks;
mod directives;
mod sites;

use std::borrow::Cow;

use portolan_sites::caddy::DirectiveKind;
use portolan_text::words;

pub(super) use self::sites::{read_sites, spared_hosts};
use super::problems::MAX_LABEL_TEXT;
use crate::facts::ContainerNamingInputs;

/// The hosts found in one Caddy label.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct CaddyLabelHosts<'a> {
    pub(super) key: &'a str,
    /// The hosts, without scheme, port and path.
    pub(super) hosts: Vec<String>,
    /// Words with placeholders that only Caddy can resolve.
    pub(super) unknown: Vec<String>,
}

/// The role of a Caddy label that can contain hosts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CaddyLabelKind {
    /// The addresses of a site.
    Site,
    /// The hosts of a matcher.
    Hosts,
    /// A named matcher, which may be a host matcher.
    Matcher,
}

/// Returns the hosts of all sites whose labels begin with `prefix`, sorted by label key.
pub(super) fn hosts<'a>(
    facts: ContainerNamingInputs<'a>,
    prefix: &str,
) -> Vec<CaddyLabelHosts<'a>> {
    // A short template can insert a long label, so all templates share one limit.
    let mut budget = MAX_LABEL_TEXT;
    facts
        .labels
        .iter()
        .filter_map(|(key, text)| {
            let kind = kind(key, prefix)?;
            let text = match kind {
                CaddyLabelKind::Site | CaddyLabelKind::Hosts => text,
                CaddyLabelKind::Matcher => text.trim_start().strip_prefix("host")?,
            };
            // In a matcher, `host` must be a word of its own.
            let has_hosts =
                kind != CaddyLabelKind::Matcher || text.starts_with(char::is_whitespace);
            has_hosts.then(|| read(key, &fill_in(text, facts, &mut budget)))
        })
        .collect()
}

/// Returns whether the label `key` can contain hosts.
pub(crate) fn is_host_label(key: &str, prefix: &str) -> bool {
    kind(key, prefix).is_some()
}

/// Classifies a label key. Returns `None` if the label cannot contain hosts.
fn kind(key: &str, prefix: &str) -> Option<CaddyLabelKind> {
    let rest = key.strip_prefix(prefix)?;
    let (number, directive) = match rest.split_once('.') {
        Some((number, directive)) => (number, Some(directive)),
        None => (rest, None),
    };
    if !number.is_empty() && !number.strip_prefix('_').is_some_and(is_number) {
        return None;
    }
    let Some(directive) = directive else {
        return Some(CaddyLabelKind::Site);
    };
    let mut parts = directive
        .split('.')
        .map(without_numbers)
        .skip_while(|part| DirectiveKind::of(part).has_directives());
    let is_matcher = parts.next()?.starts_with('@');
    match (is_matcher, parts.next(), parts.next()) {
        (true, None, _) => Some(CaddyLabelKind::Matcher),
        (true, Some("host"), None) => Some(CaddyLabelKind::Hosts),
        _ => None,
    }
}

/// Removes the numbers around a part of a key. One before it sets its order, and one after it tells
/// it from another with the same name.
fn without_numbers(part: &str) -> &str {
    let part = match part.split_once('_') {
        Some((number, rest)) if is_number(number) => rest,
        _ => part,
    };
    match part.rsplit_once('_') {
        Some((rest, number)) if is_number(number) => rest,
        _ => part,
    }
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|octet| octet.is_ascii_digit())
}

/// Extracts the hosts from a label's value.
fn read<'a>(key: &'a str, text: &str) -> CaddyLabelHosts<'a> {
    let mut hosts = Vec::new();
    let mut unknown = Vec::new();
    for word in words(text) {
        let word = word.trim_matches('`');
        if word.contains(['{', '}']) {
            unknown.push(word.to_owned());
        } else {
            hosts.extend(host(word).map(str::to_owned));
        }
    }
    CaddyLabelHosts {
        key,
        hosts,
        unknown,
    }
}

/// Returns the host name in a site address, or `None` for IP addresses, `localhost` and catch-all
/// addresses.
fn host(address: &str) -> Option<&str> {
    // A name in parentheses is a snippet or a named route, not an address.
    if address.trim_prefix('&').starts_with('(') {
        return None;
    }
    let rest = address.split_once("://").map_or(address, |(_, rest)| rest);
    let rest = rest.split_once('/').map_or(rest, |(host, _)| host);
    if rest.starts_with('[') {
        return None;
    }
    let host = rest.split_once(':').map_or(rest, |(host, _)| host);
    let is_address = host.parse::<std::net::IpAddr>().is_ok();
    let is_name = !matches!(host, "" | "*") && !host.eq_ignore_ascii_case("localhost");
    (is_name && !is_address).then_some(host)
}

/// Fills in the templates that refer to the container itself: `{{index .Labels "KEY"}}`
/// and the container's [name](is_name_template). Others stay as they are, without the spaces in them.
/// So do those whose value is longer than the bytes that are left in `budget`.
fn fill_in<'a>(
    text: &'a str,
    facts: ContainerNamingInputs<'_>,
    budget: &mut usize,
) -> Cow<'a, str> {
    if !text.contains("{{") {
        return Cow::Borrowed(text);
    }
    let mut filled = String::with_capacity(text.len());
    let mut rest = text;
    while let Some((before, after)) = rest.split_once("{{") {
        let (action, next) = after.split_once("}}").unwrap_or((after, ""));
        let words: Vec<&str> = action.split_whitespace().collect();
        let value = match words.as_slice() {
            _ if is_name_template(action) => Some(facts.name),
            ["index", ".Labels", key] => {
                let key = key.trim_matches(['"', '`']);
                facts.labels.get(key)
            }
            _ => None,
        };
        filled.push_str(before);
        match value.filter(|value| value.len() <= *budget) {
            Some(value) => {
                *budget -= value.len();
                filled.push_str(value);
            }
            None => filled.push_str("{{...}}"),
        }
        rest = next;
    }
    filled.push_str(rest);
    Cow::Owned(filled)
}

/// Returns whether a template's action gives the container's name. `.Names` has it with a leading
/// slash, which a label has to remove. One that does not still shows which name is meant.
fn is_name_template(action: &str) -> bool {
    let compact: String = action
        .chars()
        .filter(|character| !character.is_whitespace())
        .map(|character| if character == '`' { '"' } else { character })
        .collect();
    matches!(
        compact.as_str(),
        "index.Names0"
            | r#"trimPrefix"/"(index.Names0)"#
            | r#"index.Names0|trimPrefix"/""#
            | r#"(index.Names0)|trimPrefix"/""#
            | "slice(index.Names0)1"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_are_found_in_sites_and_matchers() {
        for (labels, expected) in [
            (
                &[("caddy", "https://a.lan:8443, b.lan/x c.lan")][..],
                &["a.lan", "b.lan", "c.lan"][..],
            ),
            (
                &[
                    ("caddy_0", "(s)"),
                    ("caddy_1", "d.lan"),
                    ("caddy.email", "x@y.lan"),
                ],
                &["d.lan"],
            ),
            (
                &[("caddy", "*.lan"), ("caddy.1_@a", "host a.lan b.lan")],
                &["*.lan", "a.lan", "b.lan"],
            ),
            (
                &[
                    ("caddy", "*.lan"),
                    ("caddy.@a.host", "a.lan"),
                    ("caddy.@b.path", "/x"),
                ],
                &["*.lan", "a.lan"],
            ),
            (&[("caddy", "")], &[]),
            (
                &[("caddy", ":80 localhost 192.0.2.1 [::1]:80 * http://")],
                &[],
            ),
            (&[("caddy", "`a.lan` \"b.lan\"")], &["a.lan", "b.lan"]),
            (&[("caddy.@a", "hosts a.lan"), ("caddy.@b", "path /x")], &[]),
            (
                &[
                    ("caddy_x", "a.lan"),
                    ("caddyx", "b.lan"),
                    ("caddy.x", "c.lan"),
                ],
                &[],
            ),
            (
                &[
                    (
                        "caddy",
                        "{{ index .Labels \"k\" }}.lan {{index .Names 0}}.x",
                    ),
                    ("k", "v"),
                ],
                &["v.lan", "app.x"],
            ),
        ] {
            let (hosts, unknown) = found(labels);
            assert_eq!(hosts, expected, "{labels:?}");
            assert_eq!(unknown, 0, "{labels:?}");
        }
    }

    #[test]
    fn a_template_may_remove_the_slash_from_the_name() {
        for text in [
            r#"{{trimPrefix "/" (index .Names 0)}}.lan"#,
            "{{ index .Names 0 | trimPrefix `/` }}.lan",
            "{{ slice (index .Names 0) 1 }}.lan",
        ] {
            let expected = (vec!["app.lan".to_owned()], 0);
            assert_eq!(found(&[("caddy", text)]), expected, "{text}");
        }
    }

    #[test]
    fn the_key_of_a_matcher_may_end_in_a_number() {
        let (hosts, _) = found(&[
            ("caddy.@a.host_1", "a.lan"),
            ("caddy_1.2_@b_1.3_host_2", "b.lan"),
            ("caddy.@c_1", "host c.lan"),
            ("caddy.@d.host_x", "d.lan"),
        ]);
        assert_eq!(hosts, ["a.lan", "c.lan", "b.lan"]);
    }

    #[test]
    fn a_matcher_may_be_inside_a_route() {
        let (hosts, _) = found(&[
            ("caddy.route.@a.host", "a.lan"),
            ("caddy.1_handle.route_2.@b", "host b.lan"),
            ("caddy.reverse_proxy.@c.host", "c.lan"),
        ]);
        assert_eq!(hosts, ["b.lan", "a.lan"]);
    }

    #[test]
    fn caddy_placeholders_are_skipped() {
        for text in [
            "{$DOMAIN}",
            "a.{env.X}",
            "{{upstreams 80}}",
            "{{index .Labels \"no\"}}",
            "{{",
        ] {
            assert_eq!(found(&[("caddy", text)]), (Vec::new(), 1), "{text}");
        }
        let (hosts, unknown) = found(&[("caddy", "{$X} a.lan")]);
        assert_eq!((hosts.len(), unknown), (1, 1));
    }

    #[test]
    fn templates_of_all_labels_insert_a_limited_amount_of_text() {
        let value = format!("{:1$}", "a.lan", MAX_LABEL_TEXT / 4);
        let templates = "{{index .Labels \"k\"}} ".repeat(3);
        let labels = [
            ("k", &*value),
            ("caddy_0", &templates),
            ("caddy_1", &templates),
        ];
        let (hosts, unknown) = found(&labels);
        assert_eq!((hosts.len(), unknown), (4, 2));
    }

    /// Returns the hosts and the number of unresolved words.
    fn found(labels: &[(&str, &str)]) -> (Vec<String>, usize) {
        let labels: crate::facts::Labels = labels
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect();
        let facts = ContainerNamingInputs {
            labels: &labels,
            name: "app",
            image: "",
            details: None,
        };
        let found = hosts(facts, "caddy");
        let unknown = found.iter().map(|of_label| of_label.unknown.len()).sum();
        let hosts = found.into_iter().flat_map(|of_label| of_label.hosts);
        (hosts.collect(), unknown)
    }
}
