//! Where the configuration is read from, and when it is read again.

use std::path::Path;

use portolan_config::{LoadedConfig, ReloadSettings, ValidatedConfig};
use portolan_file_watch::FileWriteWatch;
use portolan_problems::CorefileAdvice;

use super::digests::ConfigDigests;
use crate::load::{ConfigLoadError, ConfigOrigin};

/// The origin of the configuration, and what has been read from it.
pub(super) struct ConfigInput {
    /// The source that the next reload reads.
    pub(super) origin: ConfigOrigin,
    /// Whether the active configuration is the built-in one.
    pub(super) is_built_in: bool,
    /// Whether the configuration came from a regular file, which can be read again.
    pub(super) is_regular_file: bool,
    /// The port for server blocks that do not specify one.
    port: Option<u16>,
    /// The digests of the active configuration and of the last one that failed.
    pub(super) digests: ConfigDigests,
    /// The `reload` directive of the active configuration.
    pub(super) reload: Option<ReloadSettings>,
    /// Detects whether a program is writing the configuration file. Set once `reload` polls the
    /// file.
    writers: Option<FileWriteWatch>,
}

impl ConfigInput {
    pub(super) fn new(origin: ConfigOrigin, port: Option<u16>) -> Self {
        Self {
            is_regular_file: origin.path().is_some_and(Path::is_file),
            origin,
            is_built_in: false,
            port,
            digests: ConfigDigests::default(),
            reload: None,
            writers: None,
        }
    }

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
    pub(super) async fn watch_writers(&mut self, config: &ValidatedConfig) {
        if let (None, Some(_), Some(path)) = (&self.writers, &config.reload, self.origin.path()) {
            self.writers = Some(FileWriteWatch::new(path).await);
        }
    }

    /// Records that the active configuration comes from the current origin.
    pub(super) fn note_origin(&mut self) {
        self.is_built_in = self.origin == ConfigOrigin::BuiltIn;
        let flag = self.port.map(|port| format!(" -dns.port {port}"));
        let command = format!("portolan corefile{} >Corefile", flag.unwrap_or_default());
        CorefileAdvice::set_command(self.is_built_in.then_some(command));
    }

    /// While the built-in configuration runs, makes `./Corefile` the origin for as long as it exists.
    pub(super) fn switch_to_new_corefile(&mut self) {
        if self.is_built_in {
            self.origin = ConfigOrigin::without_flags();
            self.is_regular_file = self.origin != ConfigOrigin::BuiltIn;
        }
    }

    /// Returns whether the built-in configuration runs, and a reload would keep it.
    pub(super) fn stays_built_in(&self) -> bool {
        self.is_built_in && self.origin == ConfigOrigin::BuiltIn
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

    /// Reads the configuration, or returns `None` if another program is writing it.
    pub(super) async fn load_unless_written(
        &mut self,
    ) -> Option<Result<LoadedConfig, ConfigLoadError>> {
        let load = self.load();
        match &mut self.writers {
            Some(writers) => writers.unless_written(load).await,
            None => Some(load.await),
        }
    }
}
