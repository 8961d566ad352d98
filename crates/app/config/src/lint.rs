//! Detects common syntax slips: commas in lists, a port after an unbracketed IPv6 address,
//! wildcards as zones, quotes other than `"`, `true` after a flag, and properties outside braces.
//!
//! The checks run on the tokens before directives are interpreted, so they apply to both file
//! formats and need no code in the directives.

use std::net::{Ipv4Addr, Ipv6Addr};

use portolan_corefile::diagnostic::Diagnostics;
use portolan_corefile::form::{ArgumentListKind, MISPLACED_PROPERTY_HINT};
use portolan_corefile::normalize;
use portolan_corefile::token::{RawDirective, RawServerBlock, Token};
use portolan_source::SourceDefinition;

use crate::directive::{catalog, form_of};
use crate::sources::source_definitions;

/// Splits comma-separated lists and warns about probable syntax slips in all server blocks.
pub(crate) fn lint_blocks(blocks: &mut [RawServerBlock], sink: &mut Diagnostics) {
    for block in blocks {
        for key in &block.keys {
            warn_of_wildcard(key, sink);
        }
        for directive in &mut block.directives {
            normalize::properties(directive, sink);
            warn_of_quotes(directive, sink);
            warn_of_property(directive, sink);
            lint_directive(directive, sink);
        }
    }
}

fn lint_directive(directive: &mut RawDirective, sink: &mut Diagnostics) {
    let name = directive.name.text.as_str();
    let warns = !accepts_commas(name);
    let kind_of = |property: &str| {
        let declared = catalog()
            .plugins
            .iter()
            .filter(|plugin| plugin.syntax.name() == name)
            .flat_map(|plugin| plugin.lists)
            .chain(
                source_with_name(name)
                    .into_iter()
                    .flat_map(|source| source.lists),
            )
            .find(|(list, _)| *list == property)
            .map(|(_, kind)| *kind);
        declared.or_else(|| {
            LISTS
                .iter()
                .find(|(of, list, _)| *of == name && *list == property)
                .map(|(_, _, kind)| *kind)
        })
    };
    if let Some(kind) = kind_of("") {
        // The arguments after the names of `log` are a format string.
        let is_text = |token: &Token| {
            token.text.contains('{') || (name == "log" && token.text.contains(char::is_whitespace))
        };
        let end = directive.arguments.iter().position(is_text);
        let text = directive
            .arguments
            .split_off(end.unwrap_or(directive.arguments.len()));
        lint_list(&mut directive.arguments, kind, warns, sink);
        warn_of_boolean(&directive.name, &directive.arguments, kind, sink);
        directive.arguments.extend(text);
    }
    for property in directive.block.iter_mut().flatten() {
        if let Some(kind) = kind_of(&property.name.text) {
            lint_list(&mut property.arguments, kind, warns, sink);
            warn_of_boolean(&property.name, &property.arguments, kind, sink);
        }
    }
}

fn lint_list(words: &mut Vec<Token>, kind: ArgumentListKind, warns: bool, sink: &mut Diagnostics) {
    // An environment variable may expand to a list, which is a single token in TOML.
    let has_blanks = !matches!(kind, ArgumentListKind::Files | ArgumentListKind::Words);
    let is_separator = move |c: char| match c {
        ',' => true,
        ';' => matches!(kind, ArgumentListKind::Upstreams),
        _ => has_blanks && c.is_whitespace(),
    };
    if words.iter().any(|word| word.text.contains(is_separator)) {
        *words = std::mem::take(words)
            .into_iter()
            .flat_map(|word| match kind {
                ArgumentListKind::Files if word.literal => vec![word],
                ArgumentListKind::Upstreams | ArgumentListKind::Addresses
                    if is_one_mistake(&word.text) =>
                {
                    vec![word]
                }
                _ => split_token(word, is_separator, warns, sink),
            })
            .collect();
    }
    for word in words {
        match kind {
            ArgumentListKind::Zones | ArgumentListKind::AllOrZones => warn_of_wildcard(word, sink),
            ArgumentListKind::Upstreams => {
                warn_of_wildcard(word, sink);
                warn_of_port(word, sink);
            }
            ArgumentListKind::Addresses | ArgumentListKind::Files | ArgumentListKind::Words => {}
        }
    }
}

