//! The `rewrite` directive: changes the question of a query and the records of its response.

mod index;
mod names;
mod options;
mod setup;
mod soa;

use std::str::FromStr as _;
use std::sync::Arc;

use portolan_corefile::position::Located;
use portolan_proto::{Class, DecodedReply, Name, Rcode, Rtype};
use portolan_server::{
    DnsRequest, QueryFilter, QueryFilterVerdict, ResponseRewriter, RewrittenQuery,
};
use regex::Regex;

use self::index::RewriteIndex;
use self::options::EdnsOptionList;
pub use self::options::{EdnsOptionAction, EdnsOptionRewrite, EdnsOptionValue};
pub(crate) use self::setup::{FORM, setup};
use crate::install::{DirectiveInstallContext, ServerBlockHandlers};
use crate::pattern::ComparableRegex;

/// One rule of the `rewrite` directive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RewriteRule {
    /// Whether later rules are still applied after this one matches.
    pub continues: bool,
    /// The change that the rule makes.
    pub action: RewriteAction,
}

/// The change that a `rewrite` rule makes to a query or its response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RewriteAction {
    /// Replaces the queried name.
    Name(NameRewrite),
    /// Replaces the first query type with the second.
    Type(Rtype, Rtype),
    /// Replaces the first query class with the second.
    Class(Class, Class),
    /// Clamps the TTLs of the response to a range.
    Ttl(NameMatch, TtlRange),
    /// Changes the targets of CNAME records in the response.
    Alias(CnameTargetRewrite),
    /// Adds, changes or removes an EDNS option in the query sent to upstream servers.
    Option(EdnsOptionRewrite),
    /// Replaces the first response code with the second.
    Rcode(NameMatch, Rcode, Rcode),
}

/// A rule that replaces the queried name, and optionally changes names in the response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NameRewrite {
    /// The names that the rule matches.
    pub from: NameMatch,
    /// The replacement for the matched part. For a pattern it is the whole name, with `{N}` for
    /// capture group N.
    pub to: String,
    /// Whether the original name is restored in the response.
    pub reverts: bool,
    /// Substitutions for the owner names of the response's records.
    pub owners: Vec<NameSubstitution>,
    /// Substitutions for the names in the RDATA of the response's records.
    pub targets: Vec<NameSubstitution>,
}

/// A rule that changes the targets of CNAME records in a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CnameTargetRewrite {
    /// The CNAME targets that the rule matches.
    pub from: NameMatch,
    /// The replacement for the matched part of the CNAME target.
    pub to: String,
}

/// A condition on a name in text form, in lower case and with a trailing dot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NameMatch {
    /// Exactly this name.
    Exact(String),
    /// Names that start with this text.
    Prefix(String),
    /// Names that end with this text.
    Suffix(String),
    /// Names that contain this text.
    Substring(String),
    /// Names that match this regular expression.
    Pattern(ComparableRegex),
}

/// A replacement for the names that match a regular expression.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NameSubstitution {
    /// The regular expression that selects the names.
    pub pattern: ComparableRegex,
    /// The new name, with `{N}` for capture group N.
    pub to: String,
}

/// The range to which TTLs are clamped, in seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TtlRange {
    /// The lowest TTL.
    pub min: u32,
    /// The highest TTL.
    pub max: u32,
}

pub(crate) fn note(_: &RewriteRule) -> String {
    "rewrites queries and responses".to_owned()
}

pub(crate) fn install(
    rules: &[Located<RewriteRule>],
    _: &DirectiveInstallContext<'_>,
    handlers: &mut ServerBlockHandlers,
) -> anyhow::Result<()> {
    let rules = rules.iter().map(|rule| rule.value.clone()).collect();
    handlers.add_query_filter(RewriteFilter::new(rules));
    Ok(())
}

/// A query filter that applies the `rewrite` rules of a server block.
#[derive(Debug)]
struct RewriteFilter {
    /// The rules, in configuration order.
    rules: Vec<RewriteRule>,
    index: RewriteIndex,
}

/// The changes that turn the response to a rewritten query into the response for the client.
#[derive(Debug, Default)]
struct ResponseRewrites {
    /// The changes to the response, applied from last to first.
    changes: Vec<ResponseRewrite>,
    /// The rules for CNAME targets, in configuration order.
    aliases: Vec<CnameTargetRewrite>,
    /// The name that the client asked for, if a rule has replaced it.
    original_name: Option<Name>,
}

