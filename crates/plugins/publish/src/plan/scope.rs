//! The filter for the names that a publisher manages.

use std::collections::BTreeSet;

use portolan_proto::Name;
use regex::Regex;

/// The set of names that a publisher manages. Names outside it are neither published nor deleted.
#[derive(Clone, Debug, Default)]
pub struct PublishNameScope {
    /// The domains to manage. An empty list means all.
    pub domains: Vec<DomainFilter>,
    /// The zones whose names the cluster members share with each other. If there are any, a managed
    /// name must also be within one, because outside them this member does not know all desired
    /// records.
    pub shared: Vec<Name>,
    /// The domains to exclude.
    pub excluded: Vec<DomainFilter>,
    /// A pattern that names must match, in Unicode form and without the final dot.
    pub pattern: Option<Regex>,
    /// A pattern that names must not match.
    pub excluded_pattern: Option<Regex>,
}

/// A filter that matches the names below a domain, and optionally the domain itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DomainFilter {
    /// The name of the domain.
    pub name: Name,
    /// Whether only names below `name` match, and not `name` itself.
    pub is_below: bool,
}

impl PublishNameScope {
    /// Returns whether `name` is in scope.
    pub fn contains(&self, name: &Name) -> bool {
        let is_in = |domains: &[DomainFilter]| domains.iter().any(|domain| domain.contains(name));
        if !self.domains.is_empty() && !is_in(&self.domains) || is_in(&self.excluded) {
            return false;
        }
        if !self.shared.is_empty() && !self.shared.iter().any(|zone| name.is_within(zone)) {
            return false;
        }
        if self.pattern.is_none() && self.excluded_pattern.is_none() {
            return true;
        }
        let text = name.to_string();
        let (text, _) = idna::domain_to_unicode(text.trim_end_matches('.'));
        let matches = |pattern: &Regex| pattern.is_match(&text);
        self.pattern.as_ref().is_none_or(matches)
            && !self.excluded_pattern.as_ref().is_some_and(matches)
    }

    /// Returns those of a provider's zones that can contain names of the scope.
    pub(crate) fn select_zones(&self, zones: &BTreeSet<Name>) -> Vec<Name> {
        let closest = |name: &Name| {
            zones
                .iter()
                .filter(|zone| name.is_within(zone))
                .max_by_key(|zone| zone.label_count())
        };
        let is_needed = |zone: &&Name| {
            let overlaps =
                |it: &DomainFilter| it.contains(zone) || closest(&it.name) == Some(*zone);
            (self.domains.is_empty() || self.domains.iter().any(overlaps))
                && !self.excluded.iter().any(|domain| domain.contains(zone))
        };
        zones.iter().filter(is_needed).cloned().collect()
    }
}

/// Compares the patterns by their text.
impl PartialEq for PublishNameScope {
    fn eq(&self, other: &Self) -> bool {
        let is_same = |one: &Option<Regex>, other: &Option<Regex>| {
            one.as_ref().map(Regex::as_str) == other.as_ref().map(Regex::as_str)
        };
        self.domains == other.domains
            && self.shared == other.shared
            && self.excluded == other.excluded
            && is_same(&self.pattern, &other.pattern)
            && is_same(&self.excluded_pattern, &other.excluded_pattern)
    }
}

impl Eq for PublishNameScope {}

impl DomainFilter {
    pub(super) fn contains(&self, name: &Name) -> bool {
        name.is_within(&self.name) && !(self.is_below && *name == self.name)
    }
}
