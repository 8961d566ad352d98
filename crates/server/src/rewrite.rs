//! The `rewrite` directive: another question is asked than the client's, and other
//! records are answered than were found.

mod names;
mod options;

use std::str::FromStr as _;
use std::sync::Arc;

use portolan_proto::Class;
use portolan_proto::DecodedReply;
use portolan_proto::Name;
use portolan_proto::Rcode;
use portolan_proto::Rtype;
use regex::Regex;

use crate::DnsRequest;
use crate::FilterVerdict;
use crate::QueryFilter;
use crate::ResponseRewriter;
use crate::RewrittenQuery;

use options::EdnsOptionList;
pub use options::{OptionAction, OptionData, OptionRewrite};

/// The rules of a server block.
#[derive(Debug)]
pub struct RewriteFilter {
    /// The rules, in the order of the text.
    pub rules: Vec<RewriteRule>,
}

/// One rule.
#[derive(Debug)]
pub struct RewriteRule {
    /// Whether later rules count as well once this one was followed.
    pub continues: bool,
    /// What is done.
    pub step: RewriteStep,
}

/// What a rule does.
#[derive(Debug)]
pub enum RewriteStep {
    /// Asks for another name.
    Name(NameRewrite),
    /// Asks for the second type where the first is asked for.
    Type(Rtype, Rtype),
    /// Asks in the second class where the first is asked in.
    Class(Class, Class),
    /// Puts the TTLs of the answer into a range.
    Ttl(NameMatch, TtlRange),
    /// Has aliases in the answer point to another name.
    Alias(AliasRewrite),
    /// Puts an EDNS option into the query, for the upstreams, or takes it out.
    Option(OptionRewrite),
    /// Answers the second code in place of the first.
    Rcode(NameMatch, Rcode, Rcode),
}

/// Asks for another name.
#[derive(Debug)]
pub struct NameRewrite {
    /// Which names.
    pub from: NameMatch,
    /// What is put in place of what was found. For a pattern it is the whole name,
    /// with `{N}` for what its groups have found.
    pub to: String,
    /// Whether names in the answer are put back as they were.
    pub reverts: bool,
    /// What is done to the owners of the answer.
    pub owners: Vec<NameSubstitution>,
    /// What is done to the names that the records of the answer point to.
    pub targets: Vec<NameSubstitution>,
}

/// Has aliases point to another name than the answer says.
#[derive(Clone, Debug)]
pub struct AliasRewrite {
    /// Which names.
    pub from: NameMatch,
    /// What is put in place of what was found.
    pub to: String,
}

/// Names in their text form: lower case, with a final dot.
#[derive(Clone, Debug)]
pub enum NameMatch {
    /// This name.
    Exact(String),
    /// Those that begin so.
    Prefix(String),
    /// Those that end so.
    Suffix(String),
    /// Those in which this is.
    Substring(String),
    /// Those that a pattern finds something in.
    Pattern(Regex),
}

/// A name in place of those that a pattern finds something in.
#[derive(Clone, Debug)]
pub struct NameSubstitution {
    /// The pattern.
    pub pattern: Regex,
    /// The name, with `{N}` for what its groups have found.
    pub to: String,
}

/// The range that a TTL is put into, in seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TtlRange {
    /// The shortest.
    pub min: u32,
    /// The longest.
    pub max: u32,
}

/// What makes the response one to the question before.
#[derive(Debug, Default)]
struct ResponseChanges {
    /// What is done to the response, from the last one on.
    changes: Vec<ResponseChange>,
    /// Which aliases point to other names, the first rule first.
    aliases: Vec<AliasRewrite>,
}

/// One thing that is done to a response.
#[derive(Debug)]
enum ResponseChange {
    /// A name is put in place of another, as owner and as target.
    Name(String, String),
    /// An end of names is put in place of another.
    Suffix(String, String),
    /// Owners are changed.
    Owners(NameSubstitution),
    /// Targets are changed.
    Targets(NameSubstitution),
    /// TTLs are put into a range.
    Ttl(TtlRange),
    /// A code is put in place of another.
    Rcode(Rcode, Rcode),
}

// === impl Rewrite ===

