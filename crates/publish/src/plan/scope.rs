//! Which names a publisher is for.

use std::collections::BTreeSet;

use portolan_proto::Name;
use regex::Regex;

/// Which names a publisher is for. What is outside is neither published nor deleted.
#[derive(Clone, Debug, Default)]
pub struct NameScope {
    /// Names within these; all if there are none.
    pub domains: Vec<DomainFilter>,
    /// And within these, if there are any: elsewhere a cluster does not know all that is wanted.
    pub shared: Vec<Name>,
    /// But for those within these.
    pub excluded: Vec<DomainFilter>,
    /// What a name has to match, without its final dot and in Unicode.
    pub pattern: Option<Regex>,
    /// What it must not match.
    pub excluded_pattern: Option<Regex>,
}

/// A domain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DomainFilter {
    /// Its name.
    pub name: Name,
    /// Whether the name itself is not meant.
    pub is_below: bool,
}

// === impl Scope ===

impl NameScope {
    /// Whether a name is within.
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
            let above = zones.iter().filter(|zone| name.is_within(zone));
            above.max_by_key(|zone| zone.label_count())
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

// === impl Domain ===

impl DomainFilter {
    /// Whether a name is within.
    pub(super) fn contains(&self, name: &Name) -> bool {
        name.is_within(&self.name) && !(self.is_below && *name == self.name)
    }
}
