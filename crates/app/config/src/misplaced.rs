//! Diagnoses misplaced text: a file in the other format, pasted Markdown code fences, or a property
//! outside its directive's braces.
//!
//! These checks only run if there are errors already. Errors that result from the wrong format are
//! suppressed.

use portolan_corefile::diagnostic::{ConfigError, ConfigErrors};
use portolan_corefile::form::MISPLACED_PROPERTY_HINT;
use portolan_corefile::position::SourcePosition;
use portolan_corefile::token::{RawDirective, Token};

use crate::directive::catalog;

/// The file format of a configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConfigFormat {
    Corefile,
    Toml,
}

/// Replaces `errors` with one that names the root cause if the text is in the wrong format, such as
/// TOML loaded as a Corefile. Otherwise returns them unchanged.
pub(crate) fn explain(
    file: &str,
    text: &str,
    format: ConfigFormat,
    errors: ConfigErrors,
) -> ConfigErrors {
    match detect_wrong_format(file, text, format) {
        Some((line, message)) => {
            let position = SourcePosition {
                line: u32::try_from(line).unwrap_or(u32::MAX),
                ..SourcePosition::start_of(file)
            };
            ConfigErrors::from(ConfigError::parsing(&position, message))
        }
        None => errors,
    }
}

/// Returns a hint if an unknown directive is really a property. The hint names the nearest
/// preceding directive with that property, or else all directives that have it.
pub(crate) fn misplaced_property_hint(word: &str, before: &[RawDirective]) -> Option<String> {
    let having: Vec<&str> = catalog()
        .forms
        .iter()
        .filter(|form| form.has_property(word))
        .map(|form| form.name())
        .collect();
    if having.is_empty() {
        return None;
    }
    let near = before
        .iter()
        .rev()
        .find(|directive| having.contains(&directive.name.text.as_str()));
    if let Some(directive) = near {
        let Token { text, position, .. } = &directive.name;
        return Some(format!(
            "'{word}' is a property of '{text}' at {position}: {MISPLACED_PROPERTY_HINT}, as in \
             '{text} {{'"
        ));
    }
    let directives = having.join("' or '");
    Some(format!(
        "'{word}' is a property of '{directives}': write it into its braces"
    ))
}

/// Detects text in the wrong format. Returns the line number that shows it and an error message.
fn detect_wrong_format(
    file: &str,
    text: &str,
    form: ConfigFormat,
) -> Option<(usize, &'static str)> {
    let lines = || (1..).zip(text.lines().map(str::trim));
    if let Some((number, _)) = lines().find(|(_, line)| is_fence(line)) {
        return Some((number, CODE_FENCE_ERROR));
    }
    let (number, line) = lines().find(|(_, line)| !line.is_empty() && !line.starts_with('#'))?;
    match form {
        _ if is_dnsmasq(line) => Some((
            number,
            "this is a configuration of dnsmasq: the manual's page on dnsmasq lists the directive \
             for each of its options",
        )),
        ConfigFormat::Toml if is_corefile(line) && !file.ends_with(".toml") => Some((
            number,
            "this is a Corefile: name it with -conf instead of --config",
        )),
        ConfigFormat::Corefile if is_toml(line) => Some((
            number,
            "this is TOML: give the file a name that ends in .toml, or name it with --config",
        )),
        ConfigFormat::Toml if is_corefile(line) => Some((
            number,
            "this is a Corefile: give it a name that does not end in .toml, and name it with -conf",
        )),
        ConfigFormat::Corefile | ConfigFormat::Toml => None,
    }
}

/// Returns whether a line is a Markdown code fence.
pub(crate) fn is_fence(line: &str) -> bool {
    line.starts_with("```") || line.starts_with("~~~")
}

/// Returns whether the first line of a file is one of the common options of dnsmasq.
fn is_dnsmasq(line: &str) -> bool {
    const OPTIONS: [&str; 14] = [
        "address",
        "bind-interfaces",
        "bogus-priv",
        "cache-size",
        "conf-dir",
        "dhcp-range",
        "domain",
        "domain-needed",
        "expand-hosts",
        "interface",
        "listen-address",
        "local",
        "no-resolv",
        "server",
    ];
    let (option, value) = line.split_once('=').unwrap_or((line, ""));
    OPTIONS.contains(&option) && !value.contains(['[', '"'])
}

/// Returns whether the first line of a file looks like TOML: a table header or a key with a value.
fn is_toml(line: &str) -> bool {
    let line = line.split('#').next().unwrap_or_default().trim_end();
    let is_table = line.starts_with('[') && line.ends_with(']');
    let is_key = |key: &str| {
        let is_bare = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
        !key.is_empty() && key.chars().all(is_bare)
    };
    is_table
        || line
            .split_once('=')
            .is_some_and(|(key, _)| is_key(key.trim()))
}

/// Returns whether the first line of a file looks like a Corefile: keys with a brace, or an import.
fn is_corefile(line: &str) -> bool {
    line.starts_with("import ") || line.contains('{') && !line.contains('=')
}

pub(crate) const CODE_FENCE_ERROR: &str =
    "this line is a Markdown code fence that was copied with the text: remove all such lines";
