//! The report of what an import has left out or changed.

use std::collections::BTreeSet;
use std::fmt::Display;

use url::{Position, Url};

/// The notes of an import, without repetitions.
#[derive(Default)]
pub(super) struct ImportNotes {
    lines: BTreeSet<String>,
    /// The number of notes beyond [`MAX_NOTES`].
    omitted: usize,
}

const MAX_NOTES: usize = 10_000;

const MAX_SUBJECT_LENGTH: usize = 300;

const MAX_ADVICE_LENGTH: usize = 600;

impl ImportNotes {
    /// Reports an entry or a feature that is left out.
    pub(super) fn skipped(&mut self, subject: impl Display, advice: impl Display) {
        self.add("Not imported", &subject, &advice);
    }

    /// Reports an entry that is taken over, but behaves differently.
    pub(super) fn differs(&mut self, subject: impl Display, advice: impl Display) {
        self.add("Differs", &subject, &advice);
    }

    /// Reports an entry as left out if taking it over has failed.
    pub(super) fn check(&mut self, subject: impl Display, result: anyhow::Result<()>) {
        if let Err(advice) = result {
            self.skipped(subject, advice);
        }
    }

    pub(super) fn into_lines(self) -> Vec<String> {
        let rest = format!("{} more notes are not shown.", self.omitted);
        let rest = (self.omitted > 0).then_some(rest);
        self.lines.into_iter().chain(rest).collect()
    }

    fn add(&mut self, kind: &str, subject: &dyn Display, advice: &dyn Display) {
        if self.lines.len() == MAX_NOTES {
            self.omitted += 1;
            return;
        }
        let subject = one_line(&subject.to_string(), MAX_SUBJECT_LENGTH);
        let advice = one_line(&advice.to_string(), MAX_ADVICE_LENGTH);
        self.lines.insert(format!("{kind}: {subject}: {advice}"));
    }
}

/// Returns the first `length` characters of a text, with spaces for control characters.
pub(super) fn one_line(text: &str, length: usize) -> String {
    let characters = text.trim().chars().take(length);
    characters
        .map(|it| if it.is_control() { ' ' } else { it })
        .collect()
}

/// Returns a URL without its user name, password and query.
pub(super) fn without_secrets(text: &str) -> String {
    match Url::parse(text) {
        Ok(url) if url.has_host() => {
            let has_credentials = !url.username().is_empty() || url.password().is_some();
            let mark = if has_credentials { "...@" } else { "" };
            format!(
                "{}://{mark}{}",
                url.scheme(),
                &url[Position::BeforeHost..Position::AfterPath]
            )
        }
        // In any other text, a secret could be before the last `@` or after the first `?`.
        _ => {
            let text = text.split('?').next().unwrap_or_default();
            text.rsplit_once('@')
                .map_or_else(|| text.to_owned(), |(_, rest)| format!("...@{rest}"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_secret_in_a_url_reaches_a_note() {
        for (url, expected) in [
            ("https://me:secret@a.test/ads", "https://...@a.test/ads"),
            (
                "https://a.test/ads?mail=me@b.test&token=secret",
                "https://a.test/ads",
            ),
            (
                "https://me:secret@a.test:port/ads?secret",
                "...@a.test:port/ads",
            ),
        ] {
            assert_eq!(without_secrets(url), expected);
        }
    }
}
