//! Compiled regular expressions as part of a directive's settings.

use std::ops::Deref;

use regex::Regex;

/// A compiled regular expression. Unlike a [`Regex`] it can be compared, by its text.
#[derive(Clone, Debug)]
pub struct ComparableRegex(pub(crate) Regex);

impl PartialEq for ComparableRegex {
    fn eq(&self, other: &Self) -> bool {
        self.as_str() == other.as_str()
    }
}

impl Eq for ComparableRegex {}

impl Deref for ComparableRegex {
    type Target = Regex;

    fn deref(&self) -> &Regex {
        &self.0
    }
}
