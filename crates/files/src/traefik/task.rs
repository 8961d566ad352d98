//! The task of one `traefik-externals` directive: follows the files, sends
//! the names that they hold.
//!
//! There are two things to follow, the directory and the files of variables. A
//! change of the variables makes every file be read anew.

use std::net::IpAddr;
use std::sync::Arc;

use portolan_proto::Name;
use portolan_table::Batch;
use portolan_table::Change;
use portolan_table::Row;
use portolan_table::Source;
use tokio::sync::mpsc;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::info;

use super::Config;
use super::EXCLUDED;
use super::EXTENSIONS;
use super::Families;
use super::MAX_FILE_SIZE;
use super::MAX_FILES;
use super::PLUGIN;
use super::environment::Environment;
use super::ledger::Ledger;
use super::metrics::Share;
use super::report::Report;
use super::routers;
use super::routers::FileError;
use super::routers::Parsed;
use crate::follow::Follower;
use crate::follow::Look;
use crate::follow::spawn;
use crate::outlet::Handle;
use crate::outlet::Outlet;
use crate::paths::Directories;
use crate::paths::Selection;
use crate::problems;
use crate::stopped::Stopped;
use crate::target::Target;

/// Keeps the rows of one `traefik-externals` directive true to its files.
#[derive(Debug)]
pub struct TraefikTask {
    /// What the directive asks for.
    config: Config,
    /// Looks at the directory.
    follower: Follower,
    /// The variables of templates.
    environment: Environment,
    /// The addresses that the rows in effect have.
    host_ips: Vec<IpAddr>,
    /// The names in effect.
    ledger: Ledger,
    /// The problems of the content of the files.
    report: Report,
    /// The part in the gauges.
    share: Share,
    /// Where the figures go.
    metrics: Families,
    /// Where the rows go.
    outlet: Outlet,
}

// === impl TraefikTask ===

impl TraefikTask {
    /// Starts the task. The first batch comes as soon as the files are read and
    /// holds the rows of all of them; later ones hold the files that changed.
    ///
    /// The task ends when it is cancelled or nobody takes its batches. It does
    /// not withdraw its rows then: whoever ends it knows what follows.
    ///
    /// # Panics
    ///
    /// Outside of a tokio runtime.
    pub fn spawn(
        config: Config,
        changes: mpsc::Sender<Batch>,
        metrics: Families,
        tracker: &TaskTracker,
        cancel: CancellationToken,
    ) -> Handle {
        let (outlet, handle) = Outlet::new(changes);
        let host_ips = config.host_ips.borrow().clone();
        let task = Self {
            host_ips,
            follower: Follower::new(directory(&config)),
            environment: Environment::new(env_files(&config), &config.variables),
            ledger: Ledger::default(),
            report: Report::default(),
            share: metrics.share(),
            config,
            metrics,
            outlet,
        };
        let (target, ready) = (task.follower.target(), handle.ready.clone());
        spawn(
            problems::supervise(target, ready, task.run()),
            tracker,
            cancel,
        );
        handle
    }

    /// Runs until something stops it.
    async fn run(mut self) -> Stopped {
        let target = self.follower.target();
        loop {
            let round = problems::while_loading(&target, problems::SLOW_RELOAD, self.round());
            if let Err(error) = round.await {
                return error;
            }
            tokio::select! {
                () = self.follower.rest() => {}
                () = self.environment.rest() => {}
                () = moved(&mut self.config.host_ips) => {
                    self.host_ips.clone_from(&self.config.host_ips.borrow());
                    let all = self.ledger.files();
                    let changes = all.map(|(path, names)| self.change(Arc::clone(path), names));
                    if let Err(error) = self.outlet.publish(changes.collect(), self.has_all()).await {
                        return error;
                    }
                }
            }
        }
    }

    /// Looks at the files, and sends what changed.
    async fn round(&mut self) -> Result<(), Stopped> {
        if self.environment.look().await? {
            self.follower.forget();
        }
        let variables = self.environment.variables();
        let look = self
            .follower
            .look(move |path, text| routers::parse(path, text, &variables))
            .await?;
        self.follower.report(|_| true);
        let changes = self.take(look);
        self.share
            .set(self.ledger.name_count(), self.ledger.bad_count());
        if self.outlet.is_fresh() {
            info!(
                plugin = PLUGIN,
                directory = self.config.directory,
                files = self.follower.loaded_count(),
                names = self.ledger.name_count(),
                "Traefik's files loaded"
            );
        }
        self.outlet.publish(changes, self.has_all()).await?;
        self.follower.watch().await;
        self.environment.watch().await;
        Ok(())
    }

