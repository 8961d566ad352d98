//! The Markdown tables in which all scenarios report.

use std::fmt;

use anyhow::ensure;

/// A table with a heading, and with notes below it. The cells of a row are separated by ` | `.
pub(crate) struct Table {
    title: String,
    columns: String,
    rows: Vec<String>,
    notes: Vec<String>,
    has_missed_target: bool,
}

impl Table {
    pub(crate) fn new(title: &str, columns: &str) -> Self {
        Self {
            title: title.to_owned(),
            columns: columns.to_owned(),
            rows: Vec::new(),
            notes: Vec::new(),
            has_missed_target: false,
        }
    }

    pub(crate) fn row(&mut self, cells: String) {
        self.rows.push(cells);
    }

    /// Adds a row with a further cell that says whether its target is met.
    pub(crate) fn judged_row(&mut self, cells: &str, is_met: bool) {
        self.has_missed_target |= !is_met;
        let verdict = if is_met { "met" } else { "**missed**" };
        self.row(format!("{cells} | {verdict}"));
    }

    pub(crate) fn note(&mut self, sentence: String) {
        self.notes.push(sentence);
    }

    /// Prints the table, and fails if it has a missed target.
    pub(crate) fn print(&self) -> anyhow::Result<()> {
        print!("{self}");
        ensure!(!self.has_missed_target, "a target was missed");
        Ok(())
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rule = "---|".repeat(self.columns.split('|').count());
        writeln!(f, "\n## {}\n\n| {} |\n|{rule}", self.title, self.columns)?;
        for row in &self.rows {
            writeln!(f, "| {row} |")?;
        }
        if !self.notes.is_empty() {
            writeln!(f, "\n{}", self.notes.join(" "))?;
        }
        Ok(())
    }
}
