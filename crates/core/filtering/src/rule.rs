//! The rules that a list can contain.

mod glob;
mod parse;
mod suffix;

use ipnet::IpNet;
use portolan_proto::{Name, Rtype};

pub use self::glob::GlobPattern;
pub(crate) use self::glob::GlobStart;
pub(crate) use self::parse::parse_line;
pub use self::parse::{ListAuthor, SkipReason};
pub(crate) use self::suffix::{common_suffix, matched_suffix};

/// One rule of a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ListRule {
    pub(crate) target: RuleTarget,
    pub(crate) rank: RuleRank,
    /// Always empty for a name or a network. A name with conditions becomes a pattern.
    pub(crate) conditions: RuleConditions,
    /// Whether the rule only cancels the same rule without `$badfilter`.
    pub(crate) is_badfilter: bool,
}

/// The names or addresses that a rule matches.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum RuleTarget {
    /// A domain name.
    Name(Name, NameScope),
    /// Addresses in answers. The host bits are zero.
    Network(IpNet),
    /// A pattern with wildcards.
    Glob(GlobPattern),
    /// A regular expression, without its slashes.
    Regex(String),
}

/// Whether a rule for a name includes the subdomains.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum NameScope {
    /// Only with `match_subdomains`.
    Bare,
    /// Never.
    Exact,
    /// Always.
    Subdomains,
}

/// The strength of a rule in a block list, weakest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RuleRank {
    /// An ordinary rule.
    Block,
    /// A rule with `@@`.
    Exception,
    /// A rule with `$important`.
    ImportantBlock,
    /// A rule with both `@@` and `$important`.
    ImportantException,
}

/// The restrictions of the modifiers `dnstype` and `denyallow`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct RuleConditions {
    /// The only types that match, unless this is empty.
    pub(crate) types: Vec<Rtype>,
    pub(crate) except_types: Vec<Rtype>,
    /// The domains in which no name matches.
    pub(crate) except_domains: Vec<Name>,
}

/// How a rule that matches a name relates to the record type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TypeMatch {
    /// The rule is for all types.
    All,
    /// The rule is for some types, including this one.
    Included,
    /// The rule is only for other types.
    Excluded,
}

impl RuleTarget {
    /// Returns what the rule on a line of a list matches, or `None` if the line has no rule.
    ///
    /// # Errors
    ///
    /// Fails if a list would skip the line.
    pub fn of_line(line: &str) -> Result<Option<Self>, SkipReason> {
        let mut target = None;
        parse_line(line.as_bytes(), ListAuthor::User, &mut |rule| {
            target = Some(rule.target);
        })?;
        Ok(target)
    }
}

impl RuleRank {
    /// Returns whether such a rule allows names.
    pub fn is_exception(self) -> bool {
        matches!(self, Self::Exception | Self::ImportantException)
    }
}

impl RuleConditions {
    pub(crate) fn is_empty(&self) -> bool {
        self.types.is_empty() && self.except_types.is_empty() && self.except_domains.is_empty()
    }

    /// Returns the approximate memory that the types and domains use.
    pub(crate) fn heap_bytes(&self) -> usize {
        size_of_val(self.types.as_slice())
            + size_of_val(self.except_types.as_slice())
            + size_of_val(self.except_domains.as_slice())
    }

    pub(crate) fn match_type(&self, rtype: Rtype) -> TypeMatch {
        let is_listed = self.types.is_empty() || self.types.contains(&rtype);
        if !is_listed || self.except_types.contains(&rtype) {
            TypeMatch::Excluded
        } else if self.types.is_empty() && self.except_types.iter().all(|it| *it == Rtype::CNAME) {
            // `~CNAME` spares the name as the target of an alias, and blocks all ordinary queries.
            TypeMatch::All
        } else {
            TypeMatch::Included
        }
    }
}
