//! The table of the most frequent names or clients, which several pages have.

use askama::Template;
use portolan_inspection::text::grouped;

use super::text::without_final_dot;
use crate::QueryCount;

/// The maximum number of lines of a table.
pub(super) const TOP_LINES: usize = 8;

#[derive(Template)]
#[template(path = "top.html")]
pub(super) struct TopTable {
    heading: &'static str,
    pub(super) lines: Vec<TopLine>,
}

pub(super) struct TopLine {
    pub(super) text: String,
    pub(super) href: String,
    pub(super) count: u64,
}

impl TopTable {
    /// Creates a table of lines that are in descending order.
    pub(super) fn new(heading: &'static str, lines: impl Iterator<Item = TopLine>) -> Self {
        Self {
            heading,
            lines: lines.take(TOP_LINES).collect(),
        }
    }

    pub(super) fn of_counts(
        heading: &'static str,
        counts: &[QueryCount],
        link: impl Fn(&str) -> String,
    ) -> Self {
        let lines = counts.iter().map(|counted| {
            let text = without_final_dot(&counted.value);
            TopLine {
                href: link(text),
                text: text.to_owned(),
                count: counted.count,
            }
        });
        Self::new(heading, lines)
    }

    /// Returns the length of a line's bar, in percent of the longest.
    fn width(&self, line: &TopLine) -> u64 {
        let highest = self.lines.first().map_or(1, |first| first.count.max(1));
        line.count.saturating_mul(100).div_ceil(highest)
    }
}
