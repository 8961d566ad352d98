//! Expansion of environment variable references: `{%NAME%}`, `{$NAME}`, `{$NAME:default}`.
//!
//! `{%NAME%}` is expanded before `{$NAME}`, each repeatedly until none is left. An unset variable
//! expands to an empty token and causes a warning. `{$NAME:default}` uses the default if the
//! variable is unset or empty. An unquoted token whose value contains whitespace is split into
//! several tokens.

use crate::diagnostic::{ConfigError, Diagnostics};
use crate::environment::Env;
use crate::token::Token;

/// Whether environment variable references are expanded while a configuration is parsed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EnvExpansion {
    /// References are replaced by their values.
    Replaced,
    /// References are left as written.
    Kept,
}

/// Expands the environment variable references in every token.
pub fn expand_all(tokens: Vec<Token>, env: Env<'_>, sink: &mut Diagnostics) -> Vec<Token> {
    let mut expanded = Vec::with_capacity(tokens.len());
    for token in tokens {
        if sink.has_stopped() {
            break;
        }
        expand(token, env, sink, &mut expanded);
    }
    expanded
}

/// Expands the references in one token and appends the resulting tokens to `into`.
fn expand(token: Token, env: Env<'_>, sink: &mut Diagnostics, into: &mut Vec<Token>) {
    if !token.text.contains("{$") && !token.text.contains("{%") {
        into.push(token);
        return;
    }
    let text = match replace_all(&token, env, sink) {
        Ok(text) => text,
        Err(error) => {
            sink.error(error);
            return;
        }
    };
    // Compose reads a file with only carriage returns as one line, so one value holds all later ones.
    if text
        .split('\r')
        .skip(1)
        .any(|line| !line.starts_with('\n') && line.contains('='))
    {
        let message = format!(
            "the value of '{}' contains further variables: save their file, such as .env, with Unix line endings",
            token.text
        );
        return sink.stop(ConfigError::parsing(&token.position, message));
    }
    let words = if token.literal {
        0
    } else {
        text.split_whitespace().skip(1).count()
    };
    let bytes = text.len().saturating_sub(token.text.len());
    sink.count_words(words, bytes, &token.position);
    // A reference that is never closed stays in the text unchanged.
    let literal = token.literal || text != token.text;
    if token.literal || !text.contains(char::is_whitespace) {
        into.push(Token {
            text,
            literal,
            ..token
        });
        return;
    }
    let before = into.len();
    for word in text.split_whitespace() {
        let first_on_line = token.first_on_line && into.len() == before;
        into.push(Token {
            first_on_line,
            literal,
            ..token.with_text(word.to_owned())
        });
    }
    if into.len() == before {
        into.push(Token {
            text: String::new(),
            literal,
            ..token
        });
    }
}

/// Returns the text of a token with every reference expanded.
fn replace_all(token: &Token, env: Env<'_>, sink: &mut Diagnostics) -> Result<String, ConfigError> {
    let percent = replace(token.text.clone(), ("{%", "%}"), token, |name| {
        look_up(name, token, env, sink)
    })?;
    replace(percent, ("{$", "}"), token, |body| {
        match body.split_once(':') {
            Some((name, default)) => env
                .value(name)
                .filter(|value| !value.is_empty())
                .inspect(|value| sink.secrets.add_variable(name, value))
                .unwrap_or_else(|| default.to_owned()),
            None => look_up(body, token, env, sink),
        }
    })
}

/// Expands the references delimited by `open` and `close`, left to right, until none is left.
fn replace(
    mut text: String,
    (open, close): (&str, &str),
    token: &Token,
    mut value_of: impl FnMut(&str) -> String,
) -> Result<String, ConfigError> {
    for _ in 0..MAX_ROUNDS {
        let Some((before, rest)) = text.split_once(open) else {
            return Ok(text);
        };
        let Some((body, after)) = rest.split_once(close) else {
            return Ok(text);
        };
        if body.is_empty() {
            return Ok(text);
        }
        let replaced = format!("{before}{}{after}", value_of(body));
        if replaced.len() > MAX_LENGTH {
            let message = format!(
                "environment references in '{}' expand to more than {} KiB, or form a loop",
                token.text,
                MAX_LENGTH >> 10
            );
            return Err(ConfigError::parsing(&token.position, message));
        }
        text = replaced;
    }
    Err(ConfigError::parsing(
        &token.position,
        format!(
            "environment references in '{}' form a loop, or there are more than {} in one word",
            token.text,
            MAX_ROUNDS - 1
        ),
    ))
}

