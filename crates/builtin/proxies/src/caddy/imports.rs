//! Expands the imports of a Caddyfile: snippets and files, with their arguments and blocks.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use super::address::unknown_part;
use super::syntax::{Line, Word, replace_placeholders};
use crate::MAX_DEPTH;
use crate::findings::{Findings, OmissionCause};
use crate::includes::IncludeFault;
use crate::layout::Layout;
use crate::site::Place;
use crate::tree::{ConfigFile, ConfigTree};

/// A walk through the files of one configuration, in the order in which Caddy reads them.
pub(super) struct ImportExpander<'w, 't> {
    tree: &'t ConfigTree,
    findings: &'w mut Findings<'t>,
    snippets: HashMap<String, Rc<[Line<'t>]>>,
    /// The number of blocks and imports around the current line.
    expansion_depth: usize,
    /// The number of blocks around it.
    block_depth: usize,
    /// The cost of the walk so far, and that of the current site. A short word costs 1.
    total_cost: usize,
    site_cost: usize,
}

/// An import whose lines are being expanded.
#[derive(Clone, Copy, Default)]
struct Import<'i, 't> {
    /// The name of the snippet, or the path of the file.
    name: &'i str,
    arguments: &'i [Word<'t>],
    /// The lines for `{block}`, which belong to `outer`.
    block: &'i [Line<'t>],
    outer: Option<&'i Self>,
}

/// The receiver of expanded lines.
type Output<'o, 't> = &'o mut dyn FnMut(Line<'t>);

/// The maximum number of blocks and imports around a line.
const MAX_EXPANSION_DEPTH: usize = 2 * MAX_DEPTH;

/// The limit on the time of a walk. Snippets that import each other repeatedly could otherwise take
/// exponential time.
const MAX_TOTAL_COST: usize = 10_000_000;

/// The limit on the memory for one site.
const MAX_SITE_COST: usize = 300_000;

/// The number of bytes of a word or a file that cost as much as a short word.
const BYTES_PER_COST: usize = 32;

impl<'w, 't> ImportExpander<'w, 't> {
    pub(super) fn new(tree: &'t ConfigTree, findings: &'w mut Findings<'t>) -> Self {
        Self {
            tree,
            findings,
            snippets: HashMap::new(),
            expansion_depth: 0,
            block_depth: 0,
            total_cost: 0,
            site_cost: 0,
        }
    }

    /// Passes each top-level line of a configuration to `output`, except the definitions of snippets.
    pub(super) fn expand_entries(mut self, layout: &Layout, output: Output<'_, 't>) {
        for entry in &layout.entries {
            let place = layout.place(entry);
            self.import_files(layout.pattern(entry), &place, Import::default(), output);
        }
    }

    fn expand(&mut self, lines: &[Line<'t>], import: &Import<'_, 't>, output: Output<'_, 't>) {
        self.expansion_depth += 1;
        for line in lines {
            self.charge(1);
            if self.expansion_depth > MAX_EXPANSION_DEPTH || self.is_exhausted() {
                if let Some(word) = line.words.first() {
                    self.findings.omit(OmissionCause::TooComplex, word.place());
                }
                output(Line::GAP);
                break;
            }
            self.expand_line(line, import, output);
        }
        self.expansion_depth -= 1;
    }

    fn expand_line(&mut self, line: &Line<'t>, import: &Import<'_, 't>, output: Output<'_, 't>) {
        if line.is_gap() {
            return output(Line::GAP);
        }
        let inner = line.block.as_deref().unwrap_or_default();
        if let [word] = &line.words[..] {
            if self.block_depth == 0
                && let Some(name) = word.between("(", ")")
            {
                self.charge(cost_of(inner));
                self.snippets.insert(name.to_owned(), inner.into());
                return;
            }
            if let Some(lines) = self.block_for(word, import) {
                let outer = import.outer.copied().unwrap_or_default();
                return self.expand(lines, &outer, output);
            }
        }

        let words = self.with_arguments(&line.words, import);
        if let [directive, target, arguments @ ..] = &words[..]
            && directive.text == "import"
        {
            let next = Import {
                name: &target.text,
                arguments,
                block: inner,
                outer: Some(import),
            };
            return self.import(target, next, output);
        }

        let block = line.block.as_ref().map(|inner| {
            let mut lines = Vec::new();
            self.block_depth += 1;
            self.expand(inner, import, &mut |line| lines.push(line));
            self.block_depth -= 1;
            lines
        });
        let line = Line { words, block };
        // The receiver keeps only the names of a site.
        if self.block_depth == 0 && line.starts_site() {
            self.site_cost = 0;
        }
        // A line whose placeholders stand for nothing is no gap.
        if !line.is_gap() || self.is_exhausted() {
            output(line);
        }
    }

    /// Expands the snippet or the files that `target` names.
    fn import(&mut self, target: &Word<'t>, import: Import<'_, 't>, output: Output<'_, 't>) {
        let place = target.place();
        if let Some(lines) = self.snippets.get(&*target.text).cloned() {
            self.enter(&lines, &place, &import, output);
        } else if let Some(cause) = unknown_part(&target.text) {
            self.findings.omit(cause, place);
            output(Line::GAP);
        } else {
            let pattern = Path::new(&**target.file).with_file_name(&*target.text);
            self.import_files(pattern, &place, import, output);
        }
    }

    fn import_files(
        &mut self,
        pattern: PathBuf,
        place: &Place,
        import: Import<'_, 't>,
        output: Output<'_, 't>,
    ) {
        let listing = self.findings.include(pattern);
        // A missing main file is reported as a path without sites.
        let is_main_file = import.outer.is_none();
        if let Some(fault) = listing.fault
            && (fault == IncludeFault::Outside || !is_main_file)
        {
            self.findings.omit_import(fault, place.clone());
        }
        // The only file of a pattern may be about to be written again.
        if listing.fault.is_some() || listing.is_partial || listing.files.is_empty() {
            output(Line::GAP);
        }
        for path in &listing.files {
            if self.is_exhausted() {
                self.findings.omit(OmissionCause::TooComplex, place.clone());
                return output(Line::GAP);
            }
            self.total_cost += 1;
            // An empty file may be about to be written.
            if let Some(ConfigFile::Caddy(file)) = self.tree.files.get(path)
                && file.size() > 0
            {
                self.total_cost += file.size() / BYTES_PER_COST;
                let import = Import {
                    name: path,
                    ..import
                };
                self.enter(&file.lines(path), place, &import, output);
            } else {
                output(Line::GAP);
            }
        }
    }

    /// Expands the lines of a snippet or a file, unless it is already being expanded.
    fn enter(
        &mut self,
        lines: &[Line<'t>],
        place: &Place,
        import: &Import<'_, 't>,
        output: Output<'_, 't>,
    ) {
        let mut outer = std::iter::successors(import.outer, |import| import.outer);
        if outer.any(|outer| outer.name == import.name) {
            self.findings.omit(OmissionCause::Loop, place.clone());
        } else {
            self.expand(lines, import, output);
        }
    }

    /// Returns the lines that `word` stands for, if it is `{block}`, or `{blocks.KEY}` for a key with a block.
    fn block_for<'i>(
        &mut self,
        word: &Word<'_>,
        import: &Import<'i, 't>,
    ) -> Option<&'i [Line<'t>]> {
        if word.text == "{block}" {
            return Some(import.block);
        }
        let line = self.keyed_line(word.between("{blocks.", "}")?, import)?;
        line.block.as_deref()
    }

