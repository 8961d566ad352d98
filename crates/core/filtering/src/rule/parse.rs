//! Parses one line of a list: a name, a hosts line, or a rule in AdGuard's DNS filtering syntax.

use std::net::{IpAddr, Ipv4Addr};

use ipnet::IpNet;
use portolan_household::expression::Expression;
use portolan_household::rule::NamePattern;
use portolan_proto::{Name, is_private};

use super::{GlobPattern, GlobStart, ListRule, NameScope, RuleConditions, RuleRank, RuleTarget};

/// The reason why a line, or a name on it, is not used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum SkipReason {
    #[error("the line is longer than 4 KiB")]
    TooLong,
    #[error("the line contains a control character or is not UTF-8")]
    NotText,
    #[error("this is not a domain name, an address or a pattern")]
    Invalid,
    #[error("the rule is for web browsers")]
    ForBrowsers,
    #[error("the rule has a modifier that is invalid or not supported")]
    Modifier,
    #[error("the rule would match almost everything, which only a pattern in a local file may")]
    TooBroad,
    #[error("the line gives a name an address; use the hosts directive for that")]
    RealAddress,
    #[error("the regular expression is invalid or too complex")]
    Regex,
    #[error(
        "the regular expression matches only addresses; write a range, or use rebind_protection"
    )]
    AddressRegex,
    #[error(
        "Pi-hole's options after ';' are not supported; for querytype, write /REGEX/$dnstype=TYPE"
    )]
    PiHoleOption,
    #[error("the line is in {0} format")]
    OtherFormat(&'static str),
}

/// The author of a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListAuthor {
    /// The list is downloaded.
    Publisher,
    /// The list is a local file, which may block everything, and may be the hosts file of a machine.
    User,
}

/// The hosts of AdGuard's block pages.
const BLOCK_PAGES: [&str; 3] = [
    "ad-block.dns.adguard.com",
    "family-block.dns.adguard.com",
    "standard-block.dns.adguard.com",
];

/// The loopback address that Debian gives to the name of the host itself.
const DEBIAN_HOST_ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 0, 1, 1);

/// Passes each rule of a line to `emit`. After an error, the valid names of a hosts line have still
/// been passed.
pub(crate) fn parse_line(
    line: &[u8],
    author: ListAuthor,
    emit: &mut impl FnMut(ListRule),
) -> Result<(), SkipReason> {
    // A list that was joined from several files has byte order marks in the middle.
    let line = line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(line);
    let line = line.trim_ascii();
    // `[` starts a header such as `[Adblock Plus 2.0]`.
    if let [] | [b'#' | b'!' | b';', ..] | [b'[', .., b']'] = line {
        return Ok(());
    }
    let line = without_comment(line);
    if line.iter().any(|&it| it.is_ascii_control() && it != b'\t') {
        return Err(SkipReason::NotText);
    }
    let line = str::from_utf8(line).map_err(|_| SkipReason::NotText)?;
    if let Some(format) = other_format(line) {
        return Err(SkipReason::OtherFormat(format));
    }
    if let Some((first, names)) = line.split_once([' ', '\t'])
        && let Some(Ok(address)) = first.split('%').next().map(str::parse)
    {
        return parse_hosts_line(is_sink(address, author), names, emit);
    }
    if !is_host_alias(line) {
        emit(parse_rule(line, author)?);
    }
    Ok(())
}

/// Removes a comment that follows white space. Any other `#` marks a cosmetic rule.
fn without_comment(line: &[u8]) -> &[u8] {
    memchr::memchr_iter(b'#', line)
        .filter_map(|at| line.get(..at))
        .find(|before| before.last().is_some_and(u8::is_ascii_whitespace))
        .map_or(line, <[u8]>::trim_ascii_end)
}

/// Recognizes the formats of other DNS servers.
fn other_format(line: &str) -> Option<&'static str> {
    let starts_with = |starts: &[&str]| starts.iter().any(|start| line.starts_with(start));
    let mut later_words = line.split_ascii_whitespace().skip(1);
    if starts_with(&["address=/", "local=/", "server=/"]) {
        Some("dnsmasq")
    } else if starts_with(&["local-zone:", "local-data:", "server:"]) {
        Some("unbound")
    } else if starts_with(&["$TTL", "$ORIGIN"])
        || later_words.any(|it| matches!(it, "CNAME" | "SOA"))
    {
        Some("RPZ")
    } else {
        None
    }
}

/// Returns whether a list gives a name this address to block it. A publisher cannot know a host of the
/// user's network, so its private addresses stand for a block page there.
fn is_sink(address: IpAddr, author: ListAuthor) -> bool {
    // RFC 1122 §3.2.1.3: no packet goes to an address in 0/8.
    let is_unreachable =
        address.is_unspecified() || matches!(address, IpAddr::V4(v4) if v4.octets()[0] == 0);
    let is_local = address.is_loopback() || author == ListAuthor::Publisher && is_private(address);
    is_unreachable || is_local && address != DEBIAN_HOST_ADDRESS
}