/// Returns the value of a variable. If it is unset, warns and returns an empty string.
fn look_up(name: &str, token: &Token, env: Env<'_>, sink: &mut Diagnostics) -> String {
    if let Some(value) = env.value(name) {
        sink.secrets.add_variable(name, &value);
        return value;
    }
    sink.warn(
        &token.position,
        format!(
            "environment variable '{name}' is not set: read as empty (to set a default, write \
             {{${name}:value}})"
        ),
    );
    String::new()
}

/// The limit on substitutions in one token, which stops reference loops.
const MAX_ROUNDS: usize = 100;

/// The maximum length of an expanded token in bytes.
const MAX_LENGTH: usize = 64 * 1024;

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::lexer::lex;

    fn env(name: &str) -> Option<String> {
        let value = match name {
            "ADDRESS" => "servername.com",
            "PORT" => "8080",
            "F" => "foobar",
            "PART" => "r1",
            "TWO" => "8.8.8.8 1.1.1.1",
            "BLANK" => "  ",
            "EMPTY" => "",
            "BRACE" => "{",
            "NEST" => "{$PORT}",
            "SELF" => "{$SELF}",
            "GROW" => "{$GROW}{$GROW}",
            _ => return None,
        };
        Some(value.to_owned())
    }

    /// Returns the expanded tokens of `text` and the number of warnings.
    fn expanded(text: &str) -> (Vec<String>, usize) {
        let mut sink = Diagnostics::default();
        let tokens = lex(&Arc::from("Corefile"), text, &mut sink);
        let tokens = expand_all(tokens, &env, &mut sink);
        let ((), warnings) = sink.finish(()).expect("no errors");
        (
            tokens.into_iter().map(|token| token.text).collect(),
            warnings.len(),
        )
    }

    #[test]
    fn replaces_as_coredns_does() {
        for (text, expected) in [
            ("{$ADDRESS}:{%PORT%}", &["servername.com:8080"][..]),
            ("{%ADDRESS%}:{$PORT}", &["servername.com:8080"]),
            ("di{$PART}", &["dir1"]),
            ("\"Test {$F} test\"", &["Test foobar test"]),
            ("\"{{ .Name }} {$F}\"", &["{{ .Name }} foobar"]),
            ("{%ADDRESS}", &["{%ADDRESS}"]),
            ("{$}", &["{$}"]),
            ("{$X", &["{$X"]),
            ("{$NEST}", &["8080"]),
        ] {
            assert_eq!(expanded(text).0, expected, "{text}");
        }
    }

    #[test]
    fn an_unset_variable_expands_to_an_empty_token_with_a_warning() {
        assert_eq!(
            expanded("a {$UNSET} b"),
            (vec!["a".into(), String::new(), "b".into()], 1)
        );
        assert_eq!(expanded(":{$PORT$}"), (vec![":".into()], 1));
        assert_eq!(expanded("{$EMPTY}"), (vec![String::new()], 0));
    }

    #[test]
    fn a_default_is_taken_when_the_variable_is_unset_or_empty() {
        for (text, expected) in [
            ("{$PORT:9}", &["8080"][..]),
            ("{$UNSET:9}", &["9"]),
            ("{$EMPTY:9}", &["9"]),
            ("{$UNSET:}", &[""]),
            ("{$UNSET:8.8.8.8 1.1.1.1}", &["8.8.8.8", "1.1.1.1"]),
            ("\"{$UNSET:a b}\"", &["a b"]),
            ("{$UNSET:tcp://host:1}", &["tcp://host:1"]),
        ] {
            assert_eq!(
                expanded(text),
                (expected.iter().map(|&w| w.into()).collect(), 0),
                "{text}"
            );
        }
    }

    #[test]
    fn white_space_splits_a_word_without_quotes() {
        assert_eq!(expanded("{$TWO}").0, ["8.8.8.8", "1.1.1.1"]);
        assert_eq!(expanded("\"{$TWO}\"").0, ["8.8.8.8 1.1.1.1"]);
        assert_eq!(expanded("x{$TWO}y").0, ["x8.8.8.8", "1.1.1.1y"]);
        assert_eq!(expanded("{$BLANK}").0, [""]);
    }

    #[test]
    fn a_brace_from_a_variable_is_literal_text() {
        let mut sink = Diagnostics::default();
        let tokens = lex(&Arc::from("Corefile"), "{$BRACE}", &mut sink);
        let tokens = expand_all(tokens, &env, &mut sink);
        assert!(!tokens.first().expect("a word").opens());
    }

    #[test]
    fn endless_references_are_an_error() {
        for text in ["{$SELF}", "{$GROW}"] {
            let mut sink = Diagnostics::default();
            let tokens = lex(&Arc::from("Corefile"), text, &mut sink);
            expand_all(tokens, &env, &mut sink);
            assert!(sink.finish(()).is_err(), "{text}");
        }
    }
}
