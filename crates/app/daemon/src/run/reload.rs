//! Reloads the configuration, on a signal, on a command or on the `reload` timer.

use std::time::Duration;

use portolan_config::LoadedConfig;
use portolan_problems::CorefileAdvice;

use super::{Supervisor, dns_ports, problems};
use crate::admin::reload::{ReloadReport, ReloadRequest, full_path};
use crate::load::{ConfigLoadError, ConfigOrigin, redact};
use crate::process::warn;

/// The maximum time that a reload waits for new record sources to load. The old ones keep serving
/// meanwhile.
const RELOAD_LOAD_TIMEOUT: Duration = Duration::from_secs(5);

impl Supervisor {
    /// Returns a future that completes when the configuration is due to be checked for changes, or
    /// never without a `reload` directive.
    pub(super) fn reload_timer(&self) -> impl Future<Output = ()> + use<> {
        let interval = self.reload.as_ref().map(|reload| {
            let jitter = reload.jitter.mul_f64(rand::random::<f64>());
            (reload.interval + jitter).saturating_sub(reload.jitter / 2)
        });
        async move {
            match interval {
                Some(interval) => tokio::time::sleep(interval).await,
                None => std::future::pending().await,
            }
        }
    }

    /// Starts detecting whether another program is writing the configuration file, if the `reload`
    /// directive will poll that file.
    pub(super) async fn watch_writers(&mut self, config: &portolan_config::ValidatedConfig) {
        if let (None, Some(_), Some(path)) = (&self.writers, &config.reload, self.origin.path()) {
            self.writers = Some(portolan_file_watch::FileWriteWatch::new(path).await);
        }
    }

    /// Reloads the configuration if its digest has changed.
    pub(super) async fn reload_if_changed(&mut self) {
        const FAILED: &str = "plugin/reload: Corefile changed but reload failed";
        let load = self.load();
        let loaded = match &mut self.writers {
            Some(writers) => writers.unless_written(load).await,
            None => Some(load.await),
        };
        let Some(loaded) = loaded else {
            return;
        };
        match loaded {
            Ok(loaded) if loaded.config.digest == self.digests.current => self.note_unchanged(),
            Ok(loaded) if Some(&loaded.config.digest) == self.digests.failed.as_ref() => {}
            Ok(loaded) => {
                tracing::info!("Reloading");
                // The log has the result.
                drop(self.reload(&loaded, FAILED).await);
            }
            Err(error) if Some(error.to_string()) == self.digests.failed => {}
            Err(error) => self.report_failure(FAILED, error.to_string(), &error.into()),
        }
    }

    /// Reloads for `portolan reload`, unless that names another file than this server reads.
    pub(super) async fn answer_reload(&mut self, request: ReloadRequest) {
        self.look_for_corefile();
        let own = match self.origin.path() {
            Some(_) => full_path(&self.origin.to_string()),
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
            .load()
            .await
            .map_err(anyhow::Error::from)
            .inspect_err(|error| self.report_failure(&failed, error.to_string(), error))?;
        self.reload(&loaded, &failed).await?;
        let text = match &self.origin {
            ConfigOrigin::BuiltIn => {
                let directory = std::env::current_dir().unwrap_or_default();
                format!(
                    "The server sees no Corefile in {}, so the built-in configuration stays.",
                    directory.display()
                )
            }
            ConfigOrigin::Stdin(_) => {
                "The configuration came from standard input, so only a restart changes it."
                    .to_owned()
            }
            ConfigOrigin::Corefile(path) | ConfigOrigin::Toml(path) => {
                let ports: Vec<_> = dns_ports(&loaded.config)
                    .iter()
                    .map(u16::to_string)
                    .collect();
                format!(
                    "Reloaded {}. DNS is on port {}.",
                    full_path(path),
                    ports.join(", ")
                )
            }
        };
        let warnings = loaded
            .warnings
            .iter()
            .map(|warning| redact(&warning.to_string()))
            .collect();
        Ok(ReloadReport { text, warnings })
    }

    /// Makes the next reload read `./Corefile`, if that has appeared while the built-in configuration runs.
    pub(super) fn look_for_corefile(&mut self) {
        if self.is_built_in {
            self.origin = ConfigOrigin::without_flags();
            self.was_file = self.origin != ConfigOrigin::BuiltIn;
            if !self.was_file {
                self.note_unchanged();
            }
        }
    }

    /// Records that the active configuration comes from the current origin.
    pub(super) fn note_origin(&mut self) {
        self.is_built_in = self.origin == ConfigOrigin::BuiltIn;
        let flag = self.port.map(|port| format!(" -dns.port {port}"));
        let command = format!("portolan corefile{} >Corefile", flag.unwrap_or_default());
        CorefileAdvice::set_command(self.is_built_in.then_some(command));
    }

    /// Reads the configuration on a blocking thread.
    pub(super) fn load(
        &self,
    ) -> impl Future<Output = Result<LoadedConfig, ConfigLoadError>> + use<> {
        let origin = self.origin.clone();
        let port = self.port;
        let path = origin.to_string();
        let load = move || {
            // A pipe can be read only at startup. Now it would be empty, or block until it has a
            // writer.
            if let Some(Err(reason)) = origin.path().map(portolan_text::file::open) {
                let path = origin.to_string();
                return Err(ConfigLoadError::Read { path, reason });
            }
            origin.load(port)
        };
        async move {
            tokio::task::spawn_blocking(load)
                .await
                .unwrap_or_else(|error| {
                    Err(ConfigLoadError::Read {
                        path,
                        reason: error.into(),
                    })
                })
        }
    }

    /// Applies a loaded configuration. On error, logs `failure_message` and keeps the old one.
    async fn reload(&mut self, loaded: &LoadedConfig, failure_message: &str) -> anyhow::Result<()> {
        warn(loaded);
        let applied = Box::pin(self.apply(loaded, RELOAD_LOAD_TIMEOUT)).await;
        applied.inspect_err(|error| {
            self.report_failure(failure_message, loaded.config.digest.clone(), error);
        })?;
        self.counters.loaded(&self.digests.current);
        tracing::info!("Reloading complete");
        Ok(())
    }

    /// Reports a failed reload, and remembers the configuration's `fingerprint` (its digest or its
    /// error text) so that the timer does not retry it.
    fn report_failure(&mut self, message: &str, fingerprint: String, error: &anyhow::Error) {
        self.counters.failed();
        self.digests.failed = Some(fingerprint);
        self.clear_changes();
        let problem = problems::reload_failed(&self.origin.to_string(), error);
        // Every attempt is logged, not only the first, because the log has the full error.
        tracing::error!(problem = problem.kind.code, "{message}: {error:#}");
        self.problems.raise_with(problem, |_| ());
    }

    /// Records that the configuration on disk is the active one, clearing all reload problems.
    pub(super) fn note_up_to_date(&mut self) {
        self.digests.failed = None;
        self.clear_changes();
        self.problems.replace(problems::RELOAD_FAILED, None);
    }

    /// Records that the file equals the active configuration. A reload of that same text may still
    /// have failed, for example on a certificate that it names.
    pub(super) fn note_unchanged(&mut self) {
        if self.digests.failed.as_ref() == Some(&self.digests.current) {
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
