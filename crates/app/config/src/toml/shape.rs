//! Error messages with hints for TOML tables that are misplaced or have the wrong shape.

use portolan_corefile::form::{
    DirectiveSyntax, DirectiveTomlShape, TomlArgumentFallback, TomlArgumentKind, TomlValueKind,
};
use toml::de::DeValue;

use crate::directive::{catalog, form_of};
use crate::toml::source::{TomlNode, TomlSource};

/// Reports a directive that should be a table, with the correct syntax.
pub(super) fn explain_table(
    form: &DirectiveSyntax,
    node: &TomlNode<'_>,
    source: &mut TomlSource<'_>,
) {
    let is_array = node.get_ref().is_array();
    let first = form.arguments.first();
    match first.filter(|first| !is_array || first.word == TomlArgumentKind::Several) {
        Some(first) => {
            let name = form.name();
            let key = first.key;
            let written = source.source_text(node);
            let message = format!("write {name} = {{ {key} = {written} }}");
            source.error(node.span().start, message);
        }
        None => source.report_type_error(node, "true, false, or a table"),
    }
}

/// Reports a repeatable directive that should be an array of tables, with the correct syntax.
pub(super) fn explain_tables(
    form: &DirectiveSyntax,
    node: &TomlNode<'_>,
    at: usize,
    source: &mut TomlSource<'_>,
) {
    let name = form.name();
    let message = match node.get_ref() {
        DeValue::Table(_) if is_heading(source, at) => {
            format!("there can be several '{name}': write [[server.{name}]]")
        }
        DeValue::Table(_) => {
            format!("there can be several '{name}': write {name} = [{{ ... }}]")
        }
        DeValue::Boolean(true) if is_valid_when_empty(form) => format!("write {name} = [{{}}]"),
        DeValue::Array(_) | DeValue::String(_) if likely_list_key(form).is_some() => {
            let before: String = form
                .arguments
                .iter()
                .filter_map(|part| match part.missing {
                    TomlArgumentFallback::Warn(word) => {
                        Some(format!("{} = \"{word}\", ", part.key))
                    }
                    _ => None,
                })
                .collect();
            let key = likely_list_key(form).unwrap_or_default();
            let written = source.source_text(node);
            format!("write {name} = [{{ {before}{key} = {written} }}]")
        }
        _ => format!("write [[server.{name}]], with its keys below"),
    };
    source.error(at, message);
}

/// Reports an invalid top-level key, and where it belongs if it is a server key.
pub(super) fn explain_key(name: &str, node: &TomlNode<'_>, at: usize, source: &mut TomlSource<'_>) {
    let is_table = node.get_ref().is_table() || node.get_ref().is_array();
    let message = if !keys().iter().any(|key| key == name) {
        format!("unknown field `{name}`, expected `server`, `console` or `reload`")
    } else if is_table && is_heading(source, at) {
        let (open, close) = match form_of(name).map(|form| form.shape) {
            Some(DirectiveTomlShape::Tables) => ("[[", "]]"),
            _ => ("[", "]"),
        };
        format!("write {open}server.{name}{close} below [[server]]")
    } else {
        format!("'{name}' belongs to a server: write it below [[server]]")
    };
    source.error(at, message);
}

/// Returns the keys that are valid in a `[[server]]` table.
pub(super) fn keys() -> Vec<String> {
    let mut keys = vec!["zones".to_owned(), "port".to_owned()];
    for form in catalog()
        .forms
        .iter()
        .filter(|form| form.shape != DirectiveTomlShape::Process)
    {
        keys.push(form.name().to_owned());
        if form.shape == DirectiveTomlShape::Arguments {
            keys.extend(
                form.properties
                    .iter()
                    .map(|property| format!("{}-{}", form.name(), property.name())),
            );
        }
    }
    keys
}

/// Returns the TOML key that the user probably meant when assigning a list directly to the
/// directive.
fn likely_list_key(form: &DirectiveSyntax) -> Option<&'static str> {
    let lines = form
        .properties
        .iter()
        .filter(|property| matches!(property.value, TomlValueKind::Lines))
        .filter_map(|property| property.key);
    let arguments = form
        .arguments
        .iter()
        .filter(|part| part.word == TomlArgumentKind::Several)
        .map(|part| part.key);
    lines.chain(arguments).next()
}

/// Returns whether a directive is valid without arguments or properties.
fn is_valid_when_empty(form: &DirectiveSyntax) -> bool {
    let has_lines = form
        .properties
        .iter()
        .any(|property| matches!(property.value, TomlValueKind::Lines | TomlValueKind::None));
    let are_arguments_optional = form
        .syntax
        .split(' ')
        .skip(1)
        .all(|word| word.starts_with('['));
    are_arguments_optional && !has_lines
}

/// Returns whether the key at byte offset `at` is part of a table header.
fn is_heading(source: &TomlSource<'_>, at: usize) -> bool {
    source.line_before(at).trim_start().starts_with('[')
}
