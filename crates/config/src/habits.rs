//! What people write by habit and the language does not have: commas between
//! the words of a list, ports behind a bare IPv6 address, wildcards for zones,
//! other quotes than `"`, `true` behind what is on by being there, properties
//! without braces.
//!
//! This looks at the words of a configuration before they are given a meaning,
//! so that a directive need not know of it, nor which form the text has.

use std::net::Ipv6Addr;

use crate::diagnostic::Sink;
use crate::directive::form_of;
use crate::form::INTO_BRACES;
use crate::normalize;
use crate::token::Directive;
use crate::token::RawBlock;
use crate::token::Token;

/// What a list is made of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// Names of zones.
    Zones,
    /// Names of zones, or none for all names.
    AllOrZones,
    /// Addresses, perhaps with a port; before them there may be a zone.
    Upstreams,
    /// Addresses, networks or interfaces.
    Addresses,
    /// Files, and what may follow them. Their names may have commas.
    Files,
    /// Anything else.
    Words,
}

/// Takes the commas out of lists, and says what is probably meant otherwise.
pub(crate) fn read(blocks: &mut [RawBlock], sink: &mut Sink) {
    for block in blocks {
        for key in &block.keys {
            warn_of_wildcard(key, sink);
        }
        for directive in &mut block.directives {
            normalize::properties(directive, sink);
            warn_of_quotes(directive, sink);
            warn_of_property(directive, sink);
            read_directive(directive, sink);
        }
    }
}

/// Reads the lists of one directive.
fn read_directive(directive: &mut Directive, sink: &mut Sink) {
    let name = directive.name.text.as_str();
    let warns = !OWN.contains(&name);
    let kind_of = |property: &str| {
        let list = |(of, list, _): &&(&str, &str, Kind)| (*of, *list) == (name, property);
        LISTS.iter().find(list).map(|(_, _, kind)| *kind)
    };
    if let Some(kind) = kind_of("") {
        // What follows the names of `log` is text.
        let is_text = |token: &Token| {
            let has_blanks = || token.text.contains(char::is_whitespace);
            token.text.contains('{') || name == "log" && has_blanks()
        };
        let end = directive.arguments.iter().position(is_text);
        let text = directive
            .arguments
            .split_off(end.unwrap_or(directive.arguments.len()));
        read_list(&mut directive.arguments, kind, warns, sink);
        warn_of_boolean(&directive.name, &directive.arguments, kind, sink);
        directive.arguments.extend(text);
    }
    for property in directive.block.iter_mut().flatten() {
        if let Some(kind) = kind_of(&property.name.text) {
            read_list(&mut property.arguments, kind, warns, sink);
            warn_of_boolean(&property.name, &property.arguments, kind, sink);
        }
    }
}

/// Reads a list.
fn read_list(words: &mut Vec<Token>, kind: Kind, warns: bool, sink: &mut Sink) {
    // A variable of the environment may have a list, which TOML takes for one word.
    let has_blanks = !matches!(kind, Kind::Files | Kind::Words);
    let is_apart = move |c: char| c == ',' || has_blanks && c.is_whitespace();
    if words.iter().any(|word| word.text.contains(is_apart)) {
        *words = std::mem::take(words)
            .into_iter()
            .flat_map(|word| match kind {
                Kind::Files if word.literal => vec![word],
                _ => taken_apart(word, is_apart, warns, sink),
            })
            .collect();
    }
    for word in words {
        match kind {
            Kind::Zones | Kind::AllOrZones => warn_of_wildcard(word, sink),
            Kind::Upstreams => {
                warn_of_wildcard(word, sink);
                warn_of_port(word, sink);
            }
            Kind::Addresses | Kind::Files | Kind::Words => {}
        }
    }
}

/// The zones that a word of TOML has: a variable of the environment may have several.
pub(crate) fn zones_in(word: Token) -> Vec<Token> {
    let is_apart = |c: char| c == ',' || c.is_whitespace();
    taken_apart(word, is_apart, false, &mut Sink::default())
}

