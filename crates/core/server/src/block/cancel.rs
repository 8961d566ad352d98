//! The `cancel` directive: the maximum time that a client waits for an answer.

use std::time::Duration;

use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::form::{ArgumentSyntax, DirectiveSyntax};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;
use portolan_corefile::words::ArgumentCursor;

/// The syntax of the `cancel` directive.
pub const FORM: DirectiveSyntax =
    DirectiveSyntax::new("cancel [DURATION]").arguments(&[ArgumentSyntax::word("duration")]);

/// Returns a one-line description of the `cancel` directive's effect on queries.
pub fn note(after: &Duration) -> String {
    format!("cancels a query after {after:?}")
}

/// Parses the `cancel` directive of a server block.
pub fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Option<Located<Duration>> {
    let directive = scope.last(written)?;
    let duration = read(&mut ArgumentCursor::arguments(scope.plugin, directive));
    scope.ignore_properties(directive);
    let duration = scope.sink.ok_or_record(duration)?;
    Some(Located::new(duration, &directive.name.position))
}

/// Parses the optional `DURATION` argument of `cancel`, which is the query timeout.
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

/// The default query timeout, as in CoreDNS, chosen because stub resolvers retry after five
/// seconds.
const DEFAULT_TIMEOUT: Duration = Duration::from_millis(5001);
