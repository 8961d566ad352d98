//! Reduces the directives of a site to the hosts that they select, and to their effect on a request.

use std::collections::HashMap;

use portolan_sites::caddy::{Directive, DirectiveKind, Matcher};

use super::address::with_variables;
use super::backends::Backends;
use super::syntax::{Line, Word};
use crate::environment::EnvVariables;

/// The content of a site or of a named route, as far as it concerns names.
#[derive(Default)]
pub(super) struct Routes<'t> {
    /// The arguments of the `host` matchers that a directive uses.
    pub(super) hosts: Vec<Word<'t>>,
    /// The arguments of the used matchers `not host`.
    pub(super) excluded_hosts: Vec<Word<'t>>,
    /// The used matchers that select hosts in a way that cannot be listed.
    pub(super) conditions: Vec<Word<'t>>,
    /// The names of the routes that it invokes, in the order in which `directives` has them.
    pub(super) invoked: Vec<String>,
    /// The directives, without most passive ones. Those of the invoked routes are still missing.
    pub(super) directives: Vec<Directive>,
    /// The number of directives at any depth, and of the wildcards in their matchers.
    pub(super) directive_cost: usize,
    /// The arguments of `bind`.
    pub(super) binds: Vec<Word<'t>>,
    pub(super) has_tls: bool,
    /// Whether some lines could not be read, which may have further matchers.
    pub(super) has_gap: bool,
    pub(super) backends: Backends,
}

/// A walk through the lines of a site or of a named route.
struct RoutesWalk<'l, 't> {
    routes: Routes<'t>,
    variables: &'l EnvVariables,
    /// The named matchers of each block around a directive, the outermost first.
    scopes: Vec<HashMap<&'l str, NamedMatcher<'l, 't>>>,
}

/// A named matcher, which is read when a directive first uses it.
enum NamedMatcher<'l, 't> {
    Unused(&'l Line<'t>),
    /// The matcher, and the number of its wildcards.
    Used(Matcher, usize),
}

impl<'t> Routes<'t> {
    /// Reads the lines of a site or of a named route.
    pub(super) fn of(lines: &[Line<'t>], variables: &EnvVariables) -> Self {
        let mut walk = RoutesWalk {
            routes: Self::default(),
            variables,
            scopes: Vec::new(),
        };
        walk.routes.directives = walk.read_block(lines);
        walk.routes.backends = Backends::of(lines, variables);
        walk.routes
    }

    /// Creates the routes that stand for a named route that could not be read.
    pub(super) fn unread() -> Self {
        Self {
            has_gap: true,
            ..Self::default()
        }
    }

    /// Returns the number of steps that it takes to add these routes to a site.
    pub(super) fn cost(&self) -> usize {
        let word_count = self.hosts.len() + self.excluded_hosts.len() + self.conditions.len();
        1 + word_count + self.invoked.len() + self.binds.len()
    }
}

impl<'l, 't> RoutesWalk<'l, 't> {
    fn read_block(&mut self, lines: &'l [Line<'t>]) -> Vec<Directive> {
        let is_definition = |line: &&Line<'_>| line.first_word().starts_with('@');
        let definitions = lines
            .iter()
            .filter(is_definition)
            .map(|line| (line.first_word(), NamedMatcher::Unused(line)));
        self.scopes.push(definitions.collect());
        let mut directives: Vec<Directive> = Vec::new();
        for line in lines.iter().filter(|line| !is_definition(line)) {
            // A passive directive matters only because it may keep two `handle` blocks apart.
            let keeps_passive = directives
                .last()
                .is_some_and(|last| last.kind == DirectiveKind::Handle);
            directives.extend(self.read_directive(line, keeps_passive));
        }
        self.scopes.pop();
        directives
    }

