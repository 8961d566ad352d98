//! The `log` directive: logs queries.

use std::collections::BTreeSet;

use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::form::{
    ArgumentSyntax, DirectiveSyntax, DirectiveTomlShape, PropertySyntax, TomlArgumentFallback,
};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::{RawDirective, Token};
use portolan_corefile::words::ArgumentCursor;
use portolan_corefile::zone::{list, parse_zones};
use portolan_proto::Name;
pub use portolan_telemetry::query_log::ResponseClass;

pub(crate) const FORM: DirectiveSyntax = DirectiveSyntax::new("log [NAMES...] [FORMAT]")
    .shaped(DirectiveTomlShape::Tables)
    .arguments(&[
        ArgumentSyntax::words("names").or(TomlArgumentFallback::Default(".")),
        ArgumentSyntax::word("format"),
    ])
    .properties(&[PropertySyntax::words("class CLASSES...")]);

/// A rule for logging queries. The first rule of a block that matches the name applies, even if its
/// classes then suppress the line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueryLoggingRule {
    /// The names that the rule applies to, including their subdomains.
    pub names: Vec<Name>,
    /// The format of the log line, with placeholders. Default `{common}`.
    pub format: String,
    /// The response classes to log. Empty means all.
    pub classes: BTreeSet<ResponseClass>,
}

pub(crate) fn note(rule: &QueryLoggingRule) -> String {
    format!("logs queries within {}", list(&rule.names))
}

pub(crate) fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Vec<Located<QueryLoggingRule>> {
    let mut rules = Vec::with_capacity(written.len());
    for directive in written {
        let (names, format) = read_arguments(
            &mut ArgumentCursor::arguments(scope.plugin, directive),
            scope,
        );
        let mut classes = BTreeSet::new();
        scope.properties(directive, |words, _| match words.current().text.as_str() {
            "class" => read_classes(words, &mut classes),
            _ => Err(words.unknown_property()),
        });
        let rule = QueryLoggingRule {
            names,
            format,
            classes,
        };
        rules.push(Located::new(rule, &directive.name.position));
    }
    rules
}

/// Returns the rule that logs every query in the default format.
pub(crate) fn everything() -> QueryLoggingRule {
    QueryLoggingRule {
        names: vec![Name::root()],
        format: DEFAULT_FORMAT.to_owned(),
        classes: BTreeSet::new(),
    }
}

/// Parses `[NAMES…] [FORMAT]`.
fn read_arguments(
    words: &mut ArgumentCursor<'_>,
    scope: &mut DirectiveParseContext<'_>,
) -> (Vec<Name>, String) {
    let tokens = words.rest();
    let format_at = tokens.iter().position(|token| token.text.contains('{'));
    let (names, format) = tokens.split_at(format_at.unwrap_or(tokens.len()));
    if let ([], [first, ..]) = (names, format) {
        let message = format!(
            "'{}' is read as the format, but CoreDNS may take it for a name and log nothing: \
             write 'log . FORMAT'",
            first.text
        );
        scope.warn_at(first, message);
    }
    warn_about_names(names, scope);
    let names = scope
        .valid_zones(names)
        .unwrap_or_else(|| vec![Name::root()]);
    (names, read_format(format, scope))
}

/// Warns about names that no query to this block can match.
fn warn_about_names(names: &[Token], scope: &mut DirectiveParseContext<'_>) {
    for token in names {
        let text = token.text.as_str();
        if STREAMS.contains(&text) {
            let message = format!(
                "'{text}' is read as a domain name, so no other name is logged; write 'log' \
                     to log all queries"
            );
            scope.sink.warn(&token.position, message);
            continue;
        }
        let logged = parse_zones(text).unwrap_or_default();
        let meets = |name: &Name| {
            scope
                .zones
                .iter()
                .any(|zone| name.is_within(zone) || zone.is_within(name))
        };
        if !logged.is_empty() && !logged.iter().any(meets) {
            let message = format!("no query for '{text}' reaches this block: nothing is logged");
            scope.sink.warn(&token.position, message);
        }
    }
}

/// Joins words into a log format, so that quotes are optional, and warns about unknown
/// placeholders.
fn read_format(words: &[Token], scope: &mut DirectiveParseContext<'_>) -> String {
    let Some(first) = words.first() else {
        return DEFAULT_FORMAT.to_owned();
    };
    let texts: Vec<&str> = words.iter().map(|token| token.text.as_str()).collect();
    let format = texts.join(" ");
    for placeholder in placeholders(&format) {
        if !placeholder.starts_with('/') && !PLACEHOLDERS.contains(&placeholder) {
            scope.sink.warn(
                &first.position,
                format!("'{{{placeholder}}}' is not a known placeholder: it is logged literally"),
            );
        }
    }
    format
}

/// Iterates over the placeholder names in a format.
fn placeholders(format: &str) -> impl Iterator<Item = &str> {
    format
        .split('{')
        .skip(1)
        .filter_map(|part| part.split_once('}').map(|(inner, _)| inner))
}

/// Parses `CLASS…`.
fn read_classes(
    words: &mut ArgumentCursor<'_>,
    classes: &mut BTreeSet<ResponseClass>,
) -> Result<(), ConfigError> {
    for token in words.expect_rest()? {
        classes.extend(match token.text.as_str() {
            "success" => &[ResponseClass::Success][..],
            "denial" => &[ResponseClass::Denial],
            "error" => &[ResponseClass::Error],
            "all" => &[
                ResponseClass::Success,
                ResponseClass::Denial,
                ResponseClass::Error,
            ],
            other => {
                let message =
                    format!("invalid Class: {other} (valid: success, denial, error, all)");
                return Err(words.error_at(token, message));
            }
        });
    }
    Ok(())
}

/// Output stream names that users may mistake for an argument of `log`, as CoreDNS accepted them
/// until 2017.
const STREAMS: [&str; 4] = ["stdout", "stderr", "/dev/stdout", "/dev/stderr"];

const DEFAULT_FORMAT: &str = "{common}";

/// All supported placeholders except `{/label}`.
const PLACEHOLDERS: &[&str] = &[
    "common", "combined", "type", "class", "name", "proto", "size", "remote", "port", "local",
    "rcode", "rsize", "duration", ">id", ">opcode", ">do", ">bufsize", ">rflags",
];