    /// Whether no row is missing for want of a file, of variables or of an address.
    fn has_all(&self) -> bool {
        self.follower.has_read_all()
            && self.environment.has_read_all()
            && (!self.host_ips.is_empty()
                || self.config.host_is_public
                || self.ledger.name_count() == 0)
    }

    /// The changes that follow from a look.
    fn take(&mut self, look: Look<Result<Parsed, FileError>>) -> Vec<Change> {
        self.metrics.parse_errors.inc_by(look.failures);
        let mut changes = Vec::new();
        let mut is_reload = self.outlet.is_fresh();
        for load in look.loads {
            if let Some(parsed) = &load.parsed {
                self.outlet.set_broken(&load.path, parsed.is_err());
            }
            match load.parsed {
                Some(Ok(parsed)) => {
                    is_reload = true;
                    changes.extend(self.file(load.path, parsed));
                }
                Some(Err(error)) => {
                    self.metrics.parse_errors.inc();
                    let has_names = self
                        .ledger
                        .files()
                        .any(|(path, names)| *path == load.path && !names.is_empty());
                    self.report.broken(&load.path, &error, has_names);
                }
                None => {}
            }
        }
        for path in look.withdrawn {
            is_reload = true;
            self.report.removed(&path);
            self.outlet.set_broken(&path, false);
            if self.ledger.remove(&path) {
                info!(plugin = PLUGIN, file = %path, "Traefik file is gone, names withdrawn");
                changes.push(self.change(path, &[]));
            }
        }
        self.metrics.reloads.inc_by(u64::from(is_reload));
        changes
    }

    /// Takes what a file says; the change that follows, if any.
    fn file(&mut self, path: Arc<str>, parsed: Parsed) -> Option<Change> {
        self.report.parsed(&path, &parsed);
        let update = self
            .ledger
            .set(Arc::clone(&path), parsed.names, parsed.bad_count);
        self.report.excess_names(&path, update.left_out);
        let names = update.names?;
        info!(plugin = PLUGIN, file = %path, names = names.len(), "Traefik file read");
        Some(self.change(path, &names))
    }

    /// A change to a file's names.
    fn change(&self, path: Arc<str>, names: &[Name]) -> Change {
        let host_ips = &self.host_ips;
        let mut rows = Vec::with_capacity(names.len() * host_ips.len());
        if host_ips.is_empty() && self.config.host_is_public {
            rows.extend(names.iter().cloned().map(Row::placeholder));
        }
        for name in names {
            rows.extend(host_ips.iter().map(|&address| Row {
                owner: name.clone(),
                rdata: address.into(),
                ttl: self.config.ttl,
            }));
        }
        Change {
            layer: self.config.layer,
            source: Source::TraefikFile(path),
            rows,
        }
    }
}

/// Waits until names point elsewhere; for ever if they never will.
async fn moved(host_ips: &mut watch::Receiver<Vec<IpAddr>>) {
    if host_ips.changed().await.is_err() {
        std::future::pending::<()>().await;
    }
}

/// The directory of a directive.
fn directory(config: &Config) -> Target {
    Target {
        plugin: PLUGIN,
        kind: "Traefik file",
        missing: "directory does not exist yet",
        paths: vec![config.directory.clone()],
        optional: &["/etc/traefik/external-enabled"],
        selection: Selection {
            extensions: &EXTENSIONS,
            excluded: &EXCLUDED,
            max_files: MAX_FILES,
            directories: Directories::Tree,
        },
        max_size: MAX_FILE_SIZE,
        size_remedy: "Split it into smaller files.",
        reload: Some(config.reload),
        notify: true,
        takes_parts: true,
    }
}

/// The files of variables of a directive.
fn env_files(config: &Config) -> Target {
    Target {
        kind: "environment file",
        missing: "environment file does not exist yet",
        paths: config.env_files.clone(),
        selection: Selection {
            extensions: &[],
            excluded: &[],
            max_files: MAX_FILES,
            directories: Directories::Refused,
        },
        ..directory(config)
    }
}

#[cfg(test)]
mod tests;