/// The words that commas keep apart, or blanks within quotes.
fn taken_apart(
    word: Token,
    is_apart: impl Fn(char) -> bool,
    warns: bool,
    sink: &mut Sink,
) -> Vec<Token> {
    if !word.text.contains(&is_apart) {
        return vec![word];
    }
    if warns && !word.literal {
        let message = format!(
            "'{}': arguments are separated by spaces: remove the comma",
            word.text
        );
        sink.warn(&word.position, message);
    }
    // The name of a file may have commas within it.
    if ["/", "./", "../"]
        .iter()
        .any(|start| word.text.starts_with(start))
    {
        let text = word.text.trim_end_matches(',').to_owned();
        return vec![Token { text, ..word }];
    }
    // In a pattern of names, a label between braces may have any name.
    let mut is_label = false;
    let is_between = move |c: char| {
        is_label = c == '{' || is_label && c != '}';
        is_apart(c) && !is_label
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

/// Says which quotes are a part of their word.
fn warn_of_quotes(directive: &Directive, sink: &mut Sink) {
    // Its conditions have quotes of their own.
    if directive.name.text == "view" {
        return;
    }
    let properties = directive.block.iter().flatten();
    let words = properties.flat_map(|property| &property.arguments);
    let is_quoted = |word: &&Token| !word.literal && word.text.starts_with(portolan_text::is_quote);
    for word in directive.arguments.iter().chain(words).filter(is_quoted) {
        let message = format!(
            "{} begins with a quote character that is read as part of the value: write \"...\"",
            word.text
        );
        sink.warn(&word.position, message);
    }
}

/// Says that a property stands among the arguments.
fn warn_of_property(directive: &Directive, sink: &mut Sink) {
    let name = directive.name.text.as_str();
    // An upstream may have any name; the first one has to be one.
    let first = if name == "forward" { 2 } else { 0 };
    let Some(form) = form_of(name) else { return };
    let is_property = |word: &&Token| !word.literal && form.has_property(&word.text);
    let words = directive.arguments.iter().skip(first);
    if let Some(word) = words.filter(|_| !OWN.contains(&name)).find(is_property) {
        let message = format!(
            "'{}' is a property of '{name}', but is used here as an argument: {INTO_BRACES}",
            word.text,
        );
        sink.warn(&word.position, message);
    }
}

/// Says that a yes or no is no zone.
fn warn_of_boolean(name: &Token, words: &[Token], kind: Kind, sink: &mut Sink) {
    let [word] = words else { return };
    if kind != Kind::AllOrZones {
        return;
    }
    let is_one_of = |list: &[&str]| list.iter().any(|one| word.text.eq_ignore_ascii_case(one));
    let name_text = &name.text;
    let remedy = if is_one_of(&["false", "no", "off", "none", "never"]) {
        format!("remove '{name_text}'")
    } else if !is_one_of(&["true", "yes", "on", "all", "any", "always", "*"]) {
        return;
    } else if name.literal {
        // In TOML it has a value.
        format!("for all names, write {name_text} = true")
    } else {
        format!("for all names, write '{name_text}' alone")
    };
    let message = format!("'{}' is read as a zone: {remedy}", word.text);
    sink.warn(&word.position, message);
}

/// Says that a wildcard is no zone.
fn warn_of_wildcard(word: &Token, sink: &mut Sink) {
    if let Some(zone) = word.text.strip_prefix("*.").filter(|zone| !zone.is_empty()) {
        let message = format!(
            "'{}' is not a wildcard in a zone name: write '{zone}', which includes all names \
             below it",
            word.text
        );
        sink.warn(&word.position, message);
    }
}

/// Says that a port behind an IPv6 address is a part of it.
fn warn_of_port(word: &Token, sink: &mut Sink) {
    let (scheme, address) = match word.text.split_once("://") {
        Some((scheme, rest)) => (format!("{scheme}://"), rest),
        None => (String::new(), word.text.as_str()),
    };
    let parts = address.rsplit_once(':');
    let Some((host, port)) = parts.filter(|(_, port)| PORTS.contains(port)) else {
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

/// Directives that CoreDNS does not have: commas are a part of their syntax.
const OWN: [&str; 2] = ["docker-cluster", "traefik-externals"];

/// Ports that DNS servers listen on.
const PORTS: [&str; 6] = ["53", "443", "853", "5053", "5335", "5353"];

/// The lists, by directive and property; without a property, the arguments.
const LISTS: &[(&str, &str, Kind)] = &[
    ("acl", "", Kind::Zones),
    ("acl", "allow", Kind::Words),
    ("acl", "block", Kind::Words),
    ("acl", "drop", Kind::Words),
    ("acl", "filter", Kind::Words),
    ("bind", "", Kind::Addresses),
    ("bind", "except", Kind::Addresses),
    ("cache", "", Kind::AllOrZones),
    ("cache", "disable", Kind::Zones),
    ("docker-cluster", "docker_socket", Kind::Words),
    ("docker-cluster", "fallthrough", Kind::AllOrZones),
    ("docker-cluster", "host_ip", Kind::Addresses),
    ("docker-cluster", "label", Kind::Words),
    ("docker-cluster", "localise_queries", Kind::Addresses),
    ("docker-cluster", "names", Kind::Words),
    ("docker-cluster", "names_of", Kind::Words),
    ("docker-cluster", "target", Kind::Words),
    ("forward", "", Kind::Upstreams),
    ("forward", "allow_from", Kind::Addresses),
    ("forward", "except", Kind::Zones),
    ("forward", "failover", Kind::Words),
    ("forward", "next", Kind::Words),
    ("forward", "resolver", Kind::Upstreams),
    ("hosts", "", Kind::Files),
    ("hosts", "fallthrough", Kind::AllOrZones),
    ("hosts", "localise_queries", Kind::Addresses),
    ("k8s_gateway", "", Kind::Zones),
    ("k8s_gateway", "annotation_prefix", Kind::Words),
    ("k8s_gateway", "fallthrough", Kind::AllOrZones),
    ("k8s_gateway", "gatewayClasses", Kind::Words),
    ("k8s_gateway", "gateway_namespaces", Kind::Words),
    ("k8s_gateway", "gateways", Kind::Words),
    ("k8s_gateway", "ingressClasses", Kind::Words),
    ("k8s_gateway", "namespaces", Kind::Words),
    ("k8s_gateway", "resources", Kind::Words),
    ("k8s_gateway", "service_types", Kind::Words),
    ("k8s_gateway", "target", Kind::Words),
    ("loadbalance", "prefer", Kind::Addresses),
    ("log", "", Kind::AllOrZones),
    ("log", "class", Kind::Words),
    ("pool", "", Kind::Addresses),
    ("pool", "all_down", Kind::Addresses),
    ("pool", "backup", Kind::Addresses),
    ("pool", "target", Kind::Addresses),
    ("template", "fallthrough", Kind::AllOrZones),
    ("traefik-externals", "env_file", Kind::Words),
    ("traefik-externals", "fallthrough", Kind::AllOrZones),
    ("traefik-externals", "host_ip", Kind::Addresses),
    ("wan-address", "http", Kind::Addresses),
    ("wan-address", "stun", Kind::Addresses),
    ("wan-address", "stun_tcp", Kind::Addresses),
];
