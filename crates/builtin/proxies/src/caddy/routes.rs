//! Finds the matchers with which the directives of a site select hosts.

use std::collections::HashMap;

use super::syntax::{Line, Word};

/// The references to hosts in a site or in a named route.
#[derive(Default)]
pub(super) struct Routes<'t> {
    /// The arguments of the `host` matchers that a directive uses.
    pub(super) hosts: Vec<Word<'t>>,
    /// The used matchers that select hosts in a way that cannot be listed.
    pub(super) conditions: Vec<Word<'t>>,
    /// The names of the routes that it invokes.
    pub(super) invoked: Vec<String>,
    /// Whether some lines could not be read, which may have further matchers.
    pub(super) has_gap: bool,
}

/// The named matchers of each block around a directive, the outermost first. One that has been used is `None`.
type MatcherScopes<'l, 't> = Vec<HashMap<&'l str, Option<&'l Line<'t>>>>;

/// The matchers that can select a host, if one of their arguments mentions it.
const CONDITIONS: [&str; 5] = [
    "expression",
    "header",
    "header_regexp",
    "vars",
    "vars_regexp",
];

impl Routes<'static> {
    /// Stands for a named route that could not be read.
    pub(super) const UNREAD: &'static Self = &Self {
        hosts: Vec::new(),
        conditions: Vec::new(),
        invoked: Vec::new(),
        has_gap: true,
    };
}

impl<'t> Routes<'t> {
    /// Searches the lines of a site or of a named route.
    pub(super) fn of(lines: &[Line<'t>]) -> Self {
        let mut routes = Self::default();
        routes.add_block(lines, &mut Vec::new());
        routes
    }

    /// Returns the number of steps that it takes to add these routes to a site.
    pub(super) fn cost(&self) -> usize {
        1 + self.hosts.len() + self.conditions.len() + self.invoked.len()
    }

    fn add_block<'l>(&mut self, lines: &'l [Line<'t>], scopes: &mut MatcherScopes<'l, 't>) {
        let is_definition = |line: &&Line<'_>| line.first_word().starts_with('@');
        let definitions = lines.iter().filter(is_definition);
        scopes.push(
            definitions
                .map(|line| (line.first_word(), Some(line)))
                .collect(),
        );
        for line in lines.iter().filter(|line| !is_definition(line)) {
            // An unknown variable can stand for whole directives.
            self.has_gap |= line.is_gap() || line.first_word().starts_with("{$");
            let used = line.words.get(1).and_then(|argument| {
                let mut scopes = scopes.iter_mut().rev();
                scopes
                    .find_map(|scope| scope.get_mut(&*argument.text))?
                    .take()
            });
            if let Some(definition) = used {
                self.add_definition(definition);
            }
            if let ("invoke", Some(name)) = (line.first_word(), line.words.last()) {
                self.invoked.push(name.text.to_string());
            }
            if let Some(inner) = &line.block {
                self.add_block(inner, scopes);
            }
        }
        scopes.pop();
    }

    /// Adds a named matcher, which has one matcher on its line or several in its block.
    fn add_definition(&mut self, definition: &Line<'t>) {
        match definition.words.get(1..).unwrap_or_default() {
            [] => {
                for line in definition.block.iter().flatten() {
                    self.has_gap |= line.is_gap();
                    self.add_matcher(&line.words);
                }
            }
            // A single quoted word is short for `expression`.
            [expression] if mentions_host(expression) => self.conditions.push(expression.clone()),
            words => self.add_matcher(words),
        }
    }

    fn add_matcher(&mut self, words: &[Word<'t>]) {
        let Some((name, arguments)) = words.split_first() else {
            return;
        };
        if name.text == "host" {
            self.hosts.extend_from_slice(arguments);
        } else if CONDITIONS.contains(&&*name.text) && arguments.iter().any(mentions_host) {
            self.conditions.push(name.clone());
        }
    }
}

fn mentions_host(word: &Word<'_>) -> bool {
    word.text.eq_ignore_ascii_case("host")
        || ["host(", "host}", "{labels."]
            .iter()
            .any(|mention| word.text.contains(mention))
}