/// Returns whether splitting a list of addresses would turn one mistake into two errors: it has a
/// comma in place of a dot, or quotes from a variable around it.
fn is_one_mistake(text: &str) -> bool {
    let has_mistyped_dot = text
        .split(|c: char| !c.is_ascii_digit() && c != '.' && c != ',')
        .filter(|digits| digits.contains(','))
        .any(|digits| digits.replace(',', ".").parse::<Ipv4Addr>().is_ok());
    has_mistyped_dot || text.contains('"')
}

/// Splits a TOML value into zone names, because an environment variable in it may expand to several
/// zones.
pub(crate) fn split_zones(word: Token) -> Vec<Token> {
    split_token(
        word,
        |c| c == ',' || c.is_whitespace(),
        false,
        &mut Diagnostics::default(),
    )
}

/// Splits a token at separator characters. If `warns` is set, also warns about commas in an
/// unquoted token.
fn split_token(
    word: Token,
    is_separator: impl Fn(char) -> bool,
    warns: bool,
    sink: &mut Diagnostics,
) -> Vec<Token> {
    if !word.text.contains(&is_separator) {
        return vec![word];
    }
    if warns && !word.literal {
        let mark = if word.text.contains(',') {
            "comma"
        } else {
            "semicolon"
        };
        let message = format!(
            "'{}': arguments are separated by spaces: remove the {mark}",
            word.text
        );
        sink.warn(&word.position, message);
    }
    // A file path may contain commas, so only trailing ones are removed.
    if ["/", "./", "../"]
        .iter()
        .any(|start| word.text.starts_with(start))
    {
        let text = word.text.trim_end_matches([',', ';']).to_owned();
        return vec![Token { text, ..word }];
    }
    // In a name pattern, separators inside braces are part of the placeholder.
    let mut is_label = false;
    let is_between = move |c: char| {
        is_label = c == '{' || is_label && c != '}';
        is_separator(c) && !is_label
    };
    let parts = word.text.split(is_between).scan(0_usize, |at, text| {
        let before = std::mem::replace(at, *at + text.chars().count() + 1);
        Some((before, text.trim()))
    });
    let part = |(before, text): (usize, &str)| {
        let mut part = word.with_text(text.to_owned());
        let before = u32::try_from(before).unwrap_or(u32::MAX);
        part.position.column = part.position.column.saturating_add(before);
        part
    };
    parts
        .filter(|(_, text)| !text.is_empty())
        .map(part)
        .collect()
}

/// Warns about quote characters that are read as part of a value.
fn warn_of_quotes(directive: &RawDirective, sink: &mut Diagnostics) {
    // Expressions in `view` have their own quoting.
    if directive.name.text == "view" {
        return;
    }
    let words = directive
        .block
        .iter()
        .flatten()
        .flat_map(|property| &property.arguments);
    let is_quoted = |word: &&Token| !word.literal && word.text.starts_with(portolan_text::is_quote);
    for word in directive.arguments.iter().chain(words).filter(is_quoted) {
        let message = format!(
            "{} begins with a quote character that is read as part of the value: write \"...\"",
            word.text
        );
        sink.warn(&word.position, message);
    }
}

/// Warns about a property name among a directive's arguments.
fn warn_of_property(directive: &RawDirective, sink: &mut Diagnostics) {
    let name = directive.name.text.as_str();
    // Skip the zone and the first upstream, which is required and may have any name.
    let first = if name == "forward" { 2 } else { 0 };
    let Some(form) = form_of(name) else { return };
    if accepts_commas(name) {
        return;
    }
    let misplaced = directive
        .arguments
        .iter()
        .skip(first)
        .find(|word| !word.literal && form.has_property(&word.text));
    if let Some(word) = misplaced {
        let message = format!(
            "'{}' is a property of '{name}', but is used here as an argument: {MISPLACED_PROPERTY_HINT}",
            word.text,
        );
        sink.warn(&word.position, message);
    }
}

