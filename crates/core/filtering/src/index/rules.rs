//! The index in which queries find the household's rules.

use std::sync::Arc;

use foldhash::{HashMap, HashSet};
use portolan_household::Stored;
use portolan_household::expression::{compile, compile_one};
use portolan_household::rule::{NamePattern, Rule};
use portolan_household::service::ServiceId;
use portolan_proto::SuffixMap;
use regex::bytes::RegexSet;

use crate::subject::CheckedName;

/// The rules by their names, services and regular expressions.
#[derive(Debug, Default)]
pub struct RuleIndex {
    by_name: SuffixMap<Vec<Arc<Stored<Rule>>>>,
    by_service: HashMap<ServiceId, Vec<Arc<Stored<Rule>>>>,
    /// The rules with regular expressions.
    by_regex: Vec<Arc<Stored<Rule>>>,
    /// Their expressions, in the same order and in sets of [`REGEXES_PER_SET`].
    regex_sets: Vec<Arc<RegexSet>>,
}

/// The number of regular expressions that are compiled together. A larger automaton would outgrow
/// its cache.
const REGEXES_PER_SET: usize = 250;

impl RuleIndex {
    pub(super) fn new(rules: &[Arc<Stored<Rule>>], previous: Option<&Self>) -> Self {
        let compiled = || previous.iter().flat_map(|index| &index.regex_sets);
        let known: HashSet<_> = compiled()
            .flat_map(|set| set.patterns())
            .map(String::as_str)
            .collect();
        let mut index = Self::default();
        let mut patterns = Vec::new();
        for rule in rules {
            match &rule.names {
                NamePattern::Subdomains(name) | NamePattern::Exact(name) => {
                    let same_name = index
                        .by_name
                        .get_or_insert_with(name, || Vec::with_capacity(1));
                    same_name.push(Arc::clone(rule));
                }
                NamePattern::Service(id) => index
                    .by_service
                    .entry(id.clone())
                    .or_default()
                    .push(Arc::clone(rule)),
                NamePattern::Regex(expression) => {
                    let pattern = expression.pattern();
                    if known.contains(pattern) || compile_one(pattern).is_some() {
                        index.by_regex.push(Arc::clone(rule));
                        patterns.push(pattern);
                    }
                }
            }
        }
        for patterns in patterns.chunks(REGEXES_PER_SET) {
            let set = match compiled().find(|set| set.patterns() == patterns) {
                Some(same) => Arc::clone(same),
                // Each expression is within its own limit, so the set needs none.
                None => compile(patterns, usize::MAX).unwrap_or_default().into(),
            };
            index.regex_sets.push(set);
        }
        index
    }

    /// Iterates over the rules for a service, whatever their audience is.
    pub fn of_service(&self, id: &ServiceId) -> impl Iterator<Item = &Rule> + use<'_> {
        self.by_service
            .get(id)
            .into_iter()
            .flatten()
            .map(|rule| &rule.value)
    }

    /// Calls `visit` for each rule whose name or expression matches a name, whatever its audience is.
    #[inline]
    pub fn find<'a>(&'a self, name: &CheckedName<'_>, visit: &mut impl FnMut(&'a Rule)) {
        for rule in self.by_name.enclosing(name.wire()).flatten() {
            if !matches!(&rule.names, NamePattern::Exact(exact) if exact.as_wire() != name.wire()) {
                visit(rule);
            }
        }
        for (set, rules) in self
            .regex_sets
            .iter()
            .zip(self.by_regex.chunks(REGEXES_PER_SET))
        {
            // Only `matches` allocates, and few names get that far.
            if set.is_match(name.text()) {
                set.matches(name.text())
                    .into_iter()
                    .filter_map(|position| rules.get(position))
                    .for_each(|rule| visit(rule));
            }
        }
    }
}