/// Returns whether the value of `dnsrewrite` is an error, a sink address or a block page.
fn is_blocking_rewrite(value: &str, author: ListAuthor) -> bool {
    let fields: Vec<_> = value.split(';').collect();
    match *fields {
        ["NOERROR" | "NXDOMAIN" | "REFUSED" | "SERVFAIL"]
        | ["NOERROR" | "NXDOMAIN" | "REFUSED" | "SERVFAIL", "", ""] => true,
        [answer] | ["NOERROR", "A" | "AAAA" | "CNAME", answer] => {
            BLOCK_PAGES.contains(&answer.trim_suffix('.'))
                || answer.parse().is_ok_and(|address| is_sink(address, author))
        }
        _ => false,
    }
}

fn parse_hosts_line(
    is_blocking: bool,
    names: &str,
    emit: &mut impl FnMut(ListRule),
) -> Result<(), SkipReason> {
    let names = names.split('#').next().unwrap_or_default();
    let mut result = Ok(());
    for word in names.split_ascii_whitespace() {
        match plain_name(word) {
            _ if is_host_alias(word) => {}
            _ if !is_blocking => return Err(SkipReason::RealAddress),
            Some(target) => emit(ListRule {
                target,
                rank: RuleRank::Block,
                conditions: RuleConditions::default(),
                is_badfilter: false,
            }),
            None => result = Err(SkipReason::Invalid),
        }
    }
    result
}

/// Returns whether a word is one of the names that every hosts file starts with.
fn is_host_alias(word: &str) -> bool {
    const ALIASES: [&str; 5] = [
        "localhost",
        "localhost.localdomain",
        "local",
        "broadcasthost",
        "0.0.0.0",
    ];
    ALIASES.iter().any(|alias| word.eq_ignore_ascii_case(alias))
        || word.starts_with("ip6-") && !word.contains('.')
}

/// Parses `name` or `*.name`. A single word is no name: it may be the text of an error page.
fn plain_name(text: &str) -> Option<RuleTarget> {
    match text.strip_prefix("*.") {
        Some(parent) => Some(RuleTarget::Name(host_name(parent)?, NameScope::Subdomains)),
        None => host_name(text)
            .filter(|name| name.label_count() > 1)
            .map(|name| RuleTarget::Name(name, NameScope::Bare)),
    }
}

fn host_name(text: &str) -> Option<Name> {
    Name::from_host(text).ok().filter(|it| !it.is_wildcard())
}

/// Parses `[@@]PATTERN[$MODIFIERS]`.
fn parse_rule(line: &str, author: ListAuthor) -> Result<ListRule, SkipReason> {
    let exception = line.strip_prefix("@@");
    let text = exception.unwrap_or(line);
    let modifiers_at = match text.starts_with('/') {
        true if text.ends_with('/') => None,
        true => text.rfind("/$").map(|slash| slash + 1),
        false if text.contains('#') => return Err(SkipReason::ForBrowsers),
        false => text.find('$'),
    };
    let (pattern, modifiers) = text.split_at(modifiers_at.unwrap_or(text.len()));
    let mut is_important = false;
    let mut is_badfilter = false;
    let mut conditions = RuleConditions::default();
    for modifier in modifiers.get(1..).into_iter().flat_map(|it| it.split(',')) {
        match modifier {
            "important" => is_important = true,
            "badfilter" => is_badfilter = true,
            "all" | "doc" => {}
            _ if exception.is_none()
                && modifier
                    .strip_prefix("dnsrewrite=")
                    .is_some_and(|value| is_blocking_rewrite(value, author)) => {}
            _ => add_condition(modifier, &mut conditions).ok_or(SkipReason::Modifier)?,
        }
    }
    let rank = match (exception.is_some(), is_important) {
        (false, false) => RuleRank::Block,
        (true, false) => RuleRank::Exception,
        (false, true) => RuleRank::ImportantBlock,
        (true, true) => RuleRank::ImportantException,
    };
    Ok(ListRule {
        target: parse_target(pattern, rank, &conditions)?,
        rank,
        conditions,
        is_badfilter,
    })
}

fn add_condition(modifier: &str, conditions: &mut RuleConditions) -> Option<()> {
    let (key, values) = modifier.split_once('=')?;
    for value in values.split('|') {
        match (key, value.strip_prefix('~')) {
            ("dnstype", None) => conditions.types.push(value.parse().ok()?),
            ("dnstype", Some(except)) => conditions.except_types.push(except.parse().ok()?),
            ("denyallow", None) => conditions.except_domains.push(host_name(value)?),
            _ => return None,
        }
    }
    Some(())
}

