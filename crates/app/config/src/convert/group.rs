//! Groups the occurrences of a directive in a server block, and chooses how to write them in TOML.
//!
//! A Corefile may repeat a directive or a property, and then either all occurrences apply or only
//! the last. The candidate encodings are tried in turn, and the first with the same meaning is
//! used.

use std::sync::Arc;

use portolan_corefile::diagnostic::{ConfigError, Diagnostics};
use portolan_corefile::form::{DirectiveSyntax, DirectiveTomlShape};
use portolan_corefile::key::DEFAULT_PORT;
use portolan_corefile::position::Located;
use portolan_corefile::token::{RawDirective, RawServerBlock};
use portolan_server::bind::{BindDirective, BindTarget};
use portolan_server::view;

use crate::build::build;
use crate::convert::table::RepeatedPropertyPolicy;
use crate::convert::toml::{TomlDirective, TomlServerBlock};
use crate::convert::{table, toml};
use crate::directive::{ServerBlock, form_of, root};
use crate::lint;
use crate::load::LoadOptions;

/// All occurrences of one directive in a server block.
pub(super) struct DirectiveGroup<'a> {
    /// The occurrences as written.
    written: Vec<&'a RawDirective>,
    /// The occurrences with environment references expanded.
    replaced: Vec<&'a RawDirective>,
    /// The enclosing block, with environment references expanded.
    block: &'a RawServerBlock,
    /// The default port and the environment.
    options: &'a LoadOptions<'a>,
}

impl<'a> DirectiveGroup<'a> {
    /// Groups the directives of a block by name, in order of first occurrence.
    pub(super) fn from_block(
        written: &'a RawServerBlock,
        replaced: &'a RawServerBlock,
        options: &'a LoadOptions<'a>,
    ) -> Vec<Self> {
        let mut groups: Vec<Self> = Vec::new();
        for (written, meant) in written.directives.iter().zip(&replaced.directives) {
            let same = |group: &&mut Self| {
                group
                    .replaced
                    .iter()
                    .any(|one| one.name.text == meant.name.text)
            };
            match groups.iter_mut().find(same) {
                Some(group) => {
                    group.written.push(written);
                    group.replaced.push(meant);
                }
                None => groups.push(Self {
                    written: vec![written],
                    replaced: vec![meant],
                    block: replaced,
                    options,
                }),
            }
        }
        groups
    }

    /// Returns the first candidate TOML encoding that parses back to the same settings as the
    /// Corefile directive, or an error if none does.
    pub(super) fn entry(&self) -> Result<TomlDirective, ConfigError> {
        let meant = self.evaluate(self.replaced.iter().copied().cloned().collect());
        let form = self
            .written
            .first()
            .and_then(|first| form_of(&first.name.text));
        let candidates = form.map_or_else(Vec::new, |form| self.candidates(form));
        candidates
            .into_iter()
            .find(|entry| self.evaluate_entry(entry) == meant)
            .ok_or_else(|| {
                let (name, position) = match self.written.first() {
                    Some(first) => (first.name.text.as_str(), &first.name.position),
                    None => ("", &self.block.position),
                };
                let remedy = self
                    .multi_word_reference()
                    .unwrap_or_else(|| "TOML has no equivalent for it".to_owned());
                ConfigError::parsing(
                    position,
                    format!("'{name}' cannot be written in TOML: {remedy}"),
                )
            })
    }

    /// Returns the candidate TOML encodings, most likely first.
    fn candidates(&self, form: &'static DirectiveSyntax) -> Vec<TomlDirective> {
        let env = self.options.env;
        let candidate = |written: &[&RawDirective], repeated| {
            let tables = written
                .iter()
                .map(|written| table::from_directive(form, written, repeated, env))
                .collect::<Option<Vec<_>>>()?;
            Some(TomlDirective { form, tables })
        };
        let as_one = merge_occurrences(&self.written);
        let merged: Vec<&RawDirective> = as_one.iter().collect();
        let last: Vec<&RawDirective> = self.written.last().copied().into_iter().collect();
        let counted = match form.shape {
            DirectiveTomlShape::Tables | DirectiveTomlShape::Lines => vec![self.written.clone()],
            DirectiveTomlShape::Arguments => vec![merged],
            DirectiveTomlShape::Table => vec![last, merged, self.written.clone()],
            DirectiveTomlShape::Process => vec![last, merged],
        };
        let repeated = [
            RepeatedPropertyPolicy::Combine,
            RepeatedPropertyPolicy::LastWins,
        ];
        counted
            .iter()
            .flat_map(|written| repeated.map(|repeated| candidate(written, repeated)))
            .flatten()
            .collect()
    }

