//! A fake Docker Engine that runs in the background.

use std::path::Path;

use portolan_testkit::docker::{EngineControl, EngineRequest, FakeContainer, FakeDocker};
use tempfile::TempDir;
use tokio::runtime::Runtime;

use super::engine::names_label;

/// A fake Docker Engine with its own Tokio runtime, for use in synchronous tests.
#[derive(Debug)]
pub(crate) struct FakeEngine {
    engine: FakeDocker,
    runtime: Runtime,
    /// The directory of the socket, if the engine owns it.
    _directory: Option<TempDir>,
}

impl FakeEngine {
    /// Starts an engine with its socket in a new temporary directory.
    pub(crate) fn in_temp_dir() -> anyhow::Result<Self> {
        let directory = TempDir::new()?;
        let path = directory.path().join("docker.sock");
        Self::new(&path, Some(directory))
    }

    /// Starts an engine with its socket in `directory`.
    pub(super) fn start(directory: &TempDir) -> anyhow::Result<Self> {
        Self::start_at(&directory.path().join("docker.sock"))
    }

    /// Starts an engine with its socket at `path`.
    pub(super) fn start_at(path: &Path) -> anyhow::Result<Self> {
        Self::new(path, None)
    }

    /// Starts an engine with its socket at `path`, keeping `directory` alive with it.
    fn new(path: &Path, directory: Option<TempDir>) -> anyhow::Result<Self> {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()?;
        let engine = {
            let _entered = runtime.enter();
            FakeDocker::start(path)?
        };
        Ok(Self {
            engine,
            runtime,
            _directory: directory,
        })
    }

    /// Returns the engine's address, in the format of `DOCKER_HOST`.
    pub(crate) fn host(&self) -> String {
        format!("unix://{}", self.engine.path().display())
    }

    pub(crate) fn socket(&self) -> &Path {
        self.engine.path()
    }

    /// Returns the `docker_socket` line for a Corefile.
    pub(crate) fn property(&self) -> String {
        format!("docker_socket {}", self.host())
    }

    /// Kills the engine.
    pub(crate) fn end(&mut self) {
        let _entered = self.runtime.enter();
        self.engine.kill();
    }

    /// Kills the engine and starts it again with the same containers.
    pub(crate) fn restart(&mut self) -> anyhow::Result<()> {
        self.end();
        let _entered = self.runtime.enter();
        self.engine.resume()?;
        Ok(())
    }

    /// Returns the requests received so far, without API versions, `since` parameters and
    /// parameters that are `false`, their default.
    pub(super) fn request_log(&self) -> Vec<String> {
        let question = |request: EngineRequest| {
            let target = request
                .target
                .trim_start_matches("/v1.")
                .trim_start_matches(|c: char| c.is_ascii_digit());
            let (path, query) = target.split_once('?').unwrap_or((target, ""));
            let mut words: Vec<&str> = query.split('&').collect();
            words.retain(|word| {
                !word.is_empty() && !word.starts_with("since=") && !word.ends_with("=false")
            });
            [&[path], &words[..]].concat().join(" ")
        };
        self.engine.requests().into_iter().map(question).collect()
    }

    /// Returns a handle that starts, stops and changes containers.
    pub(crate) fn control(&self) -> EngineControl {
        self.engine.control()
    }
}

/// Returns a fake container with `names` in this test's name label.
pub(super) fn container(id: &str, names: &str) -> FakeContainer {
    FakeContainer::new(id, &names_label(), names)
}