    /// Reads a line of a block, and returns its directive if that is needed.
    fn read_directive(&mut self, line: &'l Line<'t>, keeps_passive: bool) -> Option<Directive> {
        let name = line.first_word();
        // An unknown variable can stand for whole directives.
        if line.is_gap() || name.starts_with("{$") {
            self.routes.has_gap = true;
            return None;
        }
        let arguments = line.words.get(1..).unwrap_or_default();
        let (matcher, wildcard_count) = match arguments.first() {
            Some(argument) if argument.text.starts_with('@') => self.use_matcher(&argument.text),
            Some(argument) => (Matcher::of_argument(&argument.text), 0),
            None => (Matcher::default(), 0),
        };
        let is_in_site = self.scopes.len() == 1;
        match (name, arguments.last()) {
            ("invoke", Some(route)) => self.routes.invoked.push(route.text.to_string()),
            ("invoke", None) => return None,
            ("bind", _) if is_in_site => self.routes.binds.extend_from_slice(arguments),
            ("tls", _) if is_in_site => self.routes.has_tls = true,
            _ => {}
        }

        // The block of another directive can have matchers too, but does not decide about the request.
        let kind = DirectiveKind::of(name);
        let invoked_count = self.routes.invoked.len();
        let mut inner = self.read_block(line.block.as_deref().unwrap_or_default());
        if !kind.has_directives() || kind == DirectiveKind::Invoke {
            inner = Vec::new();
            self.routes.invoked.truncate(invoked_count);
        }
        if kind == DirectiveKind::Passive && !keeps_passive {
            return None;
        }
        self.routes.directive_cost += 1 + wildcard_count;
        Some(Directive {
            kind,
            matcher,
            inner,
        })
    }

    /// Returns the matcher called `name`, and the number of its wildcards.
    fn use_matcher(&mut self, name: &str) -> (Matcher, usize) {
        let mut matcher = Matcher::default();
        let mut scopes = self.scopes.iter_mut().rev();
        let Some(named) = scopes.find_map(|scope| scope.get_mut(name)) else {
            // Its definition is in a part that could not be read, and most matchers in a wildcard site pick a name.
            matcher.add(&["host"]);
            return (matcher, 0);
        };
        let definition = match named {
            NamedMatcher::Used(matcher, wildcard_count) => {
                return (matcher.clone(), *wildcard_count);
            }
            NamedMatcher::Unused(definition) => *definition,
        };
        let mut wildcard_count = 0;
        for words in conditions_of(definition) {
            let texts: Vec<_> = words
                .iter()
                .map(|word| with_variables(&word.text, self.variables))
                .collect();
            let texts: Vec<_> = texts.iter().map(String::as_str).collect();
            wildcard_count += texts.iter().filter(|text| text.contains('*')).count();
            matcher.add(&texts);
            self.routes.add_condition(&words, &texts);
        }
        *named = NamedMatcher::Used(matcher.clone(), wildcard_count);
        (matcher, wildcard_count)
    }
}

impl<'t> Routes<'t> {
    /// Notes the hosts in a condition of a used matcher, whose `words` have these `texts`.
    fn add_condition(&mut self, words: &[&Word<'t>], texts: &[&str]) {
        let from = |start: usize| words.iter().skip(start).map(|word| (*word).clone());
        match texts {
            [] => self.has_gap = true,
            ["host", ..] => self.hosts.extend(from(1)),
            ["not", "host", ..] => self.excluded_hosts.extend(from(2)),
            _ if Matcher::is_host_expression(texts) => self.conditions.extend(from(0).next()),
            _ => {}
        }
    }
}

/// Returns the words of each condition of a named matcher, which has one on its line or several in its block.
/// A gap gives a condition without words.
pub(super) fn conditions_of<'l, 't>(definition: &'l Line<'t>) -> Vec<Vec<&'l Word<'t>>> {
    let words_of = |words: &'l [Word<'t>], block: &'l Option<Vec<Line<'t>>>| match (words, block) {
        // A block with one line is the same as that line after `not`.
        ([not], Some(block)) if let [only] = &block[..] => {
            std::iter::once(not).chain(&only.words).collect()
        }
        _ => words.iter().collect(),
    };
    match definition.words.get(1..).unwrap_or_default() {
        [] => definition
            .block
            .iter()
            .flatten()
            .map(|line| words_of(&line.words, &line.block))
            .collect(),
        words => vec![words_of(words, &definition.block)],
    }
}
