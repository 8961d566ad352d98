//! Source positions of configuration items.

use std::fmt;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

/// A file, line and column in a configuration.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SourcePosition {
    /// The file name: as the operator typed it for the main file, and an absolute path for an
    /// imported one.
    pub file: Arc<str>,
    /// The line number, starting at 1.
    pub line: u32,
    /// The column in characters, starting at 1.
    pub column: u32,
}

/// A value together with its position in the configuration.
///
/// Equality compares only the values and ignores the positions.
#[derive(Clone)]
pub struct Located<T> {
    /// The parsed value.
    pub value: T,
    /// The position of the value in the configuration.
    pub position: SourcePosition,
}

impl SourcePosition {
    /// Returns the position of the first character of a file.
    pub fn start_of(file: &str) -> Self {
        Self {
            file: Arc::from(file),
            line: 1,
            column: 1,
        }
    }
}

impl fmt::Display for SourcePosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.file, self.line, self.column)
    }
}

impl<T> Located<T> {
    /// Attaches a source position to a value.
    pub fn new(value: T, position: &SourcePosition) -> Self {
        Self {
            value,
            position: position.clone(),
        }
    }
}

impl<T: PartialEq> PartialEq for Located<T> {
    fn eq(&self, other: &Self) -> bool {
        self.value == other.value
    }
}

impl<T: Eq> Eq for Located<T> {}

impl<T: fmt::Debug> fmt::Debug for Located<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.value.fmt(f)
    }
}

impl<T> Deref for Located<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T> DerefMut for Located<T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.value
    }
}
