//! The `timeouts` directive: timeouts and query limits for TCP connections.

use std::num::NonZeroU32;
use std::time::Duration;

use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::form::{DirectiveSyntax, PropertySyntax};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;
use portolan_corefile::words::{ArgumentCursor, parse_integer};

/// The syntax of the `timeouts` directive.
pub const FORM: DirectiveSyntax = DirectiveSyntax::new("timeouts").properties(&[
    PropertySyntax::word("read DURATION"),
    PropertySyntax::word("write DURATION"),
    PropertySyntax::word("idle DURATION"),
    PropertySyntax::word("maxtcpqueries NUMBER").with_key("max-tcp-queries"),
]);

/// The TCP timeouts of a server block's listeners. `None` uses the server's default. If several
/// blocks share an address, the first one with `timeouts` applies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ConnectionTimeouts {
    /// The time allowed for receiving the rest of a message after its first byte.
    pub read: Option<Duration>,
    /// The time allowed for writing a response.
    pub write: Option<Duration>,
    /// The time after which an idle connection is closed.
    pub idle: Option<Duration>,
    /// The maximum number of queries per connection, or `None` for no limit.
    pub queries: Option<NonZeroU32>,
}

/// Parses the last `timeouts` directive of a server block.
pub fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Option<Located<ConnectionTimeouts>> {
    let directive = scope.last(written)?;
    scope.warn_of_arguments(directive);
    let mut timeouts = ConnectionTimeouts::default();
    let mut is_empty = true;
    scope.properties(directive, |words, _| {
        is_empty = false;
        match words.current().text.as_str() {
            "read" => timeouts.read = Some(read_duration(words)?),
            "write" => timeouts.write = Some(read_duration(words)?),
            "idle" => timeouts.idle = Some(read_duration(words)?),
            "maxtcpqueries" => timeouts.queries = read_queries(words)?,
            _ => return Err(words.unknown_property()),
        }
        words.end()
    });
    if is_empty {
        let message = "timeouts needs a property: read, write, idle or maxtcpqueries";
        scope.error_at(&directive.name, message);
    }
    Some(Located::new(timeouts, &directive.name.position))
}

/// Reads a duration. A number alone is in seconds, as in CoreDNS.
fn read_duration(words: &mut ArgumentCursor<'_>) -> Result<Duration, ConfigError> {
    let token = words.expect()?;
    let duration = match parse_integer(&token.text) {
        Some(seconds) => Duration::from_secs(u64::try_from(seconds).unwrap_or(0)),
        None => words.duration_of(token, "a timeout")?,
    };
    if !TIMEOUT_RANGE.contains(&duration) {
        let text = &token.text;
        let message = format!("timeout {text:?} needs to be between 1 second and 24 hours");
        return Err(words.error(message));
    }
    Ok(duration)
}

/// Parses `maxtcpqueries`. Returns `None` for -1, which means no limit.
fn read_queries(words: &mut ArgumentCursor<'_>) -> Result<Option<NonZeroU32>, ConfigError> {
    let token = words.expect()?;
    let number = words.integer_of(token)?;
    if number == -1 {
        return Ok(None);
    }
    let queries = u32::try_from(number)
        .ok()
        .and_then(NonZeroU32::new)
        .ok_or_else(|| {
            words.error(format!(
                "maxtcpqueries needs a number above zero, or -1 for no limit: {number}"
            ))
        })?;
    Ok(Some(queries))
}

const TIMEOUT_RANGE: std::ops::RangeInclusive<Duration> =
    Duration::from_secs(1)..=Duration::from_secs(24 * 60 * 60);