/// One change that a `rewrite` rule makes to a response.
#[derive(Debug)]
enum ResponseRewrite {
    /// Replaces the first name with the second, in owners and in RDATA.
    Name(String, String),
    /// Replaces the first suffix with the second, in owners and in RDATA.
    Suffix(String, String),
    /// Applies a substitution to owner names.
    Owners(NameSubstitution),
    /// Applies a substitution to the names in RDATA.
    Targets(NameSubstitution),
    /// Clamps TTLs to a range.
    Ttl(TtlRange),
    /// Replaces the first response code with the second.
    Rcode(Rcode, Rcode),
}

impl RewriteFilter {
    fn new(rules: Vec<RewriteRule>) -> Self {
        let index = RewriteIndex::new(&rules);
        Self { rules, index }
    }
}

impl QueryFilter for RewriteFilter {
    fn plugin(&self) -> &'static str {
        "rewrite"
    }

    fn may_apply(&self, request: &DnsRequest<'_>) -> bool {
        let query = request.query;
        let name = query.qname.to_text();
        self.index
            .next_rule(0, &name, query.qtype, query.qclass)
            .is_some()
    }

    fn check(&self, request: &DnsRequest<'_>) -> QueryFilterVerdict {
        let query = request.query;
        let mut name = (*query.qname.to_text()).to_owned();
        let mut qtype = query.qtype;
        let mut qclass = query.qclass;
        let mut undo = ResponseRewrites::default();
        let mut options: Option<EdnsOptionList> = None;
        let mut any_applied = false;
        let mut from = 0;
        while let Some(position) = self.index.next_rule(from, &name, qtype, qclass) {
            let rule = &self.rules[position];
            from = position + 1;
            let applies = match &rule.action {
                RewriteAction::Name(rewrite) => match rewrite.from.replace(&name, &rewrite.to) {
                    Some(other) => {
                        undo.push_name_changes(rewrite, &name, &other);
                        name = other;
                        true
                    }
                    None => false,
                },
                RewriteAction::Type(from, to) => replace(&mut qtype, *from, *to),
                RewriteAction::Class(from, to) => replace(&mut qclass, *from, *to),
                RewriteAction::Ttl(names, range) => {
                    names.matches(&name) && undo.push(ResponseRewrite::Ttl(*range))
                }
                RewriteAction::Alias(rule) => {
                    undo.aliases.push(rule.clone());
                    true
                }
                RewriteAction::Option(rule) => {
                    let options =
                        options.get_or_insert_with(|| EdnsOptionList::from_request(request));
                    options.apply(rule, &name, request)
                }
                RewriteAction::Rcode(names, from, to) => {
                    names.matches(&name) && undo.push(ResponseRewrite::Rcode(*from, *to))
                }
            };
            any_applied |= applies;
            if applies && !rule.continues {
                break;
            }
        }

        if !any_applied {
            return QueryFilterVerdict::Pass;
        }
        let Ok(qname) = Name::from_str(&name) else {
            return QueryFilterVerdict::Fail(format!(
                "a rewrite rule produced the invalid name {name:?}"
            ));
        };
        if qname.as_wire() != query.qname.as_wire() {
            undo.original_name = Some(query.qname.to_name());
        }

        QueryFilterVerdict::Rewrite(RewrittenQuery {
            flags: request.query.flags,
            question: [
                qname.as_wire(),
                &qtype.0.to_be_bytes(),
                &qclass.0.to_be_bytes(),
            ]
            .concat(),
            options: options.map(|options| options.to_wire()),
            revert: Arc::new(undo),
        })
    }

    fn passed_options(&self) -> Vec<u16> {
        let codes = self.rules.iter().filter_map(|rule| match &rule.action {
            RewriteAction::Option(rule) => Some(rule.code),
            _ => None,
        });
        codes.collect()
    }
}

/// Sets `value` to `to` if it equals `from`, and returns whether it did.
fn replace<T: PartialEq>(value: &mut T, from: T, to: T) -> bool {
    let is_match = *value == from;
    if is_match {
        *value = to;
    }
    is_match
}