fn parse_target(
    pattern: &str,
    rank: RuleRank,
    conditions: &RuleConditions,
) -> Result<RuleTarget, SkipReason> {
    if let Some(regex) = pattern
        .strip_prefix('/')
        .and_then(|it| it.strip_suffix('/'))
    {
        return parse_regex(regex, conditions);
    }
    let (start, rest) = split_start(pattern);
    let text = rest.trim_suffix('|');
    // In a URL, each of these ends the host name.
    let text = ["^", "^*", "/*"]
        .into_iter()
        .filter(|end| start != GlobStart::Anywhere || *end == "^")
        .find_map(|end| text.strip_suffix(end))
        .unwrap_or(text);
    let is_anchored_at_end = text.len() < rest.len();
    if let Some(network) = parse_network(text) {
        return match network.prefix_len() {
            0 => Err(SkipReason::TooBroad),
            _ if !conditions.is_empty() => Err(SkipReason::Modifier),
            _ => Ok(RuleTarget::Network(network)),
        };
    }
    if conditions.is_empty() {
        if let Some(network) = wildcard_network(text, is_anchored_at_end) {
            return Ok(RuleTarget::Network(network));
        }
        let anchored = |scope| Some(RuleTarget::Name(host_name(text)?, scope));
        let name = match (start, is_anchored_at_end) {
            (GlobStart::Label, true) => anchored(NameScope::Subdomains),
            (GlobStart::Name, true) => anchored(NameScope::Exact),
            (GlobStart::Anywhere, false) if rank == RuleRank::Block => {
                let name = plain_name(text);
                if name.is_none() && !text.contains(['*', '.', '/', '-', '_']) {
                    return Err(SkipReason::Invalid);
                }
                name
            }
            _ => None,
        };
        if let Some(name) = name {
            return Ok(name);
        }
    }
    if text.contains('/') {
        return Err(SkipReason::ForBrowsers);
    }
    if text.contains("..") {
        return Err(SkipReason::Invalid);
    }
    let glob = GlobPattern::new(start, text, is_anchored_at_end).ok_or(SkipReason::Invalid)?;
    Ok(RuleTarget::Glob(glob))
}

fn parse_regex(text: &str, conditions: &RuleConditions) -> Result<RuleTarget, SkipReason> {
    let expression = Expression::unchecked(text);
    let syntax = expression.syntax().map_err(|_| SkipReason::Regex)?;
    match syntax.simplified() {
        _ if syntax.has_pi_hole_option() => Err(SkipReason::PiHoleOption),
        _ if syntax.matches_only_addresses() => Err(SkipReason::AddressRegex),
        Some(NamePattern::Subdomains(name)) if conditions.is_empty() => {
            Ok(RuleTarget::Name(name, NameScope::Subdomains))
        }
        _ => Ok(RuleTarget::Regex(expression.pattern().to_owned())),
    }
}

fn split_start(pattern: &str) -> (GlobStart, &str) {
    let anchors = [
        ("||", GlobStart::Label),
        ("|http://", GlobStart::Name),
        ("|https://", GlobStart::Name),
        ("http://", GlobStart::Name),
        ("https://", GlobStart::Name),
        ("|", GlobStart::Name),
        ("://", GlobStart::Name),
    ];
    anchors
        .into_iter()
        .find_map(|(anchor, start)| Some((start, pattern.strip_prefix(anchor)?)))
        .unwrap_or((GlobStart::Anywhere, pattern))
}

fn parse_network(text: &str) -> Option<IpNet> {
    if text.contains('/') {
        return text.parse().ok().map(|network: IpNet| network.trunc());
    }
    let address: IpAddr = text.trim_matches(['[', ']']).parse().ok()?;
    Some(address.to_canonical().into())
}

/// Parses the start of an IPv4 address, such as `192.0.2.*`, `10.*.*.*` or `192.0.2.`. A pattern of
/// only two parts, such as `10.*`, is more likely meant for names.
fn wildcard_network(text: &str, is_anchored_at_end: bool) -> Option<IpNet> {
    let start = match text.strip_suffix(".*") {
        Some(start) => start,
        None if is_anchored_at_end => return None,
        None => text.strip_suffix('.')?,
    };
    let prefix = start.trim_end_matches(".*");
    let rest = match (prefix.split('.').count(), text.split('.').count()) {
        (1, 3 | 4) => "0.0.0/8",
        (2, 3 | 4) => "0.0/16",
        (3, 4) => "0/24",
        _ => return None,
    };
    format!("{prefix}.{rest}").parse().ok()
}
