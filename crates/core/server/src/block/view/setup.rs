//! The `view` directive: restricts a server block to the queries that match conditions.

use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::form::{ArgumentSyntax, DirectiveSyntax, PropertySyntax};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::{RawDirective, Token};
use portolan_corefile::words::ArgumentCursor;
use portolan_expression::Expression;

use super::ViewConditions;

/// The syntax of the `view` directive.
pub const FORM: DirectiveSyntax = DirectiveSyntax::new("view NAME")
    .arguments(&[ArgumentSyntax::word("name")])
    .properties(&[PropertySyntax::words("expr CONDITION")]);

/// The settings of the `view` directive, which restricts a server block to matching queries.
#[derive(Clone, Debug)]
pub struct ViewDirective {
    /// The view's name, as used in metrics and templates.
    pub name: String,
    /// Validated expressions that must all be true for a query.
    pub conditions: Vec<String>,
    /// The conditions in the form in which they are evaluated.
    pub compiled: ViewConditions,
}

/// Views are compared as written, because compiled expressions cannot be compared.
impl PartialEq for ViewDirective {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name && self.conditions == other.conditions
    }
}

impl Eq for ViewDirective {}

/// Returns a one-line description of the `view` directive's effect on queries.
pub fn note(view: &ViewDirective) -> String {
    let condition = match &*view.conditions {
        [] => return "selects this block for every query".to_owned(),
        [only] => only.clone(),
        several => join_conditions(several.iter().map(String::as_str)),
    };
    format!("selects this block for queries with {condition}")
}

/// Parses the `view` directive of a server block.
pub fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Option<Located<ViewDirective>> {
    let directive = scope.once(written)?;
    let name = read_name(&mut ArgumentCursor::arguments(scope.plugin, directive));
    let mut conditions = Vec::new();
    let mut compiled = ViewConditions::default();
    scope.properties(directive, |words, scope| {
        let condition = match words.current().text.as_str() {
            "expr" => read_condition(words, scope),
            _ => Err(words.unknown_property()),
        };
        // Keep an invalid condition as a placeholder, so that later checks do not treat the block
        // as matching every query.
        let (text, expression) = condition.inspect_err(|_| conditions.push(String::new()))?;
        conditions.push(text);
        compiled.0.push(expression);
        Ok(())
    });
    let name = scope.sink.ok_or_record(name).unwrap_or_default();
    let view = ViewDirective {
        name,
        conditions,
        compiled,
    };
    Some(Located::new(view, &directive.name.position))
}

/// Parses the `NAME` argument of the `view` directive.
fn read_name(words: &mut ArgumentCursor<'_>) -> Result<String, ConfigError> {
    let name = words.expect()?.text.clone();
    words.end()?;
    Ok(name)
}

/// Joins the remaining tokens into one expression and compiles it.
fn read_condition(
    words: &mut ArgumentCursor<'_>,
    scope: &mut DirectiveParseContext<'_>,
) -> Result<(String, Expression), ConfigError> {
    let mut text = String::new();
    // The character offset of each token in `text`.
    let mut starts = Vec::new();
    let mut length = 0;
    for token in words.expect_rest()? {
        if !text.is_empty() {
            text.push(' ');
            length += 1;
        }
        starts.push((length, token));
        let word = as_written(token);
        length += word.chars().count();
        text.push_str(&word);
    }
    let position_of = |at: usize| {
        let before = starts.partition_point(|(start, _)| *start <= at);
        let Some((start, token)) = before.checked_sub(1).and_then(|it| starts.get(it)) else {
            return words.current().position.clone();
        };
        // Quoted text may span lines, so point at the start of the token.
        let column = if token.literal { 0 } else { at - start };
        let mut position = token.position.clone();
        let column = u32::try_from(column).unwrap_or(u32::MAX);
        position.column = position.column.saturating_add(column);
        position
    };
    let (expression, warnings) = Expression::parse_with_warnings(&text)
        .map_err(|error| ConfigError::plugin("view", &position_of(error.at), error.what))?;
    for warning in warnings {
        scope.sink.warn(&position_of(warning.at), warning.what);
    }
    Ok((text, expression))
}

/// Combines conditions into one with `&&`.
pub fn join_conditions<'c>(conditions: impl IntoIterator<Item = &'c str>) -> String {
    let conditions: Vec<String> = conditions
        .into_iter()
        .map(|one| format!("({one})"))
        .collect();
    conditions.join(" && ")
}

/// Returns a token as expression source. Restores the quotes that the Corefile lexer strips from a
/// string, as in `type() == "A"`.
pub fn as_written(token: &Token) -> String {
    let text = &token.text;
    let is_part = |character: char| character.is_alphanumeric() || "-_.:/".contains(character);
    let is_text = text.chars().all(is_part)
        && text.parse::<i64>().is_err()
        && !KEYWORDS.contains(&text.as_str());
    if token.literal && is_text {
        format!("'{text}'")
    } else {
        text.clone()
    }
}

/// The keywords of the expression language, which must not be quoted.
const KEYWORDS: [&str; 10] = [
    "true",
    "false",
    "not",
    "and",
    "or",
    "in",
    "matches",
    "contains",
    "startsWith",
    "endsWith",
];
