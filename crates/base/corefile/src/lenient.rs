//! Lenient parsing of input that CoreDNS accepts but that is probably wrong. Each case produces a
//! warning.
//!
//! Blocks, properties and arguments that CoreDNS skips are skipped here too. A number that CoreDNS
//! uses unchecked, such as a negative duration, becomes zero or the limit.

use std::ops::RangeInclusive;
use std::time::Duration;

use portolan_proto::Name;

use crate::diagnostic::{ConfigError, IgnoredDirectiveExtent};
use crate::duration::SignedDuration;
use crate::scope::DirectiveParseContext;
use crate::suggestion::suggestion;
use crate::token::{RawDirective, Token};
use crate::words::ArgumentCursor;
use crate::zone::parse_zones;

impl DirectiveParseContext<'_> {
    /// Reports a warning at a token.
    pub fn warn_at(&mut self, token: &Token, message: impl Into<String>) {
        self.sink.warn(&token.position, message);
    }

    /// Warns that this directive, or the part of it that starts at `token`, has no effect.
    pub fn warn_ignored(
        &mut self,
        token: &Token,
        extent: IgnoredDirectiveExtent,
        message: impl Into<String>,
    ) {
        let directive = self.plugin.name();
        self.sink
            .warn_ignored(directive, extent, &token.position, message);
    }

    /// Ignores the block of a directive that has no properties.
    pub fn ignore_properties(&mut self, directive: &RawDirective) {
        self.properties(directive, |words, scope| {
            scope.ignore_property(words);
            Ok(())
        });
    }

    /// Skips an unknown property and the rest of its line, with a warning.
    pub fn ignore_property(&mut self, words: &mut ArgumentCursor<'_>) {
        let name = words.current();
        words.rest();
        let suggestion = suggestion(&name.text, self.plugin.form.property_names());
        let message = format!(
            "'{}' is not a property of {}{suggestion}; the line is ignored",
            name.text,
            self.plugin.name()
        );
        self.warn_ignored(name, IgnoredDirectiveExtent::Part, message);
    }

    /// Skips the rest of the line, with a warning if it is not empty.
    pub fn ignore_rest(&mut self, words: &mut ArgumentCursor<'_>) {
        if let [first, ..] = words.rest() {
            let message = format!(
                "too many arguments: '{}' and the rest of the line are ignored",
                first.text
            );
            self.warn_ignored(first, IgnoredDirectiveExtent::Part, message);
        }
    }

    /// Finishes parsing a property whose extra arguments CoreDNS ignores. If the rest of the line
    /// starts another property, it is left to be parsed, because that is what the author meant.
    pub fn end_property(&mut self, words: &mut ArgumentCursor<'_>) {
        match words.peek() {
            Some(next) if self.plugin.form.has_property(&next.text) => {
                let message = format!(
                    "'{}' is read as a property, but CoreDNS ignores it here: put it on its own line",
                    next.text
                );
                self.warn_at(next, message);
            }
            _ => self.ignore_rest(words),
        }
    }

    /// Parses a duration. A negative one is replaced by zero, with a warning.
    pub fn duration_or_zero(
        &mut self,
        words: &ArgumentCursor<'_>,
        token: &Token,
    ) -> Result<Duration, ConfigError> {
        let duration = SignedDuration::parse(&token.text)
            .map_err(|error| words.error_at(token, error.to_string()))?;
        Ok(duration.non_negative().unwrap_or_else(|| {
            let message = format!("the negative duration {} is read as 0s", token.text);
            self.warn_at(token, message);
            Duration::ZERO
        }))
    }

    /// Clamps `number` to `range`, and warns at `token` if that changes it.
    pub fn clamp(&mut self, token: &Token, number: i64, range: RangeInclusive<u32>) -> u32 {
        let (min, max) = range.into_inner();
        let clamped = u32::try_from(number.max(0)).unwrap_or(max).clamp(min, max);
        if i64::from(clamped) != number {
            let message = format!(
                "{} is outside the range from {min} to {max}, and is read as {clamped}",
                token.text
            );
            self.warn_at(token, message);
        }
        clamped
    }

    /// Parses tokens as zone names and skips invalid ones. Returns `None` if there is no valid one.
    ///
    /// Use this only for directives whose zones affect neither answers nor access control.
    pub fn valid_zones(&mut self, tokens: &[Token]) -> Option<Vec<Name>> {
        let mut zones = Vec::new();
        for token in tokens {
            match parse_zones(&token.text) {
                Ok(found) => zones.extend(found),
                Err(error) => {
                    let message = format!("{error}; the argument is ignored");
                    self.warn_ignored(token, IgnoredDirectiveExtent::Part, message);
                }
            }
        }
        (!zones.is_empty()).then_some(zones)
    }
}
