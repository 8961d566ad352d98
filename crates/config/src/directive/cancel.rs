//! `cancel`: how long a client waits for an answer at most.

use std::time::Duration;

use crate::diagnostic::ConfigError;
use crate::form::Form;
use crate::form::Part;
use crate::position::Located;
use crate::scope::Scope;
use crate::token::Directive;
use crate::words::Words;

/// How it is written.
pub(crate) const FORM: Form = Form::new("cancel [DURATION]").arguments(&[Part::word("duration")]);

/// What it does for queries.
pub(crate) fn note(after: &Duration) -> String {
    format!("cancels a query after {after:?}")
}

/// Reads the occurrences of `cancel`.
pub(crate) fn setup(scope: &mut Scope<'_>, written: &[&Directive]) -> Option<Located<Duration>> {
    let directive = scope.last(written)?;
    let duration = read(&mut Words::arguments(scope.plugin, directive));
    scope.ignore_properties(directive);
    let duration = scope.sink.keep(duration)?;
    Some(Located::new(duration, &directive.name.position))
}

/// Reads `[DURATION]`.
fn read(words: &mut Words<'_>) -> Result<Duration, ConfigError> {
    if words.left() == 0 {
        return Ok(DEFAULT);
    }
    let duration = words.duration("cancel")?;
    if duration.is_zero() {
        return Err(words.error("cancel needs a duration above zero, such as 2s"));
    }
    words.end()?;
    Ok(duration)
}

/// What CoreDNS has: stub resolvers ask again after five seconds.
const DEFAULT: Duration = Duration::from_millis(5001);
