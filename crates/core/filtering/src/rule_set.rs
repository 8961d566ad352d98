//! The rules of one list, in the compact form that queries search.

mod entries;
mod patterns;
mod samples;
mod shards;

use std::collections::BTreeSet;
use std::fmt;
use std::hash::{Hash as _, Hasher as _};
use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;
use portolan_household::expression::compile_one;
use portolan_proto::MAX_NAME;

use self::entries::SetEntry;
use self::patterns::{PatternEffect, PatternSet};
pub use self::samples::NameSamples;
use self::shards::{EntrySet, EntrySetBuilder};
use crate::rule::{
    ListRule, NameScope, RuleRank, RuleTarget, SkipReason, TypeMatch, common_suffix, matched_suffix,
};
use crate::service_catalog::ServiceTable;
use crate::subject::{self, CheckedName, name_fingerprint, network_fingerprint};

/// The immutable rules of one list. Clones share most of the memory.
#[derive(Clone, Default)]
pub struct RuleSet {
    entries: EntrySet,
    /// One bit for each length that a listed name has, so that some suffixes need no lookup.
    name_lengths: [u64; MAX_NAME.div_ceil(64)],
    v4_prefix_lengths: Vec<u8>,
    v6_prefix_lengths: Vec<u8>,
    patterns: Arc<PatternSet>,
    /// The rules that `$badfilter` cancels, sorted.
    cancelled: Arc<[RuleId]>,
    /// The rules for a whole common suffix, which apply only in an allow list.
    held_back: BTreeSet<RuleId>,
    /// Some of the names that the rules match.
    pub samples: NameSamples,
    /// The services to which the rules belong, if this is the catalog of services.
    pub services: Arc<ServiceTable>,
}

/// A rule set whose rules are still being added.
pub(crate) struct RuleSetBuilder {
    set: RuleSet,
    entries: EntrySetBuilder,
    patterns: PatternSet,
    cancelled: Vec<RuleId>,
    /// Whether a pattern may match nearly every name.
    may_be_broad: bool,
    /// The common public suffix that the last such rule has matched.
    pub(crate) matched_suffix: Option<&'static str>,
}

/// The identity of a rule, which is the same in every list and for every spelling.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RuleId(u64);

/// A rule that matches a name or an address.
#[derive(Clone, Copy, Debug)]
pub struct RuleMatch {
    /// The value by which the rule's line can be found.
    pub id: RuleId,
    /// The rule's strength among others that match.
    pub rank: RuleRank,
    /// The way in which the rule matches the query's type.
    pub types: TypeMatch,
}

/// The memory for a rule with `$badfilter`, whose array is copied.
const CANCELLED_BYTES: usize = 2 * size_of::<RuleId>();

impl RuleSet {
    /// Returns the number of rules. Duplicates of names and networks count once.
    pub fn len(&self) -> usize {
        self.entries.len() + self.patterns.len() + self.cancelled.len()
    }

    /// Returns whether there are no rules.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the number of patterns and regular expressions.
    pub fn pattern_count(&self) -> usize {
        self.patterns.len()
    }

    /// Returns the same rules with one more shard compacted, or `None` if all shards are compact.
    pub(crate) fn compact_step(&self) -> Option<Self> {
        Some(Self {
            entries: self.entries.compact_shard()?,
            ..self.clone()
        })
    }

    /// Calls `visit` for each rule that matches a name.
    #[inline]
    pub fn find_name(
        &self,
        name: &CheckedName<'_>,
        match_subdomains: bool,
        visit: &mut impl FnMut(RuleMatch),
    ) {
        for (index, suffix) in name.suffixes().enumerate() {
            let lengths = self.name_lengths.get(suffix.len() / 64);
            if lengths.is_none_or(|bits| bits >> (suffix.len() % 64) & 1 == 0) {
                continue;
            }
            let fingerprint = name.suffix_fingerprint(index, suffix);
            self.entries.find(fingerprint, |entry| {
                let includes_subdomains = match entry.scope() {
                    NameScope::Bare => match_subdomains,
                    NameScope::Exact => false,
                    NameScope::Subdomains => true,
                };
                if index == 0 || includes_subdomains {
                    visit(entry.into());
                }
            });
        }
        if self.patterns.len() > 0 {
            self.patterns.find(name, visit);
        }
    }

    /// Calls `visit` for each rule that matches an address in canonical form.
    #[inline]
    pub(crate) fn find_address(&self, address: IpAddr, visit: &mut impl FnMut(RuleMatch)) {
        let lengths = match address {
            IpAddr::V4(_) => &self.v4_prefix_lengths,
            IpAddr::V6(_) => &self.v6_prefix_lengths,
        };
        for network in lengths.iter().flat_map(|&it| IpNet::new(address, it)) {
            let fingerprint = network_fingerprint(network.trunc());
            self.entries.find(fingerprint, |entry| visit(entry.into()));
        }
    }

    pub(crate) fn has_addresses(&self) -> bool {
        !self.v4_prefix_lengths.is_empty() || !self.v6_prefix_lengths.is_empty()
    }

