//! Reloads the configuration, on a signal, on a command or on the `reload` timer.

use std::time::Duration;

use portolan_config::{LoadedConfig, ValidatedConfig};

use super::{Supervisor, dns_ports, problems};
use crate::admin::reload::{ReloadReport, ReloadRequest, full_path};
use crate::load::{ConfigOrigin, redact};
use crate::process::log_warnings;

/// The maximum time that a reload waits for new record sources to load. The old ones keep serving
/// meanwhile.
const RELOAD_LOAD_TIMEOUT: Duration = Duration::from_secs(5);

impl Supervisor {
    /// Reloads the configuration if its digest has changed.
    pub(super) async fn reload_if_changed(&mut self) {
        const FAILED: &str = "plugin/reload: Corefile changed but reload failed";
        let Some(loaded) = self.input.load_unless_written().await else {
            return;
        };
        let digests = &self.input.digests;
        match loaded {
            Ok(loaded) if loaded.config.digest == digests.current => self.note_unchanged(),
            Ok(loaded) if Some(&loaded.config.digest) == digests.failed.as_ref() => {}
            Ok(loaded) => {
                tracing::info!("Reloading");
                // The log has the result.
                drop(self.reload(&loaded, FAILED).await);
            }
            Err(error) if Some(error.to_string()) == digests.failed => {}
            Err(error) => self.report_failure(FAILED, error.to_string(), &error.into()),
        }
    }

    /// Reloads for `portolan reload`, unless that names another file than this server reads.
    pub(super) async fn answer_reload(&mut self, request: ReloadRequest) {
        self.look_for_corefile();
        let own = match self.input.origin.path() {
            Some(_) => full_path(&self.input.origin.to_string()),
            None => "no file".to_owned(),
        };
        let result = match request.file.filter(|file| *file != own) {
            Some(file) => Err(anyhow::anyhow!(
                "This server reads {own}. To use {file}, restart it with -conf."
            )),
            None => self.reload_now("portolan reload").await,
        };
        // The command may have been interrupted.
        drop(request.reply.send(result));
    }

    /// Reloads the configuration unconditionally. `cause` names the signal or the command in the log.
    pub(super) async fn reload_now(&mut self, cause: &str) -> anyhow::Result<ReloadReport> {
        tracing::info!("{cause}: Reloading");
        let failed = format!("{cause}: the old configuration stays");
        self.look_for_corefile();
        let loaded = self
            .input
            .load()
            .await
            .map_err(anyhow::Error::from)
            .inspect_err(|error| self.report_failure(&failed, error.to_string(), error))?;
        self.reload(&loaded, &failed).await?;

        let text = describe_reload(&self.input.origin, &loaded.config);
        let warnings = loaded
            .warnings
            .iter()
            .map(|warning| redact(&warning.to_string()))
            .collect();
        Ok(ReloadReport { text, warnings })
    }

    /// Makes the next reload read `./Corefile`, if that has appeared while the built-in configuration runs.
    pub(super) fn look_for_corefile(&mut self) {
        self.input.switch_to_new_corefile();
        if self.input.stays_built_in() {
            self.note_unchanged();
        }
    }

    /// Applies a loaded configuration. On error, logs `failure_message` and keeps the old one.
    async fn reload(&mut self, loaded: &LoadedConfig, failure_message: &str) -> anyhow::Result<()> {
        log_warnings(loaded);
        let applied = Box::pin(self.apply(loaded, RELOAD_LOAD_TIMEOUT)).await;
        applied.inspect_err(|error| {
            self.report_failure(failure_message, loaded.config.digest.clone(), error);
        })?;
        self.counters.loaded(&self.input.digests.current);
        tracing::info!("Reloading complete");
        Ok(())
    }

    /// Reports a failed reload, and remembers the configuration's `fingerprint` (its digest or its
    /// error text) so that the timer does not retry it.
    fn report_failure(&mut self, message: &str, fingerprint: String, error: &anyhow::Error) {
        self.counters.failed();
        self.input.digests.failed = Some(fingerprint);
        self.clear_changes();
        let problem = problems::reload_failed(&self.input.origin.to_string(), error);
        // Every attempt is logged, not only the first, because the log has the full error.
        tracing::error!(problem = problem.kind.code, "{message}: {error:#}");
        self.problems.raise_with(problem, |_| ());
    }

    /// Records that the configuration on disk is the active one, clearing all reload problems.
    pub(super) fn note_up_to_date(&mut self) {
        self.input.digests.failed = None;
        self.clear_changes();
        self.problems.replace(problems::RELOAD_FAILED, None);
    }

    /// Records that the file equals the active configuration. A reload of that same text may still
    /// have failed, for example on a certificate that it names.
    pub(super) fn note_unchanged(&mut self) {
        if self.input.digests.failed.as_ref() == Some(&self.input.digests.current) {
            self.clear_changes();
        } else {
            self.note_up_to_date();
        }
    }

    fn clear_changes(&self) {
        self.problems.replace(problems::CONFIG_CHANGED, None);
        self.problems.replace(problems::RELOAD_PENDING, None);
    }
}

/// Returns what `portolan reload` prints once `config` has been loaded from `origin`.
fn describe_reload(origin: &ConfigOrigin, config: &ValidatedConfig) -> String {
    match origin {
        ConfigOrigin::BuiltIn => {
            let directory = std::env::current_dir().unwrap_or_default();
            format!(
                "The server sees no Corefile in {}, so the built-in configuration stays.",
                directory.display()
            )
        }
        ConfigOrigin::Stdin(_) => {
            "The configuration came from standard input, so only a restart changes it.".to_owned()
        }
        ConfigOrigin::Corefile(path) | ConfigOrigin::Toml(path) => {
            let ports: Vec<_> = dns_ports(config).iter().map(u16::to_string).collect();
            format!(
                "Reloaded {}. DNS is on port {}.",
                full_path(path),
                ports.join(", ")
            )
        }
    }
}
