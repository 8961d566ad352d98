//! The location of a directive, for errors that occur after the configuration is read.

use std::fmt;

use crate::position::{Located, SourcePosition};

/// The position of a directive or a server block key in the configuration, displayed as an error
/// prefix.
#[derive(Clone, Debug)]
pub struct ConfigLocation {
    /// The name of the directive, or `None` for a server block key.
    directive: Option<&'static str>,
    position: SourcePosition,
}

impl ConfigLocation {
    /// Returns the location of a directive.
    pub fn directive<T>(directive: &'static str, written: &Located<T>) -> Self {
        Self::at(directive, &written.position)
    }

    /// Returns the location of a directive at `position`.
    pub fn at(directive: &'static str, position: &SourcePosition) -> Self {
        Self {
            directive: Some(directive),
            position: position.clone(),
        }
    }

    /// Returns the location of a server block key.
    pub fn block_key<T>(key: &Located<T>) -> Self {
        Self {
            directive: None,
            position: key.position.clone(),
        }
    }
}

impl fmt::Display for ConfigLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(directive) = self.directive {
            write!(f, "plugin/{directive}: ")?;
        }
        self.position.fmt(f)
    }
}
