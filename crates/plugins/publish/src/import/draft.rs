//! The Corefile that is being written, and the notes about it.

use anyhow::anyhow;
use portolan_config::{LoadOptions, load_corefile};

/// A Corefile under construction, with the notes for the user.
#[derive(Default)]
pub(super) struct CorefileDraft {
    /// The properties of `k8s_gateway`.
    pub(super) gateway: CorefilePropertyLines,
    /// The arguments of `publish`.
    pub(super) provider: Vec<String>,
    /// The properties of `publish`.
    pub(super) publish: CorefilePropertyLines,
    /// Further directives of the server block.
    pub(super) directives: Vec<&'static str>,
    /// Whether external-dns ran with `--dry-run`.
    pub(super) is_dry_run: bool,
    /// The properties of `publish` that name files, which need not exist during the import.
    pub(super) files: CorefilePropertyLines,
    notes: Vec<String>,
    /// The reasons why the Corefile may publish more than external-dns did.
    holds: Vec<String>,
}

/// The lines between the braces of a directive.
#[derive(Default)]
pub(super) struct CorefilePropertyLines(Vec<String>);

/// The name that the `publish` directive has in the overlay of Portolan's Kubernetes deployment.
pub(super) const PUBLISHER: &str = "public";

/// The environment variable that holds the token or key of the generated `publish` directive.
pub(super) const SECRET_VARIABLE: &str = "PORTOLAN_PUBLIC_SECRET";

impl CorefileDraft {
    /// Adds a note about something that the user needs to know or do.
    pub(super) fn note(&mut self, text: impl Into<String>) {
        self.notes.push(text.into());
    }

    /// Adds a note about an untranslated setting without which more names may be published, and
    /// puts the generated `publish` directive into dry-run mode.
    pub(super) fn hold(&mut self, text: impl Into<String>) {
        self.holds.push(text.into());
    }

    /// Notes that `field` refers to settings in the Kubernetes cluster, which the import cannot
    /// read, and turns on dry-run mode.
    pub(super) fn hold_for_unread(&mut self, field: &str) {
        self.hold(format!(
            "{field} is not read. If it sets filters, repeat the import with those filters as \
             flags after the file name."
        ));
    }

    /// Returns all notes, with those that need a decision last.
    pub(super) fn notes(&self) -> Vec<String> {
        let holds = self.holds.iter().map(|it| format!("Not translated: {it}"));
        let mut notes: Vec<String> = self.notes.iter().cloned().chain(holds).collect();
        if !self.holds.is_empty() {
            notes.push(
                "The Corefile has 'dry_run', because it may publish other records than \
                 external-dns did. Review the planned changes in the log, then remove it."
                    .to_owned(),
            );
        }
        notes
    }

    /// Loads the Corefile, with a placeholder for the secret, and notes its warnings.
    pub(super) fn check(&mut self) -> anyhow::Result<()> {
        let options = LoadOptions {
            default_port: None,
            env: &|name: &str| (name == SECRET_VARIABLE).then(|| "AAAA".repeat(11)),
        };
        let text = self.server_block(&CorefilePropertyLines::default());
        let loaded = load_corefile("Corefile", &text, &options).map_err(|errors| {
            let messages = errors.iter().map(|error| {
                let line = text
                    .lines()
                    .zip(1..)
                    .find(|(_, number)| *number == error.position().line)
                    .map(|(line, _)| line.trim())
                    .unwrap_or_default();
                format!(
                    "a flag translates to '{line}', which is invalid: {}",
                    error.message()
                )
            });
            anyhow!(messages.collect::<Vec<_>>().join("\n"))
        })?;
        self.notes
            .extend(loaded.warnings.into_iter().map(|it| it.message));
        Ok(())
    }

    /// Returns the Corefile, with the notes as comments.
    pub(super) fn corefile(&self) -> String {
        let mut lines: Vec<String> = self.notes().iter().map(|it| format!("# {it}")).collect();
        lines.push(self.server_block(&self.files));
        lines.join("\n")
    }

    /// Renders the server block. It is for the root zone, so that `k8s_gateway` reads the names of
    /// all domains.
    fn server_block(&self, files: &CorefilePropertyLines) -> String {
        let indent = |line: &String| format!("        {line}");
        let mut lines = vec![".:1053 {\n    bind 127.0.0.1\n    k8s_gateway {".to_owned()];
        lines.extend(self.gateway.0.iter().map(indent));
        lines.push(format!("    }}\n    publish {} {{", words(&self.provider)));
        lines.extend(self.publish.0.iter().chain(&files.0).map(indent));
        if self.is_dry_run || !self.holds.is_empty() {
            lines.push("        dry_run".to_owned());
        }
        lines.push("    }\n".to_owned());
        lines.extend(self.directives.iter().map(|it| format!("    {it}")));
        lines.push(
            "    # Webhooks use port 8080. An HTTP liveness probe needs this port.".to_owned(),
        );
        lines.push(
            "    health :7979\n    ready :8181\n    prometheus :9153\n    reload\n}".to_owned(),
        );
        lines.join("\n")
    }
}

impl CorefilePropertyLines {
    /// Adds a property without arguments.
    pub(super) fn add_flag(&mut self, name: &str) {
        self.0.push(name.to_owned());
    }

    /// Adds a property, unless there are no arguments for it.
    pub(super) fn add(&mut self, name: &str, arguments: impl IntoIterator<Item = impl AsRef<str>>) {
        let arguments = words(arguments);
        if !arguments.is_empty() {
            self.0.push(format!("{name} {arguments}"));
        }
    }
}

/// Joins words into a Corefile line, quoting those that need it. [`super::flags`] has already
/// rejected values that cannot be quoted.
fn words(words: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.:/=".contains(c);
    words
        .into_iter()
        .map(|word| match word.as_ref() {
            word if !word.is_empty() && word.chars().all(is_plain) => word.to_owned(),
            word => format!("\"{word}\""),
        })
        .collect::<Vec<_>>()
        .join(" ")
}