impl QueryFilter for RewriteFilter {
    fn plugin(&self) -> &'static str {
        "rewrite"
    }

    fn check(&self, request: &DnsRequest<'_>) -> FilterVerdict {
        let query = request.query;
        let mut name = query.qname.to_string();
        let (mut qtype, mut qclass) = (query.qtype, query.qclass);
        let mut undo = ResponseChanges::default();
        let mut options: Option<EdnsOptionList> = None;
        let mut any_applied = false;
        for rule in &self.rules {
            let applies = match &rule.step {
                RewriteStep::Name(rewrite) => match rewrite.from.replace(&name, &rewrite.to) {
                    Some(other) => {
                        undo.push_name_changes(rewrite, &name, &other);
                        name = other;
                        true
                    }
                    None => false,
                },
                RewriteStep::Type(from, to) => replace(&mut qtype, *from, *to),
                RewriteStep::Class(from, to) => replace(&mut qclass, *from, *to),
                RewriteStep::Ttl(names, range) => {
                    names.matches(&name) && undo.push(ResponseChange::Ttl(*range))
                }
                RewriteStep::Alias(rule) => {
                    undo.aliases.push(rule.clone());
                    true
                }
                RewriteStep::Option(rule) => {
                    let options =
                        options.get_or_insert_with(|| EdnsOptionList::from_request(request));
                    options.apply(rule, &name, request)
                }
                RewriteStep::Rcode(names, from, to) => {
                    names.matches(&name) && undo.push(ResponseChange::Rcode(*from, *to))
                }
            };
            any_applied |= applies;
            if applies && !rule.continues {
                break;
            }
        }
        if !any_applied {
            return FilterVerdict::Pass;
        }
        let Ok(qname) = Name::from_str(&name) else {
            return FilterVerdict::Fail(format!(
                "a rewrite rule produced the invalid name {name:?}"
            ));
        };
        let (t, c) = (qtype.0.to_be_bytes(), qclass.0.to_be_bytes());
        FilterVerdict::Rewrite(RewrittenQuery {
            flags: request.query.flags,
            question: [qname.as_wire(), &t, &c].concat(),
            options: options.map(|options| options.to_wire()),
            revert: Arc::new(undo),
        })
    }

    fn passed_options(&self) -> Vec<u16> {
        let codes = self.rules.iter().filter_map(|rule| match &rule.step {
            RewriteStep::Option(rule) => Some(rule.code),
            _ => None,
        });
        codes.collect()
    }
}

/// Puts a value in place of another; whether it was that.
fn replace<T: PartialEq>(value: &mut T, from: T, to: T) -> bool {
    let is_match = *value == from;
    if is_match {
        *value = to;
    }
    is_match
}

// === impl NameMatch ===

impl NameMatch {
    /// Whether a name is one of these.
    fn matches(&self, name: &str) -> bool {
        match self {
            Self::Exact(text) => name == text,
            Self::Prefix(text) => name.starts_with(text),
            Self::Suffix(text) => name.ends_with(text),
            Self::Substring(text) => name.contains(text),
            Self::Pattern(pattern) => pattern.is_match(name),
        }
    }

    /// The name with `to` in place of what was found.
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

/// The text `to`, with what the groups of a pattern find in a name in place of
/// `{N}`; `None` if the pattern finds nothing.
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

// === impl Undo ===

impl ResponseChanges {
    /// Notes a change.
    fn push(&mut self, change: ResponseChange) -> bool {
        self.changes.push(change);
        true
    }

    /// Notes what a rewritten name has to become again.
    fn push_name_changes(&mut self, rewrite: &NameRewrite, before: &str, after: &str) {
        // They are undone from the last one on.
        let targets = rewrite.targets.iter().rev().cloned();
        self.changes.extend(targets.map(ResponseChange::Targets));
        let owners = rewrite.owners.iter().rev().cloned();
        self.changes.extend(owners.map(ResponseChange::Owners));
        if rewrite.reverts {
            self.changes.push(match &rewrite.from {
                NameMatch::Suffix(text) => ResponseChange::Suffix(rewrite.to.clone(), text.clone()),
                _ => ResponseChange::Name(after.to_owned(), before.to_owned()),
            });
        }
    }
}

impl ResponseRewriter for ResponseChanges {
    fn revert(&self, reply: &mut DecodedReply) {
        for change in self.changes.iter().rev() {
            match change {
                ResponseChange::Name(from, to) => {
                    names::change_all(reply, |name| (name == from).then(|| to.clone()));
                }
                ResponseChange::Suffix(from, to) => names::change_all(reply, |name| {
                    Some([name.strip_suffix(&**from)?, &**to].concat())
                }),
                ResponseChange::Owners(NameSubstitution { pattern, to }) => {
                    names::change_owners(reply, |name| expand_template(pattern, to, name));
                }
                ResponseChange::Targets(NameSubstitution { pattern, to }) => {
                    names::change_targets(reply, |name| expand_template(pattern, to, name));
                }
                ResponseChange::Ttl(range) => {
                    for record in &mut reply.records {
                        record.ttl = record.ttl.min(range.max).max(range.min);
                    }
                }
                ResponseChange::Rcode(from, to) => {
                    replace(&mut reply.rcode, *from, *to);
                }
            }
        }
    }

    fn redirects(&self) -> bool {
        !self.aliases.is_empty()
    }

    fn redirect(&self, target: &Name) -> Option<Name> {
        let target = target.to_string().to_lowercase();
        let mut rules = self.aliases.iter();
        let other = rules.find_map(|rule| rule.from.replace(&target, &rule.to))?;
        Name::from_str(&other).ok()
    }
}

#[cfg(test)]
mod tests;
