//! Collects the label values that were ignored, with the reasons.

use std::fmt;

use crate::escape::escape_for_log;

/// The invalid values that were ignored in a container's labels.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct IgnoredLabelValues {
    /// The total number of ignored values.
    pub(crate) count: u64,
    /// Descriptions of the first few ignored label values, escaped for logging.
    pub(crate) descriptions: Vec<String>,
}

/// Maximum number of octets that are read from a label.
pub(super) const MAX_LABEL_TEXT: usize = 64 * 1024;

/// Maximum number of problems that are described. Further ones are only counted.
pub(super) const MAX_PROBLEMS: usize = 3;

impl IgnoredLabelValues {
    /// Returns whether all descriptions are about environment variables rather than labels.
    pub(crate) fn are_all_variables(&self) -> bool {
        self.first_of_labels().is_none()
    }

    /// Returns the first description that is not about an environment variable.
    pub(crate) fn first_of_labels(&self) -> Option<&String> {
        self.descriptions
            .iter()
            .find(|description| !description.starts_with("VIRTUAL_HOST"))
    }

    /// Records an ignored value and the reason.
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

    /// Records `count` values that are ignored for the same reason.
    pub(super) fn add_many(&mut self, key: &str, count: usize, reason: impl fmt::Display) {
        self.count += u64::try_from(count).unwrap_or(u64::MAX);
        if self.descriptions.len() < MAX_PROBLEMS {
            self.descriptions
                .push(format!("{}: {reason}", escape_for_log(key)));
        }
    }
}

/// Truncates an overlong label at the last separator within `MAX_LABEL_TEXT`, and records that as a
/// problem.
pub(super) fn bounded<'a>(key: &str, text: &'a str, problems: &mut IgnoredLabelValues) -> &'a str {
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

/// Returns whether `c` separates words. Control characters other than whitespace do not; they make
/// their word invalid.
fn is_separator(c: char) -> bool {
    c == ',' || c.is_whitespace()
}
