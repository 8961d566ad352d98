//! `cancel`: how long a client waits for an answer at most.

use std::time::Duration;

use crate::diagnostic::ConfigError;
use crate::form::ArgumentForm;
use crate::form::DirectiveForm;
use crate::position::Located;
use crate::scope::DirectiveScope;
use crate::token::RawDirective;
use crate::words::ArgumentCursor;

/// How it is written.
pub(crate) const FORM: DirectiveForm =
    DirectiveForm::new("cancel [DURATION]").arguments(&[ArgumentForm::word("duration")]);

/// What it does for queries.
pub(crate) fn note(after: &Duration) -> String {
    format!("cancels a query after {after:?}")
}

/// Reads the occurrences of `cancel`.
pub(crate) fn setup(
    scope: &mut DirectiveScope<'_>,
    written: &[&RawDirective],
) -> Option<Located<Duration>> {
    let directive = scope.last(written)?;
    let duration = read(&mut ArgumentCursor::arguments(scope.plugin, directive));
    scope.ignore_properties(directive);
    let duration = scope.sink.ok_or_record(duration)?;
    Some(Located::new(duration, &directive.name.position))
}

/// Reads `[DURATION]`.
fn read(words: &mut ArgumentCursor<'_>) -> Result<Duration, ConfigError> {
    if words.remaining() == 0 {
        return Ok(DEFAULT_TIMEOUT);
    }
    let duration = words.duration("cancel")?;
    if duration.is_zero() {
        return Err(words.error("cancel needs a duration above zero, such as 2s"));
    }
    words.end()?;
    Ok(duration)
}

/// What CoreDNS has: stub resolvers ask again after five seconds.
const DEFAULT_TIMEOUT: Duration = Duration::from_millis(5001);
