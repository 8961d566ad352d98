//! Parses the modifiers of a custom filtering rule, including those that lists cannot have.

use anyhow::{bail, ensure};
use portolan_filtering::lines::MAX_LINE_BYTES;

use crate::rules::SourceRank;

/// A rule of the form `[@@]PATTERN[$MODIFIERS]`.
pub(super) struct UserRule<'a> {
    pub(super) text: &'a str,
    pub(super) pattern: &'a str,
    pub(super) rank: SourceRank,
    pub(super) selector: ClientSelector,
    /// The address or the alias with which the rule answers.
    pub(super) answer: Option<&'a str>,
}

/// The modifiers `client` and `ctag`. A client has to satisfy both.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ClientSelector {
    pub(super) clients: ValueFilter,
    pub(super) tags: ValueFilter,
}

/// The values of a modifier such as `client=a|~b`.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ValueFilter {
    pub(super) included: Vec<String>,
    pub(super) excluded: Vec<String>,
}

pub(super) const USE_A_LIST: &str = "only a list can have this rule; put it into a file, and name that after 'blocklist' in the Corefile";

impl<'a> UserRule<'a> {
    pub(super) fn parse(text: &'a str) -> anyhow::Result<Self> {
        ensure!(
            text.len() <= MAX_LINE_BYTES,
            "a rule can have {MAX_LINE_BYTES} bytes; split it, and import again"
        );
        let exception = text.strip_prefix("@@");
        let rest = exception.unwrap_or(text);
        let is_regex = rest.starts_with('/') && rest.ends_with('/');
        let (pattern, modifiers) = match rest.rsplit_once('$') {
            Some(parts) if !is_regex => parts,
            _ => (rest, ""),
        };
        let (rank, important) = match exception {
            Some(_) => (SourceRank::Allow, SourceRank::ImportantAllow),
            None => (SourceRank::Deny, SourceRank::ImportantDeny),
        };
        let mut rule = Self {
            text,
            pattern,
            rank,
            selector: ClientSelector::default(),
            answer: None,
        };
        let mut has_condition = false;
        for modifier in split_unescaped(modifiers, ',') {
            match modifier.split_once('=').unwrap_or((modifier, "")) {
                ("important", "") => rule.rank = rule.rank.max(important),
                ("client", values) => rule.selector.clients = ValueFilter::parse(values)?,
                ("ctag", values) => rule.selector.tags = ValueFilter::parse(values)?,
                ("dnsrewrite", _) if exception.is_some() => bail!(
                    "a record has no exceptions; to take a domain out of a wildcard, add a forward line for it to the Corefile"
                ),
                ("dnsrewrite", value) => {
                    rule.answer = rewrite_answer(value)?;
                    rule.rank = SourceRank::Refuse;
                }
                ("dnstype" | "denyallow", _) => has_condition = true,
                ("badfilter", _) => bail!(USE_A_LIST),
                (name, _) => bail!(
                    "the modifier {name} is not for DNS; if you want the rule without it, add it with portolan block"
                ),
            }
        }
        ensure!(
            !has_condition || rule.answer.is_none(),
            "a record has no conditions; add it with portolan record set, and add a forward line to the Corefile for each domain that it must leave out"
        );
        ensure!(!has_condition, USE_A_LIST);
        Ok(rule)
    }
}

impl ClientSelector {
    /// Returns whether only groups can express the selection.
    pub(super) fn needs_groups(&self) -> bool {
        !self.clients.excluded.is_empty() || self.tags != ValueFilter::default()
    }
}

impl ValueFilter {
    fn parse(text: &str) -> anyhow::Result<Self> {
        let mut filter = Self::default();
        for value in split_unescaped(text, '|') {
            let (list, value) = match value.strip_prefix('~') {
                Some(value) => (&mut filter.excluded, value),
                None => (&mut filter.included, value),
            };
            let unquoted = ['\'', '"']
                .into_iter()
                .find_map(|quote| value.strip_circumfix(quote, quote));
            list.push(unquoted.unwrap_or(value).replace('\\', ""));
        }
        ensure!(
            filter != Self::default(),
            "a modifier has no value; correct it, and import again"
        );
        Ok(filter)
    }

    /// Returns whether the filter accepts a client. `has` tells whether a value stands for it.
    pub(super) fn accepts(&self, has: impl Fn(&String) -> bool) -> bool {
        (self.included.is_empty() || self.included.iter().any(&has))
            && !self.excluded.iter().any(&has)
    }
}

/// Returns the answer in `VALUE` or `RCODE;TYPE;VALUE`, or `None` if the rewrite blocks.
fn rewrite_answer(value: &str) -> anyhow::Result<Option<&str>> {
    let parts: Vec<_> = value.split(';').collect();
    match *parts {
        ["" | "NOERROR" | "NXDOMAIN" | "REFUSED" | "SERVFAIL"]
        | [_, "", ""]
        | [.., "0.0.0.0" | "::"] => Ok(None),
        [answer] | ["NOERROR", "A" | "AAAA" | "CNAME", answer] => Ok(Some(answer)),
        _ => bail!(
            "custom records have the types A, AAAA and CNAME; use template or dynupdate in the Corefile"
        ),
    }
}

/// Splits a text at each `separator` that does not follow a backslash, and skips empty parts.
fn split_unescaped(text: &str, separator: char) -> impl Iterator<Item = &str> {
    let mut previous = separator;
    text.split(move |next| std::mem::replace(&mut previous, next) != '\\' && next == separator)
        .map(str::trim)
        .filter(|part| !part.is_empty())
}
