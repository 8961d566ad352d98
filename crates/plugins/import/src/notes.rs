//! The report of what an import has left out or changed.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use url::{Position, Url};

/// The notes of an import. Entries with the same advice share a note.
#[derive(Default)]
pub(super) struct ImportNotes {
    /// The subjects for each importance, heading and advice.
    subjects: BTreeMap<(Importance, &'static str, String), BTreeSet<String>>,
    /// The number of subjects, including those beyond [`MAX_SUBJECTS`].
    count: usize,
}

/// The consequence of ignoring a note, ordered from the most serious to the least.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Importance {
    /// Devices are no longer kept from something.
    Protection,
    /// Devices lose their addresses, or all names.
    Outage,
    /// The server is more open or less private than the old one.
    Exposure,
    /// Some names get another answer.
    Answer,
    /// Clients notice nothing.
    Minor,
}

const MAX_SUBJECTS: usize = 10_000;

const MAX_EXAMPLES: usize = 10;

const MAX_SUBJECT_LENGTH: usize = 300;

const MAX_ADVICE_LENGTH: usize = 600;

impl ImportNotes {
    /// Reports an entry or a feature that is left out.
    pub(super) fn skipped(
        &mut self,
        importance: Importance,
        subject: impl Display,
        advice: impl Display,
    ) {
        self.add(importance, "Not imported", &subject, &advice);
    }

    /// Reports an entry that is taken over, but behaves differently.
    pub(super) fn differs(
        &mut self,
        importance: Importance,
        subject: impl Display,
        advice: impl Display,
    ) {
        self.add(importance, "Differs", &subject, &advice);
    }

    /// Reports an entry that is taken over, but that no query reaches.
    pub(super) fn has_no_effect(&mut self, subject: impl Display, advice: impl Display) {
        self.add(Importance::Answer, "No effect", &subject, &advice);
    }

    /// Reports an entry as left out if taking it over has failed.
    pub(super) fn check(&mut self, subject: impl Display, result: anyhow::Result<()>) {
        if let Err(advice) = result {
            self.skipped(Importance::Answer, subject, advice);
        }
    }

    /// Returns the notes, starting with the most important ones.
    pub(super) fn into_lines(self) -> Vec<String> {
        let mut lines = Vec::new();
        for ((importance, heading, advice), subjects) in self.subjects {
            // Each subject of a serious note needs attention, while examples do for the others.
            let shown = if importance < Importance::Answer {
                MAX_SUBJECTS
            } else {
                MAX_EXAMPLES
            };
            let more =
                (subjects.len() > shown).then(|| format!("and {} more", subjects.len() - shown));
            let subjects: Vec<_> = subjects.into_iter().take(shown).chain(more).collect();
            lines.push((
                importance,
                format!("{heading}: {}: {advice}", subjects.join("; ")),
            ));
        }
        lines.sort();
        let omitted = self.count.saturating_sub(MAX_SUBJECTS);
        let rest = (omitted > 0).then(|| format!("{omitted} more notes are not shown."));
        lines
            .into_iter()
            .map(|(_, line)| line)
            .chain(rest)
            .collect()
    }

    fn add(
        &mut self,
        importance: Importance,
        heading: &'static str,
        subject: &dyn Display,
        advice: &dyn Display,
    ) {
        if self.count >= MAX_SUBJECTS {
            self.count += 1;
            return;
        }
        let subject = one_line(&subject.to_string(), MAX_SUBJECT_LENGTH);
        let advice = one_line(&advice.to_string(), MAX_ADVICE_LENGTH);
        let subjects = self
            .subjects
            .entry((importance, heading, advice))
            .or_default();
        self.count += usize::from(subjects.insert(subject));
    }
}

/// Returns the first `length` characters of a text, with spaces for control characters.
pub(super) fn one_line(text: &str, length: usize) -> String {
    text.trim()
        .chars()
        .take(length)
        .map(|c| if c.is_control() { ' ' } else { c })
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
    fn the_worst_note_comes_first_and_equal_advice_is_given_once() {
        let mut notes = ImportNotes::default();
        for rule in ["rule b", "rule a", "rule b"] {
            notes.skipped(Importance::Minor, rule, "it is disabled");
        }
        notes.skipped(
            Importance::Outage,
            "the DHCP server",
            "turn on the router's",
        );
        let expected = [
            "Not imported: the DHCP server: turn on the router's",
            "Not imported: rule a; rule b: it is disabled",
        ];
        assert_eq!(notes.into_lines(), expected);
    }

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
