//! `erratic`: answers badly, so that clients can be tested.

use std::time::Duration;

use crate::diagnostic::ConfigError;
use crate::form::DirectiveForm;
use crate::form::PropertyForm;
use crate::position::Located;
use crate::scope::DirectiveScope;
use crate::token::RawDirective;
use crate::words::ArgumentCursor;

/// How it is written.
pub(crate) const FORM: DirectiveForm = DirectiveForm::new("erratic").properties(&[
    PropertyForm::word("drop [AMOUNT]"),
    PropertyForm::word("truncate [AMOUNT]"),
    PropertyForm::words("delay [AMOUNT [DURATION]]"),
]);

/// What is done to which responses. They are counted from 0; an amount of 0 is none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ErraticSettings {
    /// One in so many queries has no response.
    pub drop: u32,
    /// Responses whose number has no bit in common with this are marked as truncated.
    pub truncate: u32,
    /// One in so many responses comes late.
    pub delay: u32,
    /// How late.
    pub duration: Duration,
}

/// What it does for queries.
pub(crate) fn note(_: &ErraticSettings) -> String {
    "drops, truncates or delays responses, for testing".to_owned()
}

/// Reads the occurrences of `erratic`.
pub(crate) fn setup(
    scope: &mut DirectiveScope<'_>,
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

/// Reads `[AMOUNT]`.
fn amount(words: &mut ArgumentCursor<'_>) -> Result<u32, ConfigError> {
    if words.remaining() == 0 {
        return Ok(DEFAULT_AMOUNT);
    }
    words.count("an amount")
}

/// Every other one.
const DEFAULT_AMOUNT: u32 = 2;

/// Nobody waits for longer, and a response that is late takes room.
const MAX_DELAY: Duration = Duration::from_secs(60);
