//! The patterns and regular expressions of a list.
//!
//! Each pattern is indexed by one *gram*, four bytes that every name it matches must contain. A
//! name is compared only with the patterns of its own grams. The regular expressions run together,
//! as one automaton.

use foldhash::HashMap;
use portolan_household::expression::{MAX_AUTOMATON_BYTES, compile};
use regex::bytes::RegexSet;

use super::{RuleId, RuleMatch};
use crate::rule::{GlobPattern, RuleConditions, RuleRank};
use crate::subject::CheckedName;

/// The patterns and regular expressions of one list.
#[derive(Default)]
pub(super) struct PatternSet {
    globs: Vec<GlobRule>,
    /// The indexes in `globs` by gram.
    by_gram: HashMap<Gram, Vec<usize>>,
    /// One bit for each gram of `by_gram`, so that most grams of a name need no lookup.
    gram_filter: Vec<u64>,
    /// The indexes of the patterns that are too short to have a gram.
    unindexed: Vec<usize>,
    /// The compiled form of `regexes`, once the set is complete.
    automaton: Option<RegexSet>,
    regexes: Vec<RegexRule>,
    /// The memory that depends on the length of the rules. Their number limits the rest.
    bytes: usize,
}

/// Everything about a rule apart from its pattern.
pub(super) struct PatternEffect {
    pub(super) id: RuleId,
    pub(super) rank: RuleRank,
    pub(super) conditions: RuleConditions,
}

struct GlobRule {
    glob: GlobPattern,
    effect: PatternEffect,
}

struct RegexRule {
    text: String,
    effect: PatternEffect,
}

type Gram = [u8; 4];

/// The grams that too many names contain to be selective.
const COMMON_GRAMS: [&Gram; 4] = [b".com", b".net", b".org", b"www."];

const FILTER_BITS: u32 = 15;

impl PatternSet {
    pub(super) fn len(&self) -> usize {
        self.globs.len() + self.regexes.len()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn add_glob(&mut self, glob: GlobPattern, effect: PatternEffect) {
        let cost = |gram: &Gram| {
            let uses = self.by_gram.get(gram).map_or(0, Vec::len);
            (COMMON_GRAMS.contains(&gram), uses)
        };
        match glob.literals().flat_map(grams).min_by_key(cost) {
            Some(gram) => {
                self.by_gram.entry(gram).or_default().push(self.globs.len());
                self.gram_filter.resize((1 << FILTER_BITS) / 64, 0);
                let bit = filter_bit(gram);
                if let Some(word) = self.gram_filter.get_mut(bit / 64) {
                    *word |= 1 << (bit % 64);
                }
            }
            None => self.unindexed.push(self.globs.len()),
        }
        self.bytes += glob.heap_bytes() + effect.conditions.heap_bytes();
        self.globs.push(GlobRule { glob, effect });
    }

    /// Adds a valid regular expression.
    pub(super) fn add_regex(&mut self, text: String, effect: PatternEffect) {
        self.bytes += text.len() + effect.conditions.heap_bytes();
        self.regexes.push(RegexRule { text, effect });
    }

    /// Compiles the regular expressions. Fails if they are too large together.
    pub(super) fn finish(&mut self) -> Result<(), regex::Error> {
        if !self.regexes.is_empty() {
            let texts = self.regexes.iter().map(|rule| &rule.text);
            self.automaton = Some(compile(texts, MAX_AUTOMATON_BYTES)?);
        }
        Ok(())
    }

    /// Calls `visit` for each rule that matches the name, possibly more than once.
    pub(super) fn find(&self, name: &CheckedName<'_>, visit: &mut impl FnMut(RuleMatch)) {
        let text = name.text();
        let indexed = grams(text)
            .filter(|gram| {
                let bit = filter_bit(*gram);
                let word = self.gram_filter.get(bit / 64);
                word.is_some_and(|word| word >> (bit % 64) & 1 == 1)
            })
            .filter_map(|gram| self.by_gram.get(&gram))
            .flatten();
        indexed
            .chain(&self.unindexed)
            .filter_map(|&index| self.globs.get(index))
            .filter(|rule| rule.glob.matches(text))
            .for_each(|rule| rule.effect.apply(name, visit));
        // Only `matches` allocates, and few names get that far.
        if let Some(automaton) = self.automaton.as_ref().filter(|it| it.is_match(text)) {
            let matches = automaton.matches(text).into_iter();
            for rule in matches.filter_map(|index| self.regexes.get(index)) {
                rule.effect.apply(name, visit);
            }
        }
    }
}

impl PatternEffect {
    fn apply(&self, name: &CheckedName<'_>, visit: &mut impl FnMut(RuleMatch)) {
        if !self
            .conditions
            .except_domains
            .iter()
            .any(|domain| name.suffixes().any(|suffix| suffix == domain.as_wire()))
        {
            visit(RuleMatch {
                id: self.id,
                rank: self.rank,
                types: self.conditions.match_type(name.rtype),
            });
        }
    }
}

#[inline]
fn grams(text: &[u8]) -> impl Iterator<Item = Gram> {
    text.windows(4).filter_map(|it| it.try_into().ok())
}

#[inline]
fn filter_bit(gram: Gram) -> usize {
    // Multiplicative hashing with the golden ratio.
    (u32::from_le_bytes(gram).wrapping_mul(0x9e37_79b1) >> (32 - FILTER_BITS)) as usize
}
