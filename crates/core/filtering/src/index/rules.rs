//! The index in which queries find the household's rules.

use std::sync::Arc;

use foldhash::{HashMap, HashSet};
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
    /// Their expressions, in the same order and in sets.
    regex_sets: Vec<Arc<ExpressionSet>>,
    /// The rules whose expressions do not fit into the memory, if there are any.
    pub refused: Option<RefusedExpressions>,
}

/// The rules that have no effect, because their expressions do not fit into the memory.
#[derive(Clone, Copy, Debug)]
pub struct RefusedExpressions {
    /// The number of these rules.
    pub count: usize,
    /// The error for the first one.
    pub error: NotEnoughMemory,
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

/// The usual and the largest number of regular expressions that are compiled together. A larger automaton
/// would outgrow its cache.
const USUAL_SET_LEN: usize = 200;
const MAX_SET_LEN: usize = 250;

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
            let known_size = known.get(expression.pattern()).copied();
            let size = known_size.unwrap_or_else(|| expression.memory());
            if known_size.is_none() {
                if let Err(error) = budget.spend(size) {
                    let refused = self
                        .refused
                        .get_or_insert(RefusedExpressions { count: 0, error });
                    refused.count += 1;
                    continue;
                }
                if expression.compile().is_none() {
                    continue;
                }
            }
            self.by_regex.push(Arc::clone(rule));
            admitted.push((expression, size));
        }
        let known_starts: HashSet<_> = compiled
            .iter()
            .filter_map(|set| set.compiled.patterns().first().map(String::as_str))
            .collect();
        let mut rest = &admitted[..];
        while !rest.is_empty() {
            let starts_set = |index: usize| {
                rest.get(index)
                    .is_none_or(|(next, _)| known_starts.contains(next.pattern()))
            };
            let (expressions, later) = rest.split_at(next_set_len(rest.len(), starts_set));
            rest = later;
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
        let mut rules = &self.by_regex[..];
        for set in &self.regex_sets {
            // Only `matches` allocates, and few names get that far.
            if set.is_match(name.text()) {
                set.compiled
                    .matches(name.text())
                    .into_iter()
                    .filter_map(|position| rules.get(position))
                    .for_each(|rule| visit(rule));
            }
            rules = &rules[set.sizes.len()..];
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

/// Returns how many of the `remaining` expressions form the next set. It ends where a compiled one starts, if
/// it can. Otherwise one removed rule would shift all later sets, and they would be in the memory twice.
fn next_set_len(remaining: usize, starts_set: impl Fn(usize) -> bool) -> usize {
    (USUAL_SET_LEN / 2..=MAX_SET_LEN)
        .find(|index| starts_set(*index))
        .unwrap_or(USUAL_SET_LEN)
        .min(remaining)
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

#[cfg(test)]
mod tests {
    use super::*;

    /// Divides numbers into sets, after the `earlier` ones.
    fn divide(mut numbers: &[u32], earlier: &[Vec<u32>]) -> Vec<Vec<u32>> {
        let mut sets = Vec::new();
        while !numbers.is_empty() {
            let starts_set = |index: usize| {
                numbers
                    .get(index)
                    .is_none_or(|next| earlier.iter().any(|set| set[0] == *next))
            };
            let set;
            (set, numbers) = numbers.split_at(next_set_len(numbers.len(), starts_set));
            sets.push(set.to_vec());
        }
        sets
    }

    #[test]
    fn a_removed_or_added_expression_leaves_the_other_sets_as_they_are() {
        let numbers: Vec<_> = (0..2_000).map(|number| 2 * number).collect();
        let before = divide(&numbers, &[]);
        let removed = [&numbers[..5], &numbers[6..]].concat();
        let added = [&numbers[..5], &[9], &numbers[5..]].concat();
        for numbers in [removed, added] {
            let after = divide(&numbers, &before);
            assert_eq!(after.concat(), numbers);
            assert_eq!(after[1..], before[1..]);
        }
    }
}
