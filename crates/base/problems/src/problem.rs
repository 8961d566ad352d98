//! The description of a problem.

use std::time::Duration;

/// The longest text of a problem, in bytes. Texts quote labels and files, which can be any size.
const MAX_TEXT: usize = 600;

/// The severity of an operational problem. The worst severity sorts first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Clients get failures or wrong answers, or soon will.
    Critical,
    /// A configured feature does not work, or has lost its redundancy.
    Warning,
    /// One item, such as a label or a line of a file, is ignored. The rest works.
    Notice,
    /// Everything works, but something deserves attention. The server is still reported as healthy.
    Info,
}

/// A named kind of problem. Each component declares its kinds as constants.
///
/// The code is a public interface: it appears in the API, the log and the metric, and is listed
/// in `docs/reference/problems.md`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ProblemKind {
    /// The severity of problems of this kind.
    pub severity: Severity,
    /// The stable name, in snake case.
    pub code: &'static str,
}

/// An operational problem to show to the operator, identified by its kind and its subject, such as
/// a file or an upstream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The kind of problem.
    pub kind: ProblemKind,
    /// The affected file, upstream, container or zone. Empty if it is the whole server.
    pub subject: String,
    /// One sentence that says what is wrong.
    pub title: String,
    /// The cause and the consequence of the problem, in full sentences.
    pub detail: String,
    /// Further sentences that name clients or what they ask for. They are not logged, and only
    /// authorized users see them.
    pub private_detail: String,
    /// Instructions for fixing the problem, in full sentences.
    pub remedy: String,
    /// The directive that is affected, if there is one.
    pub plugin: Option<&'static str>,
    /// The zone or name to which the effect is limited, in lower case and without the final dot.
    pub zone: Option<String>,
    /// The time after which the problem clears unless it is raised again. With `None`, it stays
    /// until it is cleared.
    pub lifetime: Option<Duration>,
    /// Whether another problem reports the same cause. This one is then left out of texts for people.
    pub is_duplicate: bool,
}

impl Severity {
    /// Returns the name used in the API and in the metric.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Critical => "critical",
            Self::Warning => "warning",
            Self::Notice => "notice",
            Self::Info => "info",
        }
    }
}

impl ProblemKind {
    /// Declares a kind with [`Severity::Critical`].
    pub const fn critical(code: &'static str) -> Self {
        Self::new(Severity::Critical, code)
    }

    /// Declares a kind with [`Severity::Warning`].
    pub const fn warning(code: &'static str) -> Self {
        Self::new(Severity::Warning, code)
    }

    /// Declares a kind with [`Severity::Notice`].
    pub const fn notice(code: &'static str) -> Self {
        Self::new(Severity::Notice, code)
    }

    /// Declares a kind with [`Severity::Info`].
    pub const fn info(code: &'static str) -> Self {
        Self::new(Severity::Info, code)
    }

    const fn new(severity: Severity, code: &'static str) -> Self {
        Self { severity, code }
    }
}

impl Problem {
    /// Creates a problem. It needs a [remedy](Self::with_remedy) before it is raised.
    pub fn new(kind: ProblemKind, subject: impl Into<String>, title: impl Into<String>) -> Self {
        Self {
            kind,
            subject: subject.into(),
            title: truncated(title.into()),
            detail: String::new(),
            private_detail: String::new(),
            remedy: String::new(),
            plugin: None,
            zone: None,
            lifetime: None,
            is_duplicate: false,
        }
    }

    /// Sets whether another problem reports the same cause.
    #[must_use]
    pub fn duplicate_if(mut self, is_duplicate: bool) -> Self {
        self.is_duplicate = is_duplicate;
        self
    }

    /// Sets the text that explains the problem's cause and consequence.
    #[must_use]
    pub fn with_detail(mut self, detail: impl Into<String>) -> Self {
        self.detail = truncated(detail.into());
        self
    }

    /// Sets the sentences that only authorized users see.
    #[must_use]
    pub fn with_private_detail(mut self, detail: impl Into<String>) -> Self {
        self.private_detail = truncated(detail.into());
        self
    }

    /// Sets the sentences that say how to fix the problem.
    #[must_use]
    pub fn with_remedy(mut self, remedy: impl Into<String>) -> Self {
        self.remedy = truncated(remedy.into());
        self
    }

    /// Sets the affected directive. `explain` shows the problem for queries that reach it.
    #[must_use]
    pub fn with_plugin(mut self, plugin: &'static str) -> Self {
        self.plugin = Some(plugin);
        self
    }

    /// Limits the effect to a zone or name. `explain` shows the problem only for names within it.
    #[must_use]
    pub fn with_zone(mut self, zone: &impl ToString) -> Self {
        self.zone = Some(zone.to_string().trim_end_matches('.').to_ascii_lowercase());
        self
    }

    /// Makes the problem clear by itself when it has not been raised for `lifetime`.
    ///
    /// This is for problems that have no sign of recovery, such as a client that was refused.
    #[must_use]
    pub fn with_lifetime(mut self, lifetime: Duration) -> Self {
        self.lifetime = Some(lifetime);
        self
    }
}

/// Limits the length of a text, and removes the second full stop after an absolute name.
pub(crate) fn truncated(mut text: String) -> String {
    if text.ends_with("..") && !text.ends_with("...") {
        text.pop();
    }
    if text.len() > MAX_TEXT {
        text.truncate(text.floor_char_boundary(MAX_TEXT));
        text.push_str("...");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_texts_are_cut_at_a_character_boundary() {
        let long = format!("a{}", "ü".repeat(MAX_TEXT));
        let problem = Problem::new(ProblemKind::notice("test"), "", &*long).with_detail(long);
        assert!(problem.title.ends_with("ü..."));
        assert!(problem.title.len() <= MAX_TEXT + 3);
        assert_eq!(problem.detail, problem.title);
    }
}
