//! Fake Docker Engines that run on a background runtime, for blocking tests.

use std::sync::OnceLock;

use anyhow::Context as _;
use tempfile::TempDir;
use tokio::runtime::Runtime;

use crate::docker::{EngineControl, FakeDocker};

/// A fake Docker Engine on a background runtime, with its socket in a temporary directory.
#[derive(Debug)]
pub(super) struct BackgroundEngine {
    docker: FakeDocker,
    _directory: TempDir,
}

impl BackgroundEngine {
    pub(super) fn start() -> anyhow::Result<Self> {
        // Use `/tmp`, because a socket path is limited to 107 bytes.
        let directory = tempfile::Builder::new()
            .prefix("engine-")
            .tempdir_in("/tmp")?;
        let _entered = runtime()?.enter();
        let docker = FakeDocker::start(directory.path().join("docker.sock"))?;
        Ok(Self {
            docker,
            _directory: directory,
        })
    }

    /// Returns the engine's address in the format of `DOCKER_HOST`.
    pub(super) fn host(&self) -> String {
        format!("unix://{}", self.docker.path().display())
    }

    pub(super) fn control(&self) -> EngineControl {
        self.docker.control()
    }

    /// Stops the engine. Its containers are kept.
    pub(super) fn stop(&mut self) {
        self.docker.stop();
    }

    /// Restarts a stopped engine.
    pub(super) fn resume(&mut self) -> anyhow::Result<()> {
        let _entered = runtime()?.enter();
        Ok(self.docker.resume()?)
    }
}

/// Returns the process-wide runtime on which all fake engines run.
fn runtime() -> anyhow::Result<&'static Runtime> {
    static RUNTIME: OnceLock<Option<Runtime>> = OnceLock::new();
    let start = || {
        tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .ok()
    };
    RUNTIME
        .get_or_init(start)
        .as_ref()
        .context("no runtime for fake engines")
}
