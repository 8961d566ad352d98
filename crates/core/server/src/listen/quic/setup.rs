//! The `quic` directive: limits for DNS over QUIC.

use std::num::NonZeroU32;

use portolan_corefile::form::{DirectiveSyntax, PropertySyntax};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;

/// The syntax of the `quic` directive.
pub const FORM: DirectiveSyntax = DirectiveSyntax::new("quic").properties(&[
    PropertySyntax::word("max_streams NUMBER"),
    PropertySyntax::word("max_connections NUMBER"),
    PropertySyntax::word("worker_pool_size NUMBER"),
]);

/// The limits of a DNS-over-QUIC listener. If several server blocks share an address, the first one
/// with `quic` applies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QuicLimits {
    /// The maximum number of concurrent queries per connection, at most 4,096. `None` uses the
    /// server's default.
    pub max_streams: Option<NonZeroU32>,
    /// The maximum number of connections, or `None` for only the server-wide limit.
    pub max_connections: Option<NonZeroU32>,
}

/// Parses the `quic` directive of a server block.
pub fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Option<Located<QuicLimits>> {
    let directive = scope.once(written)?;
    scope.warn_of_arguments(directive);
    let mut quic = QuicLimits::default();
    scope.properties(directive, |words, scope| {
        match words.current().text.as_str() {
            "max_streams" => {
                let streams = words.count("max_streams")?;
                let streams = scope.clamp(words.current(), streams, 0..=MAX_STREAMS);
                quic.max_streams = NonZeroU32::new(streams);
            }
            "max_connections" => {
                quic.max_connections = NonZeroU32::new(words.count("max_connections")?);
            }
            // There is no pool: each stream is a task.
            "worker_pool_size" => _ = words.count::<u32>("worker_pool_size")?,
            _ => return Err(words.unknown_property()),
        }
        words.end()
    });
    Some(Located::new(quic, &directive.name.position))
}

/// The upper limit for `max_streams`, because every connection allocates memory for all of its
/// streams.
const MAX_STREAMS: u32 = 4096;
