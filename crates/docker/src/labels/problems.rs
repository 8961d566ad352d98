//! What is ignored in labels, and why.

use std::fmt;

use crate::escape::escape_for_log;

/// What was ignored in the labels of a container.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct IgnoredValues {
    /// How many texts.
    pub(crate) count: u64,
    /// The first ones, fit for a log.
    pub(crate) descriptions: Vec<String>,
}

/// How much of a label is read, in octets.
pub(super) const MAX_LABEL_TEXT: usize = 64 * 1024;

/// How many problems are described; the others are only counted.
pub(super) const MAX_PROBLEMS: usize = 3;

// === impl Problems ===

impl IgnoredValues {
    /// Whether all that are described are about variables, and none about a label.
    pub(crate) fn are_all_variables(&self) -> bool {
        self.descriptions
            .iter()
            .all(|it| it.starts_with("VIRTUAL_HOST"))
    }

    /// Adds a text that is ignored, and why.
    pub(super) fn add(&mut self, key: &str, text: &str, reason: impl fmt::Display) {
        self.count += 1;
        if self.descriptions.len() < MAX_PROBLEMS {
            self.descriptions.push(format!(
                "{} = \"{}\": {reason}",
                escape_for_log(key),
                escape_for_log(text)
            ));
        }
    }

    /// Adds `count` texts that are ignored for one reason.
    pub(super) fn add_many(&mut self, key: &str, count: usize, reason: impl fmt::Display) {
        self.count += u64::try_from(count).unwrap_or(u64::MAX);
        if self.descriptions.len() < MAX_PROBLEMS {
            self.descriptions
                .push(format!("{}: {reason}", escape_for_log(key)));
        }
    }
}

/// The part of a label that is read: its beginning, up to a separator.
pub(super) fn bounded<'a>(key: &str, text: &'a str, problems: &mut IgnoredValues) -> &'a str {
    if text.len() <= MAX_LABEL_TEXT {
        return text;
    }
    problems.add_many(
        key,
        1,
        format!("the label is longer than {MAX_LABEL_TEXT} bytes, so the rest is ignored"),
    );
    let head = text
        .get(..text.floor_char_boundary(MAX_LABEL_TEXT))
        .unwrap_or_default();
    let end = head.rfind(is_separator).unwrap_or(0);
    head.get(..end).unwrap_or_default()
}

/// Whether a character stands between words. Other control characters do not:
/// they spoil the word they are in.
fn is_separator(c: char) -> bool {
    c == ',' || c.is_whitespace()
}