impl NameMatch {
    fn matches(&self, name: &str) -> bool {
        match self {
            Self::Exact(text) => name == text,
            Self::Prefix(text) => name.starts_with(text),
            Self::Suffix(text) => name.ends_with(text),
            Self::Substring(text) => name.contains(text),
            Self::Pattern(pattern) => pattern.is_match(name),
        }
    }

    /// Returns `name` with the matched part replaced by `to`, or `None` if it does not match.
    fn replace(&self, name: &str, to: &str) -> Option<String> {
        match self {
            Self::Exact(text) => (name == text).then(|| to.to_owned()),
            Self::Prefix(text) => Some([to, name.strip_prefix(text)?].concat()),
            Self::Suffix(text) => Some([name.strip_suffix(text)?, to].concat()),
            Self::Substring(text) => name.contains(text).then(|| name.replace(text, to)),
            Self::Pattern(pattern) => expand_template(pattern, to, name),
        }
    }
}

/// Returns the template `to` with each `{N}` replaced by capture group N of `pattern` in `name`, or
/// `None` if the pattern does not match.
fn expand_template(pattern: &Regex, to: &str, name: &str) -> Option<String> {
    let captures = pattern.captures(name)?;
    let mut filled = to.to_owned();
    for (number, group) in captures.iter().enumerate() {
        let text = group.map_or("", |group| group.as_str());
        filled = filled.replace(&format!("{{{number}}}"), text);
    }
    if !filled.ends_with('.') {
        filled.push('.');
    }
    Some(filled)
}

impl ResponseRewrites {
    /// Records a change to make to the response. Always returns `true`, so that it can be chained
    /// after a rule's condition.
    fn push(&mut self, change: ResponseRewrite) -> bool {
        self.changes.push(change);
        true
    }

    /// Records the response changes for a rule that rewrote the name `before` to `after`.
    fn push_name_changes(&mut self, rewrite: &NameRewrite, before: &str, after: &str) {
        // Changes are applied from last to first, so push them in reverse.
        let targets = rewrite.targets.iter().rev().cloned();
        self.changes.extend(targets.map(ResponseRewrite::Targets));
        let owners = rewrite.owners.iter().rev().cloned();
        self.changes.extend(owners.map(ResponseRewrite::Owners));
        if rewrite.reverts {
            self.changes.push(match &rewrite.from {
                NameMatch::Suffix(text) => {
                    ResponseRewrite::Suffix(rewrite.to.clone(), text.clone())
                }
                _ => ResponseRewrite::Name(after.to_owned(), before.to_owned()),
            });
        }
    }
}

impl ResponseRewriter for ResponseRewrites {
    fn revert(&self, reply: &mut DecodedReply) {
        for change in self.changes.iter().rev() {
            match change {
                ResponseRewrite::Name(from, to) => {
                    names::change_all(reply, |name| (name == from).then(|| to.clone()));
                }
                ResponseRewrite::Suffix(from, to) => {
                    names::change_all(reply, |name| {
                        Some([name.strip_suffix(&**from)?, &**to].concat())
                    });
                    soa::change_apex(reply, from, to);
                }
                ResponseRewrite::Owners(NameSubstitution { pattern, to }) => {
                    names::change_owners(reply, |name| expand_template(pattern, to, name));
                }
                ResponseRewrite::Targets(NameSubstitution { pattern, to }) => {
                    names::change_targets(reply, |name| expand_template(pattern, to, name));
                }
                ResponseRewrite::Ttl(range) => {
                    for record in &mut reply.records {
                        record.ttl = record.ttl.min(range.max).max(range.min);
                    }
                }
                ResponseRewrite::Rcode(from, to) => {
                    replace(&mut reply.rcode, *from, *to);
                }
            }
        }
        if let Some(qname) = &self.original_name {
            soa::remove_unrelated(reply, qname);
        }
    }

    fn redirects(&self) -> bool {
        !self.aliases.is_empty()
    }

    fn redirect(&self, target: &Name) -> Option<Name> {
        let target = target.to_string().to_lowercase();
        let other = self
            .aliases
            .iter()
            .find_map(|rule| rule.from.replace(&target, &rule.to))?;
        Name::from_str(&other).ok()
    }
}

#[cfg(test)]
mod tests;
