//! Periodic checks for problems that can appear or disappear without an event.

use std::fs;
use std::time::Duration;

use nix::unistd::Uid;
use portolan_file_watch::is_stale_mount;
use portolan_file_watch::problems::{STALE_MOUNT, stale_mount};
use tokio::time::Instant;

use super::{Supervisor, problems};

/// The time between two periodic checks of the process and its configuration file, unless the
/// configuration is slow to read.
pub(super) const MIN_INTERVAL: Duration = Duration::from_secs(5);

const MAX_INTERVAL: Duration = Duration::from_secs(30);

/// The interval between periodic checks as a multiple of the time that one takes, which limits
/// their CPU use.
const IDLE_FACTOR: u32 = 200;

impl Supervisor {
    /// Runs the periodic checks of the process and its configuration file, and returns the time
    /// until they are due again.
    pub(super) async fn inspect(&mut self) -> Duration {
        let start = Instant::now();
        self.write_pid_file();
        self.open_command_sockets();
        self.services.access.accounts.look_for_password().await;
        self.check_log();
        self.look_for_corefile();
        self.check_mount();
        self.check_configuration_file().await;
        Box::pin(self.inspect_upstreams()).await;
        (start.elapsed() * IDLE_FACTOR).clamp(MIN_INTERVAL, MAX_INTERVAL)
    }

    /// Writes the pid file, unless that has been done.
    pub(super) fn write_pid_file(&mut self) {
        let Some(path) = &self.pending_pid_file else {
            return;
        };
        match fs::write(path, format!("{}\n", std::process::id())) {
            Ok(()) => {
                self.pending_pid_file = None;
                self.problems.replace(problems::PID_FILE_UNWRITABLE, None);
            }
            Err(error) => {
                let problem = problems::pid_file_unwritable(path, &error);
                self.problems.raise_with(problem, |problem| {
                    tracing::error!(
                        path = %path.display(),
                        %error,
                        problem = problem.kind.code,
                        hint = &problem.remedy,
                        "cannot write the pid file"
                    );
                });
            }
        }
    }

    /// Checks that the configuration can still be loaded now that the process is no longer root.
    pub(super) async fn check_access(&mut self) {
        let Err(error) = self.input.load().await else {
            return;
        };
        self.input.digests.unreadable = Some(error.to_string());
        let path = self.input.origin.to_string();
        let uid = Uid::effective().as_raw();
        self.problems
            .raise_with(problems::config_unreadable(&path, uid), |problem| {
                tracing::warn!(
                    path,
                    problem = problem.kind.code,
                    hint = problem.remedy,
                    "user {uid} may not read the configuration: a reload will fail"
                );
            });
    }

    fn check_log(&mut self) {
        if let Some(dropped) = self.log.check_dropped_lines() {
            self.problems.raise(problems::log_stalled(dropped));
        }
    }

    fn check_mount(&self) {
        let stale = self.input.origin.path().filter(|path| is_stale_mount(path));
        // The configuration can affect the answer for any name.
        let problem = stale.map(|path| stale_mount(&path.to_string_lossy()).with_zone(&"."));
        self.problems.replace(STALE_MOUNT, problem);
    }

    /// Compares the configuration on disk, with its imports, to the active one.
    async fn check_configuration_file(&mut self) {
        // A pipe, such as `-conf <(...)`, can be read only once.
        if !self.input.is_regular_file {
            return;
        }

        let loaded = self.input.load().await;
        let fingerprint = Some(match &loaded {
            Ok(loaded) => loaded.config.digest.clone(),
            Err(error) => error.to_string(),
        });
        if loaded.is_ok() {
            self.input.digests.unreadable = None;
            self.problems.replace(problems::CONFIG_UNREADABLE, None);
        }
        if fingerprint.as_ref() == Some(&self.input.digests.current) {
            return self.note_unchanged();
        }

        let digests = &self.input.digests;
        // A failed reload and an unreadable file have their own problems.
        let is_new = fingerprint != digests.failed && fingerprint != digests.unreadable;
        let file = self.input.origin.to_string();
        match self.input.reload {
            Some(reload) => {
                let pending = is_new.then(|| problems::reload_pending(&file, reload.interval));
                self.problems.replace(problems::RELOAD_PENDING, pending);
            }
            None => {
                let changed =
                    is_new.then(|| problems::config_changed(&file, loaded.as_ref().err()));
                self.problems.replace(problems::CONFIG_CHANGED, changed);
            }
        }
    }
}
