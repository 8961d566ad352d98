//! What the setup of a directive may see and use.

use std::path::Path;
use std::path::PathBuf;

use portolan_proto::Name;

use crate::diagnostic::ConfigError;
use crate::diagnostic::Diagnostics;
use crate::diagnostic::IgnoredExtent;
use crate::environment::Env;
use crate::form::DirectiveForm;
use crate::form::MISPLACED_PROPERTY_HINT;
use crate::position::SourcePosition;
use crate::token::RawBlock;
use crate::token::RawDirective;
use crate::token::Token;
use crate::words::ArgumentCursor;
use crate::words::DirectiveInfo;

/// The surroundings of a directive.
pub(crate) struct DirectiveScope<'a> {
    /// The directive.
    pub(crate) plugin: DirectiveInfo,
    /// The zones of its server block.
    pub(crate) zones: &'a [Name],
    /// Where relative paths begin.
    pub(crate) root: &'a Path,
    /// The environment.
    pub(crate) env: Env<'a>,
    /// Takes what is wrong.
    pub(crate) sink: &'a mut Diagnostics,
}

/// What every setup of a block shares.
pub(crate) struct BlockSetup<'a> {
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
    pub(crate) sink: &'a mut Diagnostics,
}

// === impl Scope ===

impl DirectiveScope<'_> {
    /// The one occurrence of a directive that may not be repeated.
    pub(crate) fn once<'d>(&mut self, written: &[&'d RawDirective]) -> Option<&'d RawDirective> {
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
    pub(crate) fn last<'d>(&mut self, written: &[&'d RawDirective]) -> Option<&'d RawDirective> {
        let (last, others) = written.split_last()?;
        for other in others {
            let message = format!(
                "this '{}' has no effect: another one at {} replaces it",
                self.plugin.name(),
                last.name.position
            );
            if other.has_same_tokens(last) {
                self.sink.warn(&other.name.position, message);
            } else {
                self.warn_ignored(&other.name, IgnoredExtent::Whole, message);
            }
        }
        Some(last)
    }

    /// Says that arguments of a directive that has properties alone are not
    /// read.
    pub(crate) fn warn_of_arguments(&mut self, directive: &RawDirective) {
        for token in &directive.arguments {
            let (plugin, word) = (self.plugin.name(), &token.text);
            let mut message = format!("argument '{word}' has no effect: {plugin} takes none");
            if self.plugin.form.has_property(word) {
                message.push_str(&format!("; {MISPLACED_PROPERTY_HINT}"));
            }
            self.warn_ignored(token, IgnoredExtent::Part, message);
        }
    }

    /// Reads a directive's block line by line.
    ///
    /// `read` is called with the name of a property as the current word. What
    /// it leaves unread is taken as a further property, as CoreDNS does it:
    /// `{ max_fails 2 expire 5s }` is two properties on a line.
    pub(crate) fn properties(
        &mut self,
        directive: &RawDirective,
        mut read: impl FnMut(&mut ArgumentCursor<'_>, &mut Self) -> Result<(), ConfigError>,
    ) {
        for property in directive.block.iter().flatten() {
            let mut words = ArgumentCursor::property(self.plugin, property);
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
    pub(crate) fn no_properties(&mut self, directive: &RawDirective) {
        self.properties(directive, |words, _| Err(words.unknown_property()));
    }

    /// The zones that words stand for, or the block's if there are none.
    pub(crate) fn zones_or_own(
        &mut self,
        words: &ArgumentCursor<'_>,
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
    pub(crate) fn error_in(&mut self, position: &SourcePosition, message: impl Into<String>) {
        self.sink
            .error(ConfigError::plugin(self.plugin.name(), position, message));
    }
}

// === impl Setup ===

impl BlockSetup<'_> {
    /// Runs the setup of one directive over its occurrences.
    pub(crate) fn run<T>(
        &mut self,
        form: &'static DirectiveForm,
        setup: impl FnOnce(&mut DirectiveScope<'_>, &[&RawDirective]) -> T,
    ) -> T {
        let written: Vec<&RawDirective> = self
            .raw
            .directives
            .iter()
            .filter(|directive| directive.name.text == form.name())
            .collect();
        let mut scope = DirectiveScope {
            plugin: DirectiveInfo {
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
