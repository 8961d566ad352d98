//! Parsing of the `erratic` directive.

use std::time::Duration;

use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::form::{DirectiveSyntax, PropertySyntax};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;
use portolan_corefile::words::ArgumentCursor;

use super::ErraticSettings;

pub(crate) const FORM: DirectiveSyntax = DirectiveSyntax::new("erratic").properties(&[
    PropertySyntax::word("drop [AMOUNT]"),
    PropertySyntax::word("truncate [AMOUNT]"),
    PropertySyntax::words("delay [AMOUNT [DURATION]]").single(),
]);

pub(crate) fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Option<Located<ErraticSettings>> {
    let directive = scope.last(written)?;
    scope.warn_of_arguments(directive);
    let mut erratic = ErraticSettings {
        drop: 0,
        truncate: 0,
        delay: 0,
        duration: Duration::from_millis(100),
    };
    let mut drop = None;
    scope.properties(directive, |words, scope| {
        match words.current().text.as_str() {
            "drop" => drop = Some(amount(words)?),
            "truncate" => erratic.truncate = amount(words)?,
            "delay" => {
                erratic.delay = amount(words)?;
                if let Some(token) = words.take() {
                    let duration = scope.duration_or_zero(words, token)?;
                    if duration > MAX_DELAY {
                        scope.warn_at(token, format!("the delay is limited to {MAX_DELAY:?}"));
                    }
                    erratic.duration = duration.min(MAX_DELAY);
                }
            }
            _ => return Err(words.unknown_property()),
        }
        words.end()
    });
    let is_something_else = erratic.truncate > 0 || erratic.delay > 0;
    erratic.drop = drop.unwrap_or(if is_something_else { 0 } else { DEFAULT_AMOUNT });
    Some(Located::new(erratic, &directive.name.position))
}

/// Parses the optional `AMOUNT` argument, which sets how often `erratic` drops, truncates or delays
/// a response.
fn amount(words: &mut ArgumentCursor<'_>) -> Result<u32, ConfigError> {
    if words.remaining() == 0 {
        return Ok(DEFAULT_AMOUNT);
    }
    words.count("an amount")
}

/// The default `AMOUNT` of an `erratic` fault, which affects every other query.
const DEFAULT_AMOUNT: u32 = 2;

/// The maximum delay. No client waits longer, and delayed responses hold resources.
const MAX_DELAY: Duration = Duration::from_secs(60);

#[cfg(test)]
mod tests {
    use crate::testing::{assert_refused, parse};

    #[test]
    fn erratic_drops_only_if_no_other_behavior_is_configured() {
        let erratic = |text| parse(text).erratic.expect("erratic").value;
        let amounts = |text| {
            let erratic = erratic(text);
            (erratic.drop, erratic.truncate, erratic.delay)
        };
        assert_eq!(amounts("erratic"), (2, 0, 0));
        assert_eq!(amounts("erratic { delay }"), (0, 0, 2));
        assert_eq!(amounts("erratic { drop 3 ; truncate 1 }"), (3, 1, 0));
        assert_eq!(erratic("erratic { delay 3 20ms }").duration.as_millis(), 20);
        assert_refused("erratic { drop -1 }", "can't be negative");
    }
}