    /// Returns whether a rule must not block, because it is almost certainly its publisher's mistake.
    pub fn holds_back(&self, id: RuleId) -> bool {
        self.held_back.contains(&id)
    }

    pub(crate) fn has_badfilters(&self) -> bool {
        !self.cancelled.is_empty()
    }

    /// Returns whether the list cancels a rule with `$badfilter`.
    pub fn cancels(&self, id: RuleId) -> bool {
        self.cancelled.binary_search(&id).is_ok()
    }
}

impl fmt::Debug for RuleSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "RuleSet({} rules)", self.len())
    }
}

impl RuleSetBuilder {
    /// Starts an empty set that shares the memory of its names and networks with `previous`.
    pub(crate) fn new(previous: &RuleSet, may_be_broad: bool) -> Self {
        Self {
            set: RuleSet::default(),
            entries: EntrySetBuilder::new(&previous.entries),
            patterns: PatternSet::default(),
            cancelled: Vec::new(),
            may_be_broad,
            matched_suffix: None,
        }
    }

    pub(crate) fn add(&mut self, rule: ListRule) -> Result<(), SkipReason> {
        let set = &mut self.set;
        let id = RuleId::of(&rule);
        let may_be_broad = self.may_be_broad || !rule.conditions.is_empty();
        let is_unconditional = rule.conditions.is_empty();
        let of_name_or_glob = common_suffix(&rule);
        let mut check_suffix = |suffix: Option<&'static str>| {
            if is_unconditional && let Some(suffix) = suffix {
                self.matched_suffix = Some(suffix);
                set.held_back.extend((!may_be_broad).then_some(id));
            }
        };
        let effect = PatternEffect {
            id,
            rank: rule.rank,
            conditions: rule.conditions,
        };
        match rule.target {
            _ if rule.is_badfilter => self.cancelled.push(id),
            RuleTarget::Name(name, _) => {
                check_suffix(of_name_or_glob);
                set.samples.add(&name);
                let length = name.as_wire().len();
                if let Some(bits) = set.name_lengths.get_mut(length / 64) {
                    *bits |= 1 << (length % 64);
                }
                self.entries.add(SetEntry(id.0));
            }
            RuleTarget::Network(network) => {
                let lengths = match network {
                    IpNet::V4(_) => &mut set.v4_prefix_lengths,
                    IpNet::V6(_) => &mut set.v6_prefix_lengths,
                };
                if !lengths.contains(&network.prefix_len()) {
                    lengths.push(network.prefix_len());
                }
                self.entries.add(SetEntry(id.0));
            }
            RuleTarget::Glob(glob) if glob.is_broad() && !may_be_broad => {
                return Err(SkipReason::TooBroad);
            }
            RuleTarget::Glob(glob) => {
                if !glob.is_broad() {
                    check_suffix(of_name_or_glob);
                }
                self.patterns.add_glob(glob, effect);
            }
            RuleTarget::Regex(text) => {
                let regex = compile_one(&text).ok_or(SkipReason::Regex)?;
                let is_broad = regex.is_match(b"");
                if is_broad && !may_be_broad {
                    return Err(SkipReason::TooBroad);
                }
                if !is_broad {
                    check_suffix(matched_suffix(|name| regex.is_match(name)));
                }
                self.patterns.add_regex(text, effect);
            }
        }
        Ok(())
    }

    /// Estimates the most memory that the rules so far take beside the previous version.
    pub(crate) fn bytes(&self) -> usize {
        self.entries.bytes() + self.cancelled.len() * CANCELLED_BYTES + self.patterns.bytes()
    }

    pub(crate) fn pattern_count(&self) -> usize {
        self.patterns.len()
    }

    /// Completes the set. Fails if its regular expressions are too large together.
    pub(crate) fn finish(mut self) -> Result<RuleSet, regex::Error> {
        self.patterns.finish()?;
        self.cancelled.sort_unstable();
        Ok(RuleSet {
            entries: self.entries.finish(),
            patterns: Arc::new(self.patterns),
            cancelled: self.cancelled.into(),
            ..self.set
        })
    }
}

impl RuleId {
    /// Returns the identity of a rule, or of the rule that it cancels. For a name or a network it
    /// is the entry of the set.
    pub(crate) fn of(rule: &ListRule) -> Self {
        let entry = |fingerprint, scope| Self(SetEntry::new(fingerprint, rule.rank, scope).0);
        match &rule.target {
            RuleTarget::Name(name, scope) => entry(name_fingerprint(name.as_wire()), *scope),
            RuleTarget::Network(network) => entry(network_fingerprint(*network), NameScope::Exact),
            RuleTarget::Glob(_) | RuleTarget::Regex(_) => {
                let mut hasher = subject::hasher();
                (&rule.target, rule.rank, &rule.conditions).hash(&mut hasher);
                Self(hasher.finish())
            }
        }
    }
}

impl From<SetEntry> for RuleMatch {
    fn from(entry: SetEntry) -> Self {
        Self {
            id: RuleId(entry.0),
            rank: entry.rank(),
            types: TypeMatch::All,
        }
    }
}
