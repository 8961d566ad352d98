//! Finds the next `rewrite` rule that matches a question, without trying every rule.

use foldhash::HashMap;
use portolan_proto::{Class, Rtype};

use super::{NameMatch, RewriteAction, RewriteRule};
use crate::pattern::ComparableRegex;

/// The positions of a block's `rewrite` rules, by what they match. All lists are in ascending
/// order.
#[derive(Debug, Default)]
pub(super) struct RewriteIndex {
    exact: TextRules,
    prefixes: TextRules,
    suffixes: TextRules,
    substrings: TextRules,
    patterns: Vec<(usize, ComparableRegex)>,
    types: HashMap<u16, Vec<usize>>,
    classes: HashMap<u16, Vec<usize>>,
    /// The rules for EDNS options and CNAME targets, which may apply to any question.
    unconditional: Vec<usize>,
}

/// Rules that each compare one part of a name with a fixed text.
#[derive(Debug, Default)]
struct TextRules {
    by_text: HashMap<Box<[u8]>, Vec<usize>>,
    /// The distinct lengths of the texts.
    lengths: Vec<usize>,
}

impl RewriteIndex {
    pub(super) fn new(rules: &[RewriteRule]) -> Self {
        let mut index = Self::default();
        for (position, rule) in rules.iter().enumerate() {
            match &rule.action {
                RewriteAction::Name(rewrite) => index.insert_name(position, &rewrite.from),
                RewriteAction::Ttl(names, _) | RewriteAction::Rcode(names, ..) => {
                    index.insert_name(position, names);
                }
                RewriteAction::Type(from, _) => {
                    index.types.entry(from.0).or_default().push(position);
                }
                RewriteAction::Class(from, _) => {
                    index.classes.entry(from.0).or_default().push(position);
                }
                RewriteAction::Alias(_) | RewriteAction::Option(_) => {
                    index.unconditional.push(position);
                }
            }
        }
        index
    }

    /// Returns the position of the first rule at or after `from` that may apply to a question.
    pub(super) fn next_rule(
        &self,
        from: usize,
        name: &str,
        qtype: Rtype,
        qclass: Class,
    ) -> Option<usize> {
        let text = name.as_bytes();
        let mut best: Option<usize> = None;
        let mut consider = |positions: Option<&Vec<usize>>| {
            let next = positions.and_then(|it| it.get(it.partition_point(|at| *at < from)));
            best = best.into_iter().chain(next.copied()).min();
        };
        consider(Some(&self.unconditional));
        consider(self.types.get(&qtype.0));
        consider(self.classes.get(&qclass.0));
        consider(self.exact.by_text.get(text));
        for length in self.prefixes.lengths_up_to(text) {
            consider(self.prefixes.by_text.get(&text[..length]));
        }
        for length in self.suffixes.lengths_up_to(text) {
            consider(self.suffixes.by_text.get(&text[text.len() - length..]));
        }
        for length in self.substrings.lengths_up_to(text) {
            for start in 0..=text.len() - length {
                consider(self.substrings.by_text.get(&text[start..start + length]));
            }
        }
        self.patterns
            .iter()
            .skip_while(|(at, _)| *at < from)
            .take_while(|(at, _)| best.is_none_or(|best| *at < best))
            .find(|(_, pattern)| pattern.is_match(name))
            .map(|(at, _)| *at)
            .or(best)
    }

    fn insert_name(&mut self, position: usize, names: &NameMatch) {
        let (rules, text) = match names {
            NameMatch::Exact(text) => (&mut self.exact, text),
            NameMatch::Prefix(text) => (&mut self.prefixes, text),
            NameMatch::Suffix(text) => (&mut self.suffixes, text),
            NameMatch::Substring(text) => (&mut self.substrings, text),
            NameMatch::Pattern(pattern) => {
                self.patterns.push((position, pattern.clone()));
                return;
            }
        };
        if !rules.lengths.contains(&text.len()) {
            rules.lengths.push(text.len());
        }
        rules
            .by_text
            .entry(text.as_bytes().into())
            .or_default()
            .push(position);
    }
}

impl TextRules {
    /// Iterates over the lengths of the texts that are short enough to occur in `name`.
    fn lengths_up_to(&self, name: &[u8]) -> impl Iterator<Item = usize> {
        self.lengths
            .iter()
            .copied()
            .filter(|length| *length <= name.len())
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use regex::Regex;

    use super::*;
    use crate::rewrite::TtlRange;

    fn action() -> impl Strategy<Value = RewriteAction> {
        let names = (0..5, "[ab.]{0,3}").prop_map(|(kind, text)| match kind {
            0 => NameMatch::Exact(text),
            1 => NameMatch::Prefix(text),
            2 => NameMatch::Suffix(text),
            3 => NameMatch::Substring(text),
            _ => NameMatch::Pattern(ComparableRegex(Regex::new(&text).unwrap())),
        });
        prop_oneof![
            8 => names.prop_map(|names| RewriteAction::Ttl(names, TtlRange { min: 0, max: 1 })),
            1 => (1..3_u16).prop_map(|from| RewriteAction::Type(Rtype(from), Rtype::TXT)),
            1 => (1..3_u16).prop_map(|from| RewriteAction::Class(Class(from), Class::IN)),
        ]
    }

    proptest! {
        #[test]
        fn the_index_finds_the_same_rule_as_a_linear_search(
            actions in vec(action(), 0..10),
            name in "[ab.]{1,5}",
            from in 0..4_usize,
        ) {
            let expected = (from..actions.len()).find(|at| match &actions[*at] {
                RewriteAction::Ttl(names, _) => names.matches(&name),
                RewriteAction::Type(qtype, _) => *qtype == Rtype::A,
                RewriteAction::Class(qclass, _) => *qclass == Class::IN,
                other => panic!("{other:?} is not generated"),
            });
            let rules: Vec<_> = actions
                .into_iter()
                .map(|action| RewriteRule {
                    continues: false,
                    action,
                })
                .collect();
            let index = RewriteIndex::new(&rules);
            prop_assert_eq!(index.next_rule(from, &name, Rtype::A, Class::IN), expected);
        }
    }
}