/// Warns about a boolean such as `true` where zones are expected.
fn warn_of_boolean(name: &Token, words: &[Token], kind: ArgumentListKind, sink: &mut Diagnostics) {
    let [word] = words else { return };
    if kind != ArgumentListKind::AllOrZones {
        return;
    }
    let is_one_of = |list: &[&str]| list.iter().any(|one| word.text.eq_ignore_ascii_case(one));
    let name_text = &name.text;
    let remedy = if is_one_of(&["false", "no", "off", "none", "never"]) {
        format!("remove '{name_text}'")
    } else if !is_one_of(&["true", "yes", "on", "all", "any", "always", "*"]) {
        return;
    } else if name.literal {
        // In TOML, the key needs a value.
        format!("for all names, write {name_text} = true")
    } else {
        format!("for all names, write '{name_text}' alone")
    };
    let message = format!("'{}' is read as a zone: {remedy}", word.text);
    sink.warn(&word.position, message);
}

/// Warns about a wildcard where a zone name is expected.
fn warn_of_wildcard(word: &Token, sink: &mut Diagnostics) {
    if let Some(zone) = word.text.strip_prefix("*.").filter(|zone| !zone.is_empty()) {
        let message = format!(
            "'{}' is not a wildcard in a zone name: write '{zone}', which includes all names \
             below it",
            word.text
        );
        sink.warn(&word.position, message);
    }
}

/// Warns about an unbracketed IPv6 address that seems to end in a port.
fn warn_of_port(word: &Token, sink: &mut Diagnostics) {
    let (scheme, address) = match word.text.split_once("://") {
        Some((scheme, rest)) => (format!("{scheme}://"), rest),
        None => (String::new(), word.text.as_str()),
    };
    let parts = address.rsplit_once(':');
    let Some((host, port)) = parts.filter(|(_, port)| COMMON_DNS_PORTS.contains(port)) else {
        return;
    };
    if address.parse::<Ipv6Addr>().is_ok() && host.parse::<Ipv6Addr>().is_ok() {
        let message = format!(
            "'{address}' is read as an address without a port: an IPv6 address with a port is \
             written {scheme}[{host}]:{port}"
        );
        sink.warn(&word.position, message);
    }
}

/// Returns the source of names that has this directive.
fn source_with_name(name: &str) -> Option<&'static SourceDefinition> {
    source_definitions()
        .iter()
        .find(|source| source.syntax.name() == name)
}

/// Returns whether commas are valid separators in a directive, which CoreDNS then does not have.
fn accepts_commas(name: &str) -> bool {
    source_with_name(name).is_some_and(|source| source.accepts_commas)
}

/// Ports that DNS servers listen on.
const COMMON_DNS_PORTS: [&str; 6] = ["53", "443", "853", "5053", "5335", "5353"];

/// The argument lists to check, as directive, property and kind. An empty property means the
/// directive's own arguments.
const LISTS: &[(&str, &str, ArgumentListKind)] = &[
    ("acl", "", ArgumentListKind::Zones),
    ("acl", "allow", ArgumentListKind::Words),
    ("acl", "block", ArgumentListKind::Words),
    ("acl", "drop", ArgumentListKind::Words),
    ("acl", "filter", ArgumentListKind::Words),
    ("bind", "", ArgumentListKind::Addresses),
    ("bind", "except", ArgumentListKind::Addresses),
    ("cache", "", ArgumentListKind::AllOrZones),
    ("cache", "disable", ArgumentListKind::Zones),
    ("clients", "forwarders", ArgumentListKind::Addresses),
    ("clients", "name", ArgumentListKind::Words),
    ("forward", "", ArgumentListKind::Upstreams),
    ("forward", "allow_from", ArgumentListKind::Addresses),
    ("forward", "except", ArgumentListKind::Zones),
    ("forward", "failover", ArgumentListKind::Words),
    ("forward", "local_zones", ArgumentListKind::Zones),
    ("forward", "next", ArgumentListKind::Words),
    ("forward", "private_zones", ArgumentListKind::Zones),
    ("forward", "resolver", ArgumentListKind::Upstreams),
    ("loadbalance", "prefer", ArgumentListKind::Addresses),
    ("log", "", ArgumentListKind::AllOrZones),
    ("log", "class", ArgumentListKind::Words),
    ("template", "fallthrough", ArgumentListKind::AllOrZones),
    ("wan-address", "http", ArgumentListKind::Addresses),
    ("wan-address", "stun", ArgumentListKind::Addresses),
    ("wan-address", "stun_tcp", ArgumentListKind::Addresses),
];
