//! Writes the lines of a server block.

use std::fmt::Display;
use std::time::Duration;

/// The indented text between the braces of a server block.
#[derive(Default)]
pub(super) struct CorefileWriter(Vec<String>);

const WORDS_PER_LINE: usize = 10;

impl CorefileWriter {
    /// Adds a comment, or a directive without properties.
    pub(super) fn line(&mut self, text: impl Display) {
        self.0.push(format!("    {text}\n"));
    }

    /// Adds a directive, with braces if it has properties.
    pub(super) fn directive(
        &mut self,
        head: impl Display,
        properties: impl IntoIterator<Item = impl Display>,
    ) {
        let mut properties = properties.into_iter().peekable();
        if properties.peek().is_none() {
            return self.line(head);
        }
        self.line(format_args!("{head} {{"));
        properties.for_each(|property| self.line(format_args!("    {property}")));
        self.line("}");
    }

    /// Ends a paragraph, unless it is empty.
    pub(super) fn gap(&mut self) {
        if self.0.last().is_some_and(|line| line != "\n") {
            self.0.push("\n".to_owned());
        }
    }

    pub(super) fn into_text(self) -> String {
        self.0.concat()
    }
}

/// Returns words with spaces between them.
pub(super) fn joined(words: impl IntoIterator<Item = impl Display>) -> String {
    words
        .into_iter()
        .map(|word| word.to_string())
        .collect::<Vec<_>>()
        .join(" ")
}

/// Returns as many lines that begin with `start` as the words need.
pub(super) fn word_lines(
    start: &str,
    words: impl IntoIterator<Item = impl Display>,
) -> Vec<String> {
    let words: Vec<_> = words.into_iter().map(|word| word.to_string()).collect();
    words
        .chunks(WORDS_PER_LINE)
        .map(|words| format!("{start} {}", words.join(" ")))
        .collect()
}

/// Returns a duration in hours if they are whole, and otherwise in seconds.
pub(super) fn duration_text(duration: Duration) -> String {
    match duration.as_secs() {
        seconds if seconds > 0 && seconds % 3_600 == 0 => format!("{}h", seconds / 3_600),
        seconds => format!("{seconds}s"),
    }
}
