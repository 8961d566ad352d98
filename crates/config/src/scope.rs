//! What the setup of a directive may see and use.

use std::path::Path;
use std::path::PathBuf;

use portolan_proto::Name;

use crate::diagnostic::ConfigError;
use crate::diagnostic::Extent;
use crate::diagnostic::Sink;
use crate::environment::Env;
use crate::form::Form;
use crate::form::INTO_BRACES;
use crate::position::Position;
use crate::token::Directive;
use crate::token::RawBlock;
use crate::token::Token;
use crate::words::Plugin;
use crate::words::Words;

/// The surroundings of a directive.
pub(crate) struct Scope<'a> {
    /// The directive.
    pub(crate) plugin: Plugin,
    /// The zones of its server block.
    pub(crate) zones: &'a [Name],
    /// Where relative paths begin.
    pub(crate) root: &'a Path,
    /// The environment.
    pub(crate) env: Env<'a>,
    /// Takes what is wrong.
    pub(crate) sink: &'a mut Sink,
}

/// What every setup of a block shares.
pub(crate) struct Setup<'a> {
    /// The block as written.
    pub(crate) raw: &'a RawBlock,
    /// Whether a word is the name of any directive.
    pub(crate) is_directive: fn(&str) -> bool,
    /// Its zones.
    pub(crate) zones: &'a [Name],
    /// Where relative paths begin.
    pub(crate) root: &'a Path,
    /// The environment.
    pub(crate) env: Env<'a>,
    /// Takes what is wrong.
    pub(crate) sink: &'a mut Sink,
}

// === impl Scope ===

impl Scope<'_> {
    /// The one occurrence of a directive that may not be repeated.
    pub(crate) fn once<'d>(&mut self, written: &[&'d Directive]) -> Option<&'d Directive> {
        let (first, others) = written.split_first()?;
        for other in others {
            self.error_at(
                &other.name,
                "this plugin can only be used once per Server Block",
            );
        }
        Some(first)
    }

    /// The last of several occurrences of a directive, the one that counts.
    pub(crate) fn last<'d>(&mut self, written: &[&'d Directive]) -> Option<&'d Directive> {
        let (last, others) = written.split_last()?;
        for other in others {
            let message = format!(
                "this '{}' has no effect: another one at {} replaces it",
                self.plugin.name(),
                last.name.position
            );
            if other.says_the_same(last) {
                self.sink.warn(&other.name.position, message);
            } else {
                self.warn_ignored(&other.name, Extent::Whole, message);
            }
        }
        Some(last)
    }

    /// Says that arguments of a directive that has properties alone are not
    /// read.
    pub(crate) fn warn_of_arguments(&mut self, directive: &Directive) {
        for token in &directive.arguments {
            let (plugin, word) = (self.plugin.name(), &token.text);
            let mut message = format!("argument '{word}' has no effect: {plugin} takes none");
            if self.plugin.form.has_property(word) {
                message.push_str(&format!("; {INTO_BRACES}"));
            }
            self.warn_ignored(token, Extent::Part, message);
        }
    }

    /// Reads a directive's block line by line.
    ///
    /// `read` is called with the name of a property as the current word. What
    /// it leaves unread is taken as a further property, as CoreDNS does it:
    /// `{ max_fails 2 expire 5s }` is two properties on a line.
    pub(crate) fn properties(
        &mut self,
        directive: &Directive,
        mut read: impl FnMut(&mut Words<'_>, &mut Self) -> Result<(), ConfigError>,
    ) {
        for property in directive.block.iter().flatten() {
            let mut words = Words::property(self.plugin, property);
            let mut more = true;
            while more {
                if let Err(error) = read(&mut words, self) {
                    self.sink.error(error);
                    break;
                }
                more = words.take_property().is_some();
            }
        }
    }

    /// Checks that a directive has no properties.
    pub(crate) fn no_properties(&mut self, directive: &Directive) {
        self.properties(directive, |words, _| Err(words.unknown_property()));
    }

    /// The zones that words stand for, or the block's if there are none.
    pub(crate) fn zones_or_own(
        &mut self,
        words: &Words<'_>,
        tokens: &[Token],
    ) -> Result<Vec<Name>, ConfigError> {
        if tokens.is_empty() {
            let at = &words.current().position;
            let fits = self.sink.count_zones(self.zones.len(), at);
            Ok(if fits {
                self.zones.to_vec()
            } else {
                Vec::new()
            })
        } else {
            words.zones(tokens)
        }
    }

    /// The path that a word stands for.
    pub(crate) fn path(&self, text: &str) -> PathBuf {
        self.root.join(text)
    }

    /// A variable of the environment that is set and not empty.
    pub(crate) fn variable(&self, name: &str) -> Option<String> {
        self.env.value(name).filter(|value| !value.is_empty())
    }

    /// Notes a mistake in a word.
    pub(crate) fn error_at(&mut self, token: &Token, message: impl Into<String>) {
        self.error_in(&token.position, message);
    }

    /// Notes a mistake at a place.
    pub(crate) fn error_in(&mut self, position: &Position, message: impl Into<String>) {
        self.sink
            .error(ConfigError::plugin(self.plugin.name(), position, message));
    }
}

// === impl Setup ===

impl Setup<'_> {
    /// Runs the setup of one directive over its occurrences.
    pub(crate) fn run<T>(
        &mut self,
        form: &'static Form,
        setup: impl FnOnce(&mut Scope<'_>, &[&Directive]) -> T,
    ) -> T {
        let written: Vec<&Directive> = self
            .raw
            .directives
            .iter()
            .filter(|directive| directive.name.text == form.name())
            .collect();
        let mut scope = Scope {
            plugin: Plugin {
                form,
                is_directive: self.is_directive,
            },
            zones: self.zones,
            root: self.root,
            env: self.env,
            sink: &mut *self.sink,
        };
        setup(&mut scope, &written)
    }
}
