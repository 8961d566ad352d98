//! The index in which queries find the household's rules.

use std::sync::Arc;

use foldhash::HashMap;
use portolan_household::Stored;
use portolan_household::expression::{Expression, compile};
use portolan_household::rule::{NamePattern, Rule};
use portolan_household::service::ServiceId;
use portolan_memory::{GrowthBudget, NotEnoughMemory};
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
    regex_sets: Vec<Arc<ExpressionSet>>,
    /// The number of rules whose expressions do not fit into the memory, and the reason.
    pub refused: Option<(usize, NotEnoughMemory)>,
}

/// Regular expressions that are compiled together.
#[derive(Debug)]
struct ExpressionSet {
    compiled: RegexSet,
    /// The texts with which all matches end, if the set is slow and each expression has one.
    endings: Option<RegexSet>,
    /// The estimated memory of each expression.
    sizes: Vec<usize>,
}

/// The number of regular expressions that are compiled together. A larger automaton would outgrow
/// its cache.
const REGEXES_PER_SET: usize = 250;

/// The estimated memory above which a set may outgrow its cache, and then takes a millisecond for a name.
const SLOW_SET_BYTES: usize = 4 << 20;

impl RuleIndex {
    pub(super) fn new(rules: &[Arc<Stored<Rule>>], previous: Option<&Self>) -> Self {
        let mut index = Self::default();
        let mut with_expressions = Vec::new();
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
                NamePattern::Regex(expression) => with_expressions.push((rule, expression)),
            }
        }
        let compiled = previous.map_or(&[][..], |index| &index.regex_sets);
        index.add_expressions(&with_expressions, compiled);
        index
    }

    /// Adds rules with their expressions. Those that are `compiled` already are never refused.
    fn add_expressions(
        &mut self,
        rules: &[(&Arc<Stored<Rule>>, &Expression)],
        compiled: &[Arc<ExpressionSet>],
    ) {
        let known: HashMap<_, _> = compiled
            .iter()
            .flat_map(|set| set.compiled.patterns().iter().zip(&set.sizes))
            .map(|(pattern, size)| (pattern.as_str(), *size))
            .collect();
        let mut budget = GrowthBudget::new(known.values().sum());
        let mut admitted = Vec::new();
        for &(rule, expression) in rules {
            let size = if let Some(size) = known.get(expression.pattern()) {
                *size
            } else if expression.compile().is_none() {
                continue;
            } else {
                let size = expression.memory();
                if let Err(error) = budget.spend(size) {
                    self.refused.get_or_insert((0, error)).0 += 1;
                    continue;
                }
                size
            };
            self.by_regex.push(Arc::clone(rule));
            admitted.push((expression, size));
        }
        for expressions in admitted.chunks(REGEXES_PER_SET) {
            let patterns = || {
                expressions
                    .iter()
                    .map(|(expression, _)| expression.pattern())
            };
            let set = match compiled
                .iter()
                .find(|set| set.compiled.patterns().iter().eq(patterns()))
            {
                Some(same) => Arc::clone(same),
                None => Arc::new(ExpressionSet::new(expressions)),
            };
            self.regex_sets.push(set);
        }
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
                set.compiled
                    .matches(name.text())
                    .into_iter()
                    .filter_map(|position| rules.get(position))
                    .for_each(|rule| visit(rule));
            }
        }
    }
}

impl ExpressionSet {
    fn new(expressions: &[(&Expression, usize)]) -> Self {
        let patterns = expressions
            .iter()
            .map(|(expression, _)| expression.pattern());
        let sizes: Vec<_> = expressions.iter().map(|(_, size)| *size).collect();
        let is_slow = sizes.iter().sum::<usize>() > SLOW_SET_BYTES;
        Self {
            // Each expression is within its own limit, so the set needs none.
            compiled: compile(patterns, usize::MAX).unwrap_or_default(),
            endings: if is_slow {
                compile_endings(expressions)
            } else {
                None
            },
            sizes,
        }
    }

    #[inline]
    fn is_match(&self, name: &[u8]) -> bool {
        self.endings
            .as_ref()
            .is_none_or(|endings| endings.is_match(name))
            && self.compiled.is_match(name)
    }
}

/// Compiles the literal texts with which the expressions end, unless one has none.
fn compile_endings(expressions: &[(&Expression, usize)]) -> Option<RegexSet> {
    let ending = |expression: &Expression| {
        let suffix = expression.syntax().ok()?.suffix();
        (!suffix.is_empty()).then(|| format!("{}$", regex::escape(&suffix)))
    };
    let endings: Option<Vec<_>> = expressions
        .iter()
        .map(|(expression, _)| ending(expression))
        .collect();
    compile(endings?, usize::MAX).ok()
}
