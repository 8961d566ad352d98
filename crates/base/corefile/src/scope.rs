//! The context in which directives are parsed, with helpers for common patterns.

use std::path::{Path, PathBuf};

use portolan_proto::Name;

use crate::diagnostic::{ConfigError, Diagnostics, IgnoredDirectiveExtent};
use crate::environment::Env;
use crate::form::{DirectiveSyntax, MISPLACED_PROPERTY_HINT};
use crate::position::SourcePosition;
use crate::repetition::SingleValues;
use crate::token::{RawDirective, RawServerBlock, Token};
use crate::words::{ArgumentCursor, DirectiveDescriptor, read_boolean};

/// The context available while one directive of a server block is parsed.
pub struct DirectiveParseContext<'a> {
    /// The directive that is being read.
    pub plugin: DirectiveDescriptor,
    /// The zones of the server block.
    pub zones: &'a [Name],
    /// The base directory for relative paths.
    pub root: &'a Path,
    /// The environment variables.
    pub env: Env<'a>,
    /// The collector of errors and warnings.
    pub sink: &'a mut Diagnostics,
}

/// The state shared by the setup functions of all directives in a server block.
pub struct ServerBlockSetup<'a> {
    /// The server block as it is written.
    pub raw: &'a RawServerBlock,
    /// Returns whether a word is the name of a directive.
    pub is_directive: fn(&str) -> bool,
    /// The zones of the server block.
    pub zones: &'a [Name],
    /// The base directory for relative paths.
    pub root: &'a Path,
    /// The environment variables.
    pub env: Env<'a>,
    /// The collector of errors and warnings.
    pub sink: &'a mut Diagnostics,
}

impl DirectiveParseContext<'_> {
    /// Returns the first occurrence of a directive that must not be repeated, or `None` if it is
    /// absent. Reports an error for each further occurrence.
    pub fn once<'d>(&mut self, written: &[&'d RawDirective]) -> Option<&'d RawDirective> {
        let (first, others) = written.split_first()?;
        for other in others {
            self.error_at(
                &other.name,
                "this plugin can only be used once per Server Block",
            );
        }
        Some(first)
    }

    /// Returns the last occurrence of a directive, and warns that it replaces the earlier ones.
    pub fn last<'d>(&mut self, written: &[&'d RawDirective]) -> Option<&'d RawDirective> {
        let (last, others) = written.split_last()?;
        for other in others {
            let message = format!(
                "this '{}' has no effect: another one at {} replaces it; merge them, or remove one",
                self.plugin.name(),
                last.name.position
            );
            if other.has_same_tokens(last) {
                self.sink.warn(&other.name.position, message);
            } else {
                self.warn_ignored(&other.name, IgnoredDirectiveExtent::Whole, message);
            }
        }
        Some(last)
    }

    /// Warns that arguments are ignored, for a directive that accepts only properties.
    pub fn warn_of_arguments(&mut self, directive: &RawDirective) {
        for token in &directive.arguments {
            let plugin = self.plugin.name();
            let word = &token.text;
            let mut message = format!("argument '{word}' has no effect: {plugin} takes none");
            if self.plugin.form.has_property(word) {
                message.push_str(&format!("; {MISPLACED_PROPERTY_HINT}"));
            }
            self.warn_ignored(token, IgnoredDirectiveExtent::Part, message);
        }
    }

    /// Parses a directive's block line by line.
    ///
    /// `read` is called with the property's name as the current token. As in CoreDNS, tokens that
    /// it leaves unread start another property: `{ max_fails 2 expire 5s }` is two properties on
    /// one line.
    ///
    /// If a property with a [single value](crate::form::PropertySyntax::is_single) is repeated,
    /// `read` must keep the last value. Each earlier one that differs causes a warning.
    /// Values are compared as text, so `1m` and `60s` differ.
    pub fn properties(
        &mut self,
        directive: &RawDirective,
        read: impl FnMut(&mut ArgumentCursor<'_>, &mut Self) -> Result<(), ConfigError>,
    ) {
        self.merged_properties(&[directive], read);
    }

    /// Parses the blocks of several occurrences of a directive as if they were one block. See
    /// [`properties`](Self::properties).
    pub fn merged_properties(
        &mut self,
        directives: &[&RawDirective],
        mut read: impl FnMut(&mut ArgumentCursor<'_>, &mut Self) -> Result<(), ConfigError>,
    ) {
        let mut single_values = SingleValues::default();
        let blocks = directives.iter().flat_map(|directive| &directive.block);
        for property in blocks.flatten() {
            let mut words = ArgumentCursor::property(self.plugin, property);
            let mut next = Some(&property.name);
            while let Some(name) = next {
                let unread = words.unread();
                if let Err(error) = read(&mut words, self) {
                    self.sink.error(error);
                    break;
                }
                let (arguments, _) = unread.split_at(unread.len() - words.remaining());
                single_values.record(self.plugin.form, name, arguments);
                next = words.take_property();
            }
        }
        single_values.warn_of_replaced(self);
    }

    /// Reports an error for every property of a directive that accepts none.
    pub fn no_properties(&mut self, directive: &RawDirective) {
        self.properties(directive, |words, _| Err(words.unknown_property()));
    }

    /// Parses `tokens` as zones, or returns the server block's zones if `tokens` is empty.
    pub fn zones_or_own(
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

    /// Resolves a path against the block's `root` directory.
    pub fn path(&self, text: &str) -> PathBuf {
        self.root.join(text)
    }

    /// Returns the value of an environment variable, or `None` if it is unset or empty.
    pub fn variable(&self, name: &str) -> Option<String> {
        self.env.value(name).filter(|value| !value.is_empty())
    }

    /// Returns the value of a boolean environment variable, or `None` if it is unset or empty.
    pub fn boolean_variable(&mut self, name: &str, position: &SourcePosition) -> Option<bool> {
        Some(read_boolean(
            name,
            &self.variable(name)?,
            position,
            self.sink,
        ))
    }

    /// Reports an error at a token.
    pub fn error_at(&mut self, token: &Token, message: impl Into<String>) {
        self.error_in(&token.position, message);
    }

    /// Reports an error at a position.
    pub fn error_in(&mut self, position: &SourcePosition, message: impl Into<String>) {
        self.sink
            .error(ConfigError::plugin(self.plugin.name(), position, message));
    }
}

impl ServerBlockSetup<'_> {
    /// Calls `setup` with all occurrences in the block of the directive that `form` describes.
    pub fn run<T>(
        &mut self,
        form: &'static DirectiveSyntax,
        setup: impl FnOnce(&mut DirectiveParseContext<'_>, &[&RawDirective]) -> T,
    ) -> T {
        let written: Vec<&RawDirective> = self
            .raw
            .directives
            .iter()
            .filter(|directive| directive.name.text == form.name())
            .collect();
        let mut scope = DirectiveParseContext {
            plugin: DirectiveDescriptor {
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
