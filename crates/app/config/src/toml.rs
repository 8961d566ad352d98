//! The TOML configuration format.
//!
//! A TOML file is translated to Corefile tokens using the syntax that each directive declares
//! ([`portolan_corefile::form`]). The tokens are then processed like those of a Corefile, so the
//! two formats cannot differ in meaning.

mod directive;
mod server;
mod shape;
mod source;

use std::sync::Arc;

use ::toml::de::{DeTable, DeValue, Error};
pub(crate) use directive::property_keys;
use portolan_corefile::diagnostic::Diagnostics;
use portolan_corefile::env::EnvExpansion;
use portolan_corefile::environment::Env;
use portolan_corefile::form::{DirectiveSyntax, DirectiveTomlShape};
use portolan_corefile::token::RawServerBlock;
use toml_parser::lexer::TokenKind;

use crate::directive::form_of;
use crate::toml::source::TomlSource;

/// Returns the keys with which a directive and its properties are written in TOML.
pub fn toml_keys(form: &DirectiveSyntax) -> Vec<String> {
    match form.shape {
        DirectiveTomlShape::Arguments => shape::keys(),
        _ => directive::keys(form),
    }
}

/// Parses the server blocks of a TOML file, expanding environment variable references.
pub(crate) fn parse(
    file: &Arc<str>,
    text: &str,
    env: Env<'_>,
    sink: &mut Diagnostics,
) -> Vec<RawServerBlock> {
    read(
        text,
        TomlSource::new(file, text, EnvExpansion::Replaced, env, sink),
    )
}

/// Parses the server blocks of a TOML file without expanding environment variable references.
pub(crate) fn parse_as_written(
    file: &Arc<str>,
    text: &str,
    env: Env<'_>,
    sink: &mut Diagnostics,
) -> Vec<RawServerBlock> {
    sink.count_comments(count_comments(text));
    read(
        text,
        TomlSource::new(file, text, EnvExpansion::Kept, env, sink),
    )
}

fn count_comments(text: &str) -> usize {
    toml_parser::Source::new(text)
        .lex()
        .filter(|token| token.kind() == TokenKind::Comment)
        .count()
}

fn read(text: &str, mut source: TomlSource<'_>) -> Vec<RawServerBlock> {
    if let Err(error) = portolan_text::toml::check_size(text) {
        source.error(0, error.to_string());
        return Vec::new();
    }
    let file = match DeTable::parse(text) {
        Ok(file) => file.into_inner(),
        Err(error) => {
            report_syntax_error(text, &error, &mut source);
            return Vec::new();
        }
    };
    let mut blocks = Vec::new();
    let mut directives = Vec::new();
    for (key, node) in &file {
        let name = key.get_ref().as_ref();
        let at = key.span().start;
        match node.get_ref() {
            DeValue::Array(servers) if name == "server" => {
                for node in servers {
                    blocks.extend(server::block(node, &mut source));
                }
            }
            _ if name == "server" => {
                source.error(at, "`server` must be an array of tables: write [[server]]");
                blocks.extend(server::block(node, &mut source));
            }
            _ => match form_of(name).filter(|form| form.shape == DirectiveTomlShape::Process) {
                Some(form) => directives.extend(server::occurrences(form, node, at, &mut source)),
                None => shape::explain_key(name, node, at, &mut source),
            },
        }
    }
    // Process-wide directives are valid in any block, so add them to the first.
    if let Some(first) = blocks.first_mut() {
        first.directives.extend(directives);
    }
    blocks
}

/// Reports a TOML syntax error.
fn report_syntax_error(text: &str, error: &Error, source: &mut TomlSource<'_>) {
    let offset = error.span().map_or(0, |span| span.start);
    let mut message = error.message().replace('\n', ", ");
    let start = text.get(..offset).and_then(|text| text.rfind('\n'));
    let rest = text.get(start.unwrap_or_default()..).unwrap_or_default();
    let line = rest.trim_start().lines().next();
    if let Some(odd) = line.and_then(portolan_text::paste_error_hint) {
        message.push_str(&format!(" ({odd})"));
    }
    source.error(offset, message);
}
