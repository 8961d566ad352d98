//! Writes parsed server blocks as Corefile text.

use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::token::{RawDirective, RawServerBlock, Token};

/// Formats server blocks as a Corefile.
///
/// # Errors
///
/// Fails on the first word that cannot be written in a Corefile.
pub(super) fn write(blocks: &[RawServerBlock]) -> Result<String, ConfigError> {
    let mut text = String::new();
    for block in blocks {
        if !text.is_empty() {
            text.push('\n');
        }
        words(0, &block.keys, &mut text)?;
        text.push_str(" {\n");
        for directive in &block.directives {
            write_directive(directive, &mut text)?;
        }
        text.push_str("}\n");
    }
    Ok(text)
}

fn write_directive(directive: &RawDirective, into: &mut String) -> Result<(), ConfigError> {
    words(1, line_tokens(&directive.name, &directive.arguments), into)?;
    let lines: Vec<_> = directive.block.iter().flatten().collect();
    if !lines.is_empty() {
        into.push_str(" {\n");
        for line in lines {
            words(2, line_tokens(&line.name, &line.arguments), into)?;
            into.push('\n');
        }
        into.push_str("    }");
    }
    into.push('\n');
    Ok(())
}

/// Iterates over `first` followed by `others`.
fn line_tokens<'t>(first: &'t Token, others: &'t [Token]) -> impl Iterator<Item = &'t Token> {
    std::iter::once(first).chain(others)
}

/// Appends the words of a line, indented by `depth` levels.
fn words<'t>(
    depth: usize,
    words: impl IntoIterator<Item = &'t Token>,
    into: &mut String,
) -> Result<(), ConfigError> {
    for (index, token) in words.into_iter().enumerate() {
        match index {
            0 => into.push_str(&"    ".repeat(depth)),
            _ => into.push(' '),
        }
        into.push_str(&format_word(token)?);
    }
    Ok(())
}

/// Formats a word, quoting it if necessary.
fn format_word(token: &Token) -> Result<String, ConfigError> {
    let text = &token.text;
    let has_reference = text.contains("{$") || text.contains("{%");
    if !token.literal && has_reference {
        return Ok(text.clone());
    }
    let is_bare = !text.is_empty()
        && !has_reference
        && !text.contains(|c: char| c.is_whitespace() || matches!(c, '#' | ','))
        && !text.starts_with('"')
        && !matches!(text.as_str(), "}" | "{}")
        && !text.ends_with('{');
    if is_bare {
        return Ok(text.clone());
    }
    // The lexer always treats a backslash before a quote as an escape.
    if text.ends_with('\\') || text.contains("\\\"") {
        let message =
            format!("this value needs quotes, but cannot be quoted in a Corefile: {text}");
        return Err(ConfigError::parsing(&token.position, message));
    }
    Ok(format!("\"{}\"", text.replace('"', "\\\"")))
}
