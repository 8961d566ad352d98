//! Warnings about values that a later line replaces.
//!
//! [`DirectiveParseContext::properties`] gives them for every property that has a single value,
//! so a parser only has to overwrite that value, and to extend a list.

use std::collections::BTreeMap;

use crate::diagnostic::IgnoredDirectiveExtent;
use crate::form::{DirectiveSyntax, PropertySyntax, TomlValueKind};
use crate::scope::DirectiveParseContext;
use crate::token::Token;

/// The occurrences of a directive's single-valued properties, in the order in which they were read.
#[derive(Default)]
pub(crate) struct SingleValues<'d>(Vec<PropertyOccurrence<'d>>);

struct PropertyOccurrence<'d> {
    syntax: &'static PropertySyntax,
    name: &'d Token,
    arguments: &'d [Token],
}

impl<'d> SingleValues<'d> {
    /// Records a property that has been read, if `form` gives it a single value.
    pub(crate) fn record(
        &mut self,
        form: &'static DirectiveSyntax,
        name: &'d Token,
        arguments: &'d [Token],
    ) {
        let syntax = form
            .properties
            .iter()
            .find(|syntax| syntax.is_single && syntax.name() == name.text);
        self.0.extend(syntax.map(|syntax| PropertyOccurrence {
            syntax,
            name,
            arguments,
        }));
    }

    /// Warns of each occurrence that differs from the last one of its property.
    pub(crate) fn warn_of_replaced(&self, scope: &mut DirectiveParseContext<'_>) {
        let mut last = BTreeMap::new();
        for occurrence in &self.0 {
            last.insert(occurrence.syntax.name(), occurrence);
        }
        for occurrence in &self.0 {
            if let Some(used) = last.get(occurrence.syntax.name())
                && !used.texts().eq(occurrence.texts())
            {
                scope.warn_replaced(occurrence.name, used.name, &used.description());
            }
        }
    }
}

impl PropertyOccurrence<'_> {
    fn texts(&self) -> impl Iterator<Item = &str> {
        self.arguments.iter().map(|token| token.text.as_str())
    }

    /// Quotes only a value of one word, because a longer one may include a password.
    fn description(&self) -> String {
        let name = self.syntax.name();
        match (self.syntax.value, self.arguments) {
            (TomlValueKind::Word | TomlValueKind::Switch, [value]) => {
                format!("'{name} {}'", value.text)
            }
            _ => format!("the '{name}'"),
        }
    }
}

impl DirectiveParseContext<'_> {
    /// Warns that the setting that starts at `replaced` gives way to the one at `used`.
    /// `description` names the latter in the message, as in `'ttl 60'`.
    pub fn warn_replaced(&mut self, replaced: &Token, used: &Token, description: &str) {
        let message = format!(
            "'{}' is replaced by {description} at {}: only one value is used, so remove the other",
            replaced.text, used.position
        );
        self.warn_ignored(replaced, IgnoredDirectiveExtent::Part, message);
    }
}
