//! `reload`: reloads the configuration when it changes.

use std::time::Duration;

use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::form::{
    ArgumentSyntax, DirectiveSyntax, DirectiveTomlShape, TomlArgumentFallback,
};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;
use portolan_corefile::words::ArgumentCursor;

pub(crate) const FORM: DirectiveSyntax = DirectiveSyntax::new("reload [INTERVAL] [JITTER]")
    .shaped(DirectiveTomlShape::Process)
    .arguments(&[
        ArgumentSyntax::word("interval").or(TomlArgumentFallback::Default("30s")),
        ArgumentSyntax::word("jitter"),
    ]);

/// The schedule for checking the configuration for changes. A `reload` in any server block applies
/// to the whole process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReloadSettings {
    /// The time between checks, at least 2 s. Defaults to 30 s.
    pub interval: Duration,
    /// The random variation of the interval, half in each direction. Either zero or at least 1 s,
    /// and at most half the interval. Defaults to 15 s.
    pub jitter: Duration,
}

/// Parses the last `reload` directive of a server block.
pub(crate) fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Option<Located<ReloadSettings>> {
    let directive = scope.last(written)?;
    let reload = read(&mut ArgumentCursor::arguments(scope.plugin, directive));
    scope.ignore_properties(directive);
    Some(Located::new(
        scope.sink.ok_or_record(reload)?,
        &directive.name.position,
    ))
}

/// Reads `[INTERVAL] [JITTER]`.
fn read(words: &mut ArgumentCursor<'_>) -> Result<ReloadSettings, ConfigError> {
    let mut interval = Duration::from_secs(30);
    let mut jitter = Duration::from_secs(15);
    if words.peek().is_some() {
        interval = words.duration("interval value")?;
        if interval < MIN_INTERVAL {
            return Err(words.error("interval value must be greater or equal to 2s"));
        }
    }
    if words.peek().is_some() {
        jitter = words.duration("jitter value")?;
        if jitter < MIN_JITTER && !jitter.is_zero() {
            return Err(words.error("jitter value must be 0 or greater or equal to 1s"));
        }
    }
    words.end()?;
    Ok(ReloadSettings {
        interval,
        jitter: jitter.min(interval / 2),
    })
}

/// The shortest allowed interval. More frequent checks are not worth their cost.
const MIN_INTERVAL: Duration = Duration::from_secs(2);

/// The smallest nonzero jitter. Anything less would not spread out the checks.
const MIN_JITTER: Duration = Duration::from_secs(1);
