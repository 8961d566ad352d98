//! Reads the directives of a site in labels, with the snippets that the same container defines.

use std::collections::BTreeMap;

use portolan_sites::caddy::{Directive, DirectiveKind, Matcher};

use super::blocks::Block;
use crate::naming::labels::problems::MAX_LABEL_TEXT;

/// The directives of a site, and the settings among them.
#[derive(Debug, Default)]
pub(super) struct SiteDirectives<'b> {
    pub(super) directives: Vec<Directive>,
    /// Whether it has a `host` matcher.
    pub(super) picks_names: bool,
    /// The arguments of `not host` in its matchers.
    pub(super) excluded_hosts: Vec<&'b str>,
    pub(super) has_tls: bool,
    /// The arguments of `bind`.
    pub(super) binds: Vec<&'b str>,
}

/// The reader of all sites of one container.
pub(super) struct DirectiveReader<'b> {
    /// The snippets and named routes, by their first words, such as `(logging)`.
    definitions: BTreeMap<&'b str, &'b Block<'b>>,
    /// The named matchers that are visible in the current block.
    matchers: Vec<&'b Block<'b>>,
    site: SiteDirectives<'b>,
    /// The bytes that may still be read. A snippet or a matcher is charged at each use.
    budget: usize,
}

/// The failure to read a site within the limits.
pub(super) struct TooLarge;

/// The number of blocks and imports that may enclose a directive.
const MAX_DEPTH: usize = 32;

/// The bytes that a block is charged in addition to its text.
const BLOCK_BYTES: usize = 64;

impl<'b> DirectiveReader<'b> {
    pub(super) fn new(blocks: &[&'b Block<'b>]) -> Self {
        let definitions = blocks
            .iter()
            .filter(|block| block.is_definition())
            .filter_map(|block| Some((block.arguments().next()?, *block)))
            .collect();
        Self {
            definitions,
            matchers: Vec::new(),
            site: SiteDirectives::default(),
            budget: MAX_LABEL_TEXT,
        }
    }

    pub(super) fn read_site(
        &mut self,
        site: &'b Block<'b>,
    ) -> Result<SiteDirectives<'b>, TooLarge> {
        self.matchers.clear();
        self.site = SiteDirectives::default();
        self.site.directives = self.read_block(site, 0)?;
        Ok(std::mem::take(&mut self.site))
    }

    fn read_block(
        &mut self,
        block: &'b Block<'b>,
        depth: usize,
    ) -> Result<Vec<Directive>, TooLarge> {
        let mut lines = Vec::new();
        self.expand(block, depth, &mut lines)?;
        let (matchers, lines): (Vec<_>, Vec<_>) = lines
            .into_iter()
            .partition(|line| line.name.starts_with('@'));

        let outer_count = self.matchers.len();
        self.matchers.extend(matchers);
        let directives = lines
            .into_iter()
            .map(|line| self.read_directive(line, depth))
            .collect();
        self.matchers.truncate(outer_count);
        directives
    }

    /// Adds the lines of `block` to `lines`, with those of known snippets in the place of their imports.
    fn expand(
        &mut self,
        block: &'b Block<'b>,
        depth: usize,
        lines: &mut Vec<&'b Block<'b>>,
    ) -> Result<(), TooLarge> {
        if depth > MAX_DEPTH {
            return Err(TooLarge);
        }
        for line in block.inner() {
            self.charge(line)?;
            match self.definition(line) {
                // The block of an import goes to a place that only the snippet's placeholders tell.
                Some(snippet) if line.name == "import" && line.inner_count() == 0 => {
                    self.expand(snippet, depth + 1, lines)?;
                }
                _ => lines.push(line),
            }
        }
        Ok(())
    }

    fn read_directive(&mut self, line: &'b Block<'b>, depth: usize) -> Result<Directive, TooLarge> {
        match line.name {
            "bind" => self.site.binds.extend(line.arguments()),
            "tls" => self.site.has_tls = true,
            _ => {}
        }
        let kind = DirectiveKind::of(line.name);
        let (kind, inner) = match (line.name, self.definition(line)) {
            ("invoke", Some(route)) => (kind, self.read_block(route, depth + 1)?),
            // Another container or a Caddyfile has the definition.
            ("import" | "invoke", _) => (DirectiveKind::Unknown, Vec::new()),
            _ if kind.has_directives() => (kind, self.read_block(line, depth + 1)?),
            _ => (kind, Vec::new()),
        };
        Ok(Directive {
            kind,
            matcher: self.matcher_of(line)?,
            inner,
        })
    }

    /// Returns the snippet that `line` imports, or the named route that it invokes.
    fn definition(&self, line: &Block<'_>) -> Option<&'b Block<'b>> {
        let key = match line.name {
            "import" => format!("({})", line.arguments().next()?),
            "invoke" => format!("&({})", line.arguments().last()?),
            _ => return None,
        };
        self.definitions.get(key.as_str()).copied()
    }

    fn matcher_of(&mut self, line: &Block<'_>) -> Result<Matcher, TooLarge> {
        let first = line.arguments().next().unwrap_or_default();
        if !first.starts_with('@') {
            return Ok(Matcher::of_argument(first));
        }
        let definition = self.matchers.iter().rfind(|known| known.name == first);
        let Some(definition) = definition.copied() else {
            return Ok(Matcher::unknown());
        };
        let mut matcher = Matcher::default();
        for words in self.conditions(definition)? {
            match &words[..] {
                ["host", ..] => self.site.picks_names = true,
                ["not", "host", hosts @ ..] => self.site.excluded_hosts.extend(hosts),
                _ => {}
            }
            matcher.add(&words);
        }
        Ok(matcher)
    }

    /// Returns the words of each condition of a named matcher.
    fn conditions(&mut self, matcher: &'b Block<'b>) -> Result<Vec<Vec<&'b str>>, TooLarge> {
        self.charge(matcher)?;
        let text = matcher.text.trim();
        let mut conditions = match text {
            "" => Vec::new(),
            _ if text.starts_with('`') => vec![vec![text]],
            _ => vec![condition_words(matcher).collect()],
        };
        for line in matcher.inner() {
            self.charge(line)?;
            let mut words = vec![line.name];
            words.extend(condition_words(line));
            if let (["not"], [negated]) = (&words[..], &line.inner()[..]) {
                self.charge(negated)?;
                words.push(negated.name);
                words.extend(condition_words(negated));
            }
            conditions.push(words);
        }
        Ok(conditions)
    }

    fn charge(&mut self, block: &Block<'_>) -> Result<(), TooLarge> {
        let bytes = BLOCK_BYTES * (1 + block.inner_count()) + block.text.len();
        let left = self.budget.checked_sub(bytes);
        self.budget = left.unwrap_or_default();
        left.map(drop).ok_or(TooLarge)
    }
}

/// Iterates over the arguments of a condition. A wildcard with a placeholder may be that of any site.
fn condition_words<'b>(block: &'b Block<'b>) -> impl Iterator<Item = &'b str> {
    block.arguments().map(|word| {
        if word.starts_with("*.") && word.contains('{') {
            "*"
        } else {
            word
        }
    })
}