    /// Returns the line of an import's block that starts with `key`.
    fn keyed_line<'i>(&mut self, key: &str, import: &Import<'i, 't>) -> Option<&'i Line<'t>> {
        self.total_cost += import.block.len();
        import.block.iter().find(|line| line.first_word() == key)
    }

    /// Replaces the placeholders for the arguments of an import.
    fn with_arguments(&mut self, words: &[Word<'t>], import: &Import<'_, 't>) -> Vec<Word<'t>> {
        let mut result = Vec::new();
        for word in words {
            if self.is_exhausted() {
                self.findings.omit(OmissionCause::TooComplex, word.place());
                return Vec::new();
            }
            let count_before = result.len();
            if let Some(arguments) = argument_range(word, import.arguments) {
                result.extend_from_slice(arguments);
            } else if let Some(key) = word.between("{blocks.", "}") {
                let line = self.keyed_line(key, import);
                result.extend(line.iter().flat_map(|line| &line.words).skip(1).cloned());
            } else {
                result.push(with_single_arguments(word, import.arguments));
            }
            self.charge(result.iter().skip(count_before).map(word_cost).sum());
        }
        result
    }

    fn charge(&mut self, cost: usize) {
        self.total_cost += cost;
        self.site_cost += cost;
    }

    fn is_exhausted(&self) -> bool {
        self.total_cost > MAX_TOTAL_COST || self.site_cost > MAX_SITE_COST
    }
}

/// Returns the arguments that a word such as `{args[1:]}` stands for.
fn argument_range<'a, 't>(word: &Word<'_>, arguments: &'a [Word<'t>]) -> Option<&'a [Word<'t>]> {
    let (start, end) = word.between("{args[", "]}")?.split_once(':')?;
    let bound = |text: &str, default| match text {
        "" => Some(default),
        _ => text.parse().ok(),
    };
    arguments.get(bound(start, 0)?..bound(end, arguments.len())?)
}

/// Replaces `{args[0]}` and the older `{args.0}`. The result has the position of the first argument in it,
/// because that is where people add and remove the site.
fn with_single_arguments<'t>(word: &Word<'t>, arguments: &[Word<'t>]) -> Word<'t> {
    let mut first_used = None;
    let text = replace_placeholders(&word.text, "{args", |reference| {
        let index = reference
            .strip_prefix('.')
            .or_else(|| reference.strip_circumfix('[', ']'))?;
        let argument = arguments.get(index.parse::<usize>().ok()?)?;
        first_used.get_or_insert(argument);
        Some(&argument.text)
    });
    match first_used {
        Some(argument) => Word {
            text: text.into_owned().into(),
            file: argument.file,
            line: argument.line,
        },
        None => word.clone(),
    }
}

fn cost_of(lines: &[Line<'_>]) -> usize {
    let line_cost = |line: &Line<'_>| line.words.len() + line.block.as_deref().map_or(0, cost_of);
    lines.iter().map(line_cost).sum()
}

fn word_cost(word: &Word<'_>) -> usize {
    1 + word.text.len() / BYTES_PER_COST
}
