//! `timeouts`: how long TCP connections may take.

use std::num::NonZeroU32;
use std::time::Duration;

use crate::diagnostic::ConfigError;
use crate::form::DirectiveForm;
use crate::form::PropertyForm;
use crate::position::Located;
use crate::scope::DirectiveScope;
use crate::token::RawDirective;
use crate::words::ArgumentCursor;
use crate::words::parse_integer;

/// How it is written.
pub(crate) const FORM: DirectiveForm = DirectiveForm::new("timeouts").properties(&[
    PropertyForm::word("read DURATION"),
    PropertyForm::word("write DURATION"),
    PropertyForm::word("idle DURATION"),
    PropertyForm::word("maxtcpqueries NUMBER").with_key("max-tcp-queries"),
]);

/// What TCP connections to the addresses of a block may take; `None` for the server's
/// default. Of several blocks on one address the first that has it decides.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Timeouts {
    /// How long a message may take to arrive once it has begun.
    pub read: Option<Duration>,
    /// How long a response may take to be accepted.
    pub write: Option<Duration>,
    /// How long a connection may be silent.
    pub idle: Option<Duration>,
    /// Queries of one connection; `None` for any number.
    pub queries: Option<NonZeroU32>,
}

/// Reads the occurrences of `timeouts`.
pub(crate) fn setup(
    scope: &mut DirectiveScope<'_>,
    written: &[&RawDirective],
) -> Option<Located<Timeouts>> {
    let directive = scope.last(written)?;
    scope.warn_of_arguments(directive);
    let mut timeouts = Timeouts::default();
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

/// Reads a number of queries; -1 is any.
fn read_queries(words: &mut ArgumentCursor<'_>) -> Result<Option<NonZeroU32>, ConfigError> {
    let token = words.expect()?;
    let number = words.integer_of(token)?;
    if number == -1 {
        return Ok(None);
    }
    let queries = u32::try_from(number).ok().and_then(NonZeroU32::new);
    let queries = queries.ok_or_else(|| {
        words.error(format!(
            "maxtcpqueries needs a number above zero, or -1 for no limit: {number}"
        ))
    })?;
    Ok(Some(queries))
}

/// What a timeout may be.
const TIMEOUT_RANGE: std::ops::RangeInclusive<Duration> =
    Duration::from_secs(1)..=Duration::from_secs(24 * 60 * 60);
