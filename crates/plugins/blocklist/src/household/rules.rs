//! The index in which queries find the rules.

use std::sync::Arc;
use std::time::Instant;

pub(crate) use portolan_household::rule::{
    MAX_REGEXES, MAX_RULES, NamePattern, RuleAction, RuntimeRule,
};
use portolan_proto::SuffixMap;
use portolan_state::SettingsSnapshot;
use regex::bytes::RegexSet;

use crate::rule_set::regexes;
use crate::subject::CheckedName;

/// The rules with their indexes.
#[derive(Debug, Default)]
pub(crate) struct OwnRules {
    /// The rules, with those for regular expressions first.
    rules: Vec<RuntimeRule>,
    /// The indexes in `rules` by name.
    by_name: SuffixMap<Vec<usize>>,
    /// The regular expressions in the order of `rules`, in sets of [`REGEXES_PER_SET`].
    regex_sets: Vec<Arc<RegexSet>>,
}

/// The number of regular expressions that are compiled together. A larger automaton would outgrow
/// its cache.
const REGEXES_PER_SET: usize = 250;

impl OwnRules {
    pub(super) fn new(settings: &SettingsSnapshot, now: Instant, previous: Option<&Self>) -> Self {
        let compiled = || previous.iter().flat_map(|it| &it.regex_sets);
        let mut own = Self::default();
        for rule in RuntimeRule::all(settings, now) {
            match &rule.names {
                NamePattern::Subdomains(name) | NamePattern::Exact(name) => {
                    let same_name = own.by_name.get_or_insert_with(name, Vec::new);
                    same_name.push(own.rules.len());
                }
                NamePattern::Regex(text) => {
                    let is_known = compiled().any(|set| set.patterns().contains(text));
                    if !is_known && regexes::check(text).is_err() {
                        continue;
                    }
                }
            }
            own.rules.push(rule);
        }
        let texts = own.rules.iter().map_while(|rule| match &rule.names {
            NamePattern::Regex(text) => Some(text.clone()),
            NamePattern::Subdomains(_) | NamePattern::Exact(_) => None,
        });
        for texts in Vec::from_iter(texts).chunks(REGEXES_PER_SET) {
            let same = compiled().find(|set| set.patterns() == texts).cloned();
            // Each expression is within its own limit, so the set needs none.
            let compile = || {
                regexes::compile(texts, usize::MAX)
                    .unwrap_or_default()
                    .into()
            };
            own.regex_sets.push(same.unwrap_or_else(compile));
        }
        own
    }

    pub(crate) fn all(&self) -> &[RuntimeRule] {
        &self.rules
    }

    /// Calls `visit` for each rule that matches a name, whatever its audience is.
    #[inline]
    pub(crate) fn find<'a>(
        &'a self,
        name: &CheckedName<'_>,
        visit: &mut impl FnMut(&'a RuntimeRule),
    ) {
        let indexes = self.by_name.enclosing(name.wire()).flatten();
        for rule in indexes.filter_map(|&index| self.rules.get(index)) {
            if !matches!(&rule.names, NamePattern::Exact(exact) if exact.as_wire() != name.wire()) {
                visit(rule);
            }
        }
        for (set, rules) in self
            .regex_sets
            .iter()
            .zip(self.rules.chunks(REGEXES_PER_SET))
        {
            // Only `matches` allocates, and few names get that far.
            if set.is_match(name.text()) {
                let matches = set.matches(name.text()).into_iter();
                matches
                    .filter_map(|index| rules.get(index))
                    .for_each(&mut *visit);
            }
        }
    }
}
