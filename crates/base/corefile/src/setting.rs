//! Settings that both a property and an environment variable can set.
//!
//! The parser of such a setting takes one text. Its error is the text that follows
//! `invalid PROPERTY: ` or `invalid VARIABLE env var: `.

use ipnet::IpNet;
use portolan_proto::Name;
use portolan_text::words;

use crate::diagnostic::ConfigError;
use crate::position::SourcePosition;
use crate::scope::DirectiveParseContext;
use crate::words::ArgumentCursor;
use crate::zone::parse_zones;

/// Overrides configuration values with environment variables.
pub struct EnvOverrides<'s, 'a> {
    /// The directive's parsing context, which provides the environment variables and collects the
    /// errors.
    pub scope: &'s mut DirectiveParseContext<'a>,
    /// The position at which errors are reported.
    pub position: &'s SourcePosition,
}

impl EnvOverrides<'_, '_> {
    /// Parses the environment variable `name` and overwrites `into` with the result, if the
    /// variable is set.
    pub fn apply<T>(
        &mut self,
        name: &str,
        into: &mut T,
        parse: impl FnOnce(&str) -> Result<T, String>,
    ) {
        let Some(value) = self.scope.variable(name) else {
            return;
        };
        match parse(&value) {
            Ok(parsed) => *into = parsed,
            Err(problem) => {
                let message = format!("invalid {name} env var: {problem}");
                self.scope.error_in(self.position, message);
            }
        }
    }
}

/// Parses the single value of a property with `parse`.
pub fn read_value<T>(
    words: &mut ArgumentCursor<'_>,
    parse: impl FnOnce(&str) -> Result<T, String>,
) -> Result<T, ConfigError> {
    let property = words.current();
    let token = words.expect()?;
    parse(&token.text)
        .map_err(|problem| words.error(format!("invalid {}: {problem}", property.text)))
}

/// Reads the values of a property, each of which may be a list.
pub fn read_list<T>(
    words: &mut ArgumentCursor<'_>,
    parse: impl Fn(&str) -> Result<Vec<T>, String>,
) -> Result<Vec<T>, ConfigError> {
    let property = words.current();
    let mut items = Vec::new();
    for token in words.expect_rest()? {
        let more = parse(&token.text).map_err(|problem| {
            words.error_at(token, format!("invalid {}: {problem}", property.text))
        })?;
        items.extend(more);
    }
    Ok(items)
}

/// Parses a list of zone names, rejecting wildcards and address ranges.
pub fn zones(text: &str) -> Result<Vec<Name>, String> {
    let mut zones = Vec::new();
    for item in words(text) {
        if item.starts_with("*.") {
            return Err(format!(
                "{item} (a zone includes all names below it: write {})",
                item.trim_start_matches("*.")
            ));
        }
        if item.parse::<IpNet>().is_ok() {
            return Err(format!(
                "{item} (expected a zone name, not an address: PTR records are filtered by the \
                 name that they point to)"
            ));
        }
        zones.extend(parse_zones(item).map_err(|error| error.to_string())?);
    }
    not_empty(text, zones)
}

/// Rejects an empty list, which would turn a restriction into no restriction.
pub fn not_empty<T>(text: &str, items: Vec<T>) -> Result<Vec<T>, String> {
    if items.is_empty() {
        return Err(format!("{text:?} (the list is empty)"));
    }
    Ok(items)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zones_are_names() {
        let shown =
            |text: &str| zones(text).map(|zones| zones.iter().map(ToString::to_string).collect());
        assert_eq!(
            shown("example.org, lan."),
            Ok(vec!["example.org.".to_owned(), "lan.".to_owned()])
        );
        for bad in ["a..b", "192.0.2.0/24", ",", "*.example.org"] {
            assert!(zones(bad).is_err(), "{bad:?}");
        }
    }
}
