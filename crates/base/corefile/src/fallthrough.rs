//! The properties `fallthrough [ZONES…]` and `fallthrough_unsupported`, which several directives
//! share.

use portolan_proto::{Name, Qname};

use crate::diagnostic::ConfigError;
use crate::scope::DirectiveParseContext;
use crate::token::Token;
use crate::words::ArgumentCursor;

/// A `fallthrough` property: the zones in which unknown names are passed to the next stage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fallthrough {
    /// The zones that fall through. The root matches every name.
    pub zones: Vec<Name>,
}

impl Fallthrough {
    /// Returns the property with which every unknown name falls through.
    pub fn everywhere() -> Self {
        Self {
            zones: vec![Name::root()],
        }
    }

    /// Returns whether an unknown `name` is passed to the next stage.
    pub fn covers(&self, name: &Name) -> bool {
        self.zones.iter().any(|zone| name.is_within(zone))
    }

    /// Returns whether an unknown query name is passed to the next stage.
    #[inline]
    pub fn covers_qname(&self, qname: &Qname) -> bool {
        self.zones.iter().any(|zone| qname.is_within(zone))
    }

    /// Parses the zones. No arguments means every name.
    pub fn read(words: &mut ArgumentCursor<'_>) -> Result<Self, ConfigError> {
        let tokens = words.rest();
        let zones = if tokens.is_empty() {
            vec![Name::root()]
        } else {
            words.zones(tokens)?
        };
        Ok(Self { zones })
    }

    /// Parses the arguments of `fallthrough`, and adds the zones to those of earlier lines.
    pub fn read_into(
        words: &mut ArgumentCursor<'_>,
        fallthrough: &mut Option<Self>,
    ) -> Result<(), ConfigError> {
        let more = Self::read(words)?;
        match fallthrough {
            Some(earlier) if earlier.zones.first().is_some_and(Name::is_root) => {}
            _ if more.zones.iter().any(Name::is_root) => *fallthrough = Some(Self::everywhere()),
            Some(earlier) => earlier.zones.extend(more.zones),
            None => *fallthrough = Some(more),
        }
        Ok(())
    }
}

/// Returns whether the `fallthrough_unsupported` property is set, and reports an error if it is set
/// without `fallthrough`. `written` is that property's token, or `None` if it is absent.
pub fn unsupported(
    scope: &mut DirectiveParseContext<'_>,
    written: Option<&Token>,
    fallthrough: Option<&Fallthrough>,
) -> bool {
    if let Some(token) = written
        && fallthrough.is_none()
    {
        scope.error_at(token, "fallthrough_unsupported requires fallthrough");
    }
    written.is_some()
}