    /// Builds a server block from `directives` alone, for comparison. Returns `None` if they
    /// contain errors.
    fn evaluate(&self, directives: Vec<RawDirective>) -> Option<ServerBlock> {
        let own = |name: &str| directives.iter().any(|written| written.name.text == name);
        let name = root::FORM.name();
        let mut all = Vec::new();
        if !own(name) {
            // Keep `root`, which relative paths depend on.
            let written = self.block.directives.iter();
            all.extend(written.filter(|written| written.name.text == name).cloned());
        }
        all.extend(directives);
        let block = RawServerBlock {
            keys: self.block.keys.clone(),
            directives: all,
            position: self.block.position.clone(),
        };
        let mut sink = Diagnostics::default();
        let port = self.options.default_port.unwrap_or(DEFAULT_PORT);
        let built = build(&block, port, self.options.env, &mut sink);
        let mut built = comparable(&built.value);
        built.keys.clear();
        (!sink.has_errors()).then_some(built)
    }

    /// Writes `entry` as TOML, parses it again and evaluates the result. Returns `None` on errors.
    fn evaluate_entry(&self, entry: &TomlDirective) -> Option<ServerBlock> {
        let mut server = TomlServerBlock::new(&self.block.keys);
        let mut process = Vec::new();
        if entry.is_for_process() {
            process.push(entry.clone());
        } else {
            server.entries.push(entry.clone());
        }
        let text = toml::write(&process, &[server]);
        let mut sink = Diagnostics::default();
        let file = Arc::from("");
        let mut blocks = crate::toml::parse(&file, &text, self.options.env, &mut sink);
        if sink.has_errors() {
            return None;
        }
        lint::lint_blocks(&mut blocks, &mut sink);
        self.evaluate(blocks.pop()?.directives)
    }

    /// Returns a message that names an environment reference that expands to several words, if
    /// there is one.
    fn multi_word_reference(&self) -> Option<String> {
        let mut words = self.written.iter().flat_map(|written| {
            let lines = written.block.iter().flatten();
            written
                .arguments
                .iter()
                .chain(lines.flat_map(|line| &line.arguments))
        });
        let word = words.find(|word| table::expands_to_several(word, self.options.env))?;
        let text = &word.text;
        let position = &word.position;
        Some(format!(
            "{text} at {position} expands to several words; replace the reference with its value"
        ))
    }
}

/// Merges all occurrences of a directive into one. Returns `None` if there are none.
fn merge_occurrences(written: &[&RawDirective]) -> Option<RawDirective> {
    let mut all = RawDirective {
        name: written.first()?.name.clone(),
        arguments: Vec::new(),
        block: None,
    };
    for directive in written {
        all.arguments.extend(directive.arguments.iter().cloned());
        if let Some(lines) = &directive.block {
            let block = all.block.get_or_insert_default();
            block.extend(lines.iter().cloned());
        }
    }
    Some(all)
}

/// Returns a copy of a block with repeated `bind` directives and view conditions merged, so that
/// its Corefile and TOML forms compare equal.
pub(super) fn comparable(block: &ServerBlock) -> ServerBlock {
    let mut block = block.clone();
    if let Some(bind) = merge_binds(&block.bind) {
        block.bind = vec![bind];
    }
    if let Some(view) = &mut block.view
        && let [first, others @ ..] = &*view.conditions
    {
        let joined = others.iter().fold(first.clone(), |all, one| {
            view::join_conditions([all.as_str(), one])
        });
        view.value.conditions = vec![joined];
    }
    block
}

/// Merges several `bind` directives into one. Returns `None` if there are none, or if one's
/// `except` could exclude an address of another.
fn merge_binds(written: &[Located<BindDirective>]) -> Option<Located<BindDirective>> {
    let mut all = written.first()?.clone();
    all.value = BindDirective {
        addresses: written
            .iter()
            .flat_map(|bind| bind.addresses.clone())
            .collect(),
        except: written
            .iter()
            .flat_map(|bind| bind.except.clone())
            .collect(),
    };
    let is_clear = |bind: &Located<BindDirective>, out: &BindTarget| {
        let is_other = |own: &BindTarget| matches!(own, BindTarget::Address { .. }) && own != out;
        bind.except.contains(out) || bind.addresses.iter().all(is_other)
    };
    let is_same = written
        .iter()
        .all(|bind| all.except.iter().all(|out| is_clear(bind, out)));
    is_same.then_some(all)
}
