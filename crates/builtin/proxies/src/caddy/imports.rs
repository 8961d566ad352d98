//! Expands the imports of a Caddyfile: snippets and files, with their arguments and blocks.

use std::collections::{HashMap, HashSet};
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;

use super::address::unknown_part;
use super::syntax::{CaddyFile, Line, WORD_BYTES, Word, replace_placeholders};
use crate::MAX_DEPTH;
use crate::expansion::{BYTES_PER_COST, ExpansionBudget, FILE_COST};
use crate::findings::{Findings, OmissionCause};
use crate::includes::IncludeFault;
use crate::layout::Layout;
use crate::site::Place;
use crate::tree::{ConfigFile, ConfigTree};

/// A walk through the files of one configuration, in the order in which Caddy reads them.
pub(super) struct ImportExpander<'w, 't> {
    tree: &'t ConfigTree,
    findings: &'w mut Findings<'t>,
    budget: &'w ExpansionBudget,
    snippets: HashMap<String, Rc<[Line<'t>]>>,
    /// The files that have been read at least once.
    read_files: HashSet<&'t Arc<str>>,
    /// The number of blocks and imports around the current line.
    expansion_depth: usize,
    /// The number of blocks around it.
    block_depth: usize,
    /// The cost of the current site, whose lines are in the memory. A short word costs 1.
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
    /// Whether it is a snippet, or a file that has been read before.
    is_repeated: bool,
}

/// The receiver of expanded lines.
type Output<'o, 't> = &'o mut dyn FnMut(Line<'t>);

/// The maximum number of blocks and imports around a line.
const MAX_EXPANSION_DEPTH: usize = 2 * MAX_DEPTH;

/// The limit on the memory for one site.
const MAX_SITE_COST: usize = 300_000;

/// The memory that the lines of a site take for each unit of their cost. A word and its line cost one each.
const EXPANDED_BYTES: usize = WORD_BYTES / 2;

impl<'w, 't> ImportExpander<'w, 't> {
    pub(super) fn new(
        tree: &'t ConfigTree,
        findings: &'w mut Findings<'t>,
        budget: &'w ExpansionBudget,
    ) -> Self {
        Self {
            tree,
            findings,
            budget,
            snippets: HashMap::new(),
            read_files: HashSet::new(),
            expansion_depth: 0,
            block_depth: 0,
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
            self.charge(1, import);
            if let Some(cause) = self.exhaustion(import) {
                if let Some(word) = line.words.first() {
                    self.findings.omit(cause, word.place());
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
                let cost = cost_of(inner);
                self.budget.spend(cost, import.is_repeated);
                self.budget.hold(cost * WORD_BYTES);
                self.snippets.insert(name.to_owned(), inner.into());
                return;
            }
            if let Some(lines) = self.block_for(word, import) {
                // A snippet can use its block any number of times.
                let outer = Import {
                    is_repeated: true,
                    ..import.outer.copied().unwrap_or_default()
                };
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
                is_repeated: true,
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
            self.budget
                .release(std::mem::take(&mut self.site_cost) * EXPANDED_BYTES);
        }
        // A line whose placeholders stand for nothing is no gap.
        if !line.is_gap() || self.exhaustion(import).is_some() {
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
            let pattern = self.findings.root().beside(target.file, &target.text);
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
        let is_repeated = import.outer.is_some_and(|outer| outer.is_repeated);
        self.budget.spend(FILE_COST, is_repeated);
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
            let import = Import {
                name: path,
                is_repeated: self.read_files.contains(path),
                ..import
            };
            self.budget.spend(1, import.is_repeated);
            if let Some(cause) = self.exhaustion(&import) {
                self.findings.omit(cause, place.clone());
                return output(Line::GAP);
            }
            match self.tree.files.get(path) {
                // An empty file may be about to be written.
                Some(ConfigFile::Caddy(file)) if file.size() > 0 => {
                    self.import_file(path, file, place, &import, output);
                }
                _ => output(Line::GAP),
            }
        }
    }

    fn import_file(
        &mut self,
        path: &'t Arc<str>,
        file: &'t CaddyFile,
        place: &Place,
        import: &Import<'_, 't>,
        output: Output<'_, 't>,
    ) {
        if self.read_files.insert(path) {
            self.budget.earn(file.cost());
            self.add_defaults(path, file);
        }
        self.budget.spend(file.cost(), import.is_repeated);
        self.budget.hold(file.lines_memory());
        match self.exhaustion(import) {
            Some(cause) => {
                self.findings.omit(cause, place.clone());
                output(Line::GAP);
            }
            None => self.enter(&file.lines(path), place, import, output),
        }
        self.budget.release(file.lines_memory());
    }

    /// Asks for the variables whose defaults a file uses, and reports those that may hide a name.
    fn add_defaults(&mut self, path: &Arc<str>, file: &CaddyFile) {
        let has_container = self.findings.root().inputs.container.is_some();
        for default in &file.defaults {
            self.findings.want_variable(&default.variable);
            if default.is_localhost && !has_container {
                let cause = OmissionCause::LocalDefault(default.variable.to_string());
                self.findings.omit(cause, Place::new(path, default.line));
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
    fn block_for<'i>(&self, word: &Word<'_>, import: &Import<'i, 't>) -> Option<&'i [Line<'t>]> {
        if word.text == "{block}" {
            return Some(import.block);
        }
        let line = self.keyed_line(word.between("{blocks.", "}")?, import)?;
        line.block.as_deref()
    }

    /// Returns the line of an import's block that starts with `key`.
    fn keyed_line<'i>(&self, key: &str, import: &Import<'i, 't>) -> Option<&'i Line<'t>> {
        self.budget.spend(import.block.len(), import.is_repeated);
        import.block.iter().find(|line| line.first_word() == key)
    }

    /// Replaces the placeholders for the arguments of an import.
    fn with_arguments(&mut self, words: &[Word<'t>], import: &Import<'_, 't>) -> Vec<Word<'t>> {
        let mut result = Vec::new();
        for word in words {
            if let Some(cause) = self.exhaustion(import) {
                self.findings.omit(cause, word.place());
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
            let cost = result.iter().skip(count_before).map(word_cost).sum();
            self.charge(cost, import);
        }
        result
    }

    /// Counts a part of the current site.
    fn charge(&mut self, cost: usize, import: &Import<'_, 't>) {
        self.budget.spend(cost, import.is_repeated);
        self.budget.hold(cost * EXPANDED_BYTES);
        self.site_cost += cost;
    }

    /// Returns the reason why no more lines of an import may be expanded, if there is one.
    fn exhaustion(&self, import: &Import<'_, 't>) -> Option<OmissionCause> {
        if self.expansion_depth > MAX_EXPANSION_DEPTH || self.site_cost > MAX_SITE_COST {
            return Some(OmissionCause::TooComplex);
        }
        self.budget.exhaustion(import.is_repeated)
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
