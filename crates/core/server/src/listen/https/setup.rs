//! The `https` directive: limits for DNS over HTTPS.

use std::num::NonZeroU32;

use portolan_corefile::form::{DirectiveSyntax, PropertySyntax};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;

use super::MAX_STREAMS;

/// The syntax of the `https` directive.
pub const FORM: DirectiveSyntax = DirectiveSyntax::new("https").properties(&[
    PropertySyntax::word("max_connections NUMBER"),
    PropertySyntax::word("max_streams NUMBER"),
]);

/// The limits of a DNS over HTTPS listener. If several blocks share an address, the first one with
/// the directive sets them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HttpsLimits {
    /// The maximum number of connections, or `None` for only the server-wide limit. Default 200.
    pub max_connections: Option<NonZeroU32>,
}

/// Parses the `https` directive of a server block.
pub fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Option<Located<HttpsLimits>> {
    let directive = scope.once(written)?;
    scope.warn_of_arguments(directive);
    let mut https = HttpsLimits::default();
    scope.properties(directive, |words, scope| {
        match words.current().text.as_str() {
            "max_connections" => {
                https.max_connections = NonZeroU32::new(words.count("max_connections")?);
            }
            "max_streams" => {
                words.count::<u32>("max_streams")?;
                let message = format!(
                    "max_streams has no effect: a connection always has up to {MAX_STREAMS} streams"
                );
                scope.warn_at(words.current(), message);
            }
            _ => return Err(words.unknown_property()),
        }
        words.end()
    });
    Some(Located::new(https, &directive.name.position))
}

impl Default for HttpsLimits {
    fn default() -> Self {
        Self {
            max_connections: NonZeroU32::new(200),
        }
    }
}
