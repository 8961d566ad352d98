//! A fake engine in the background.

use std::path::Path;

use portolan_testkit::docker::EngineControl;
use portolan_testkit::docker::EngineRequest;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::docker::FakeDocker;
use tempfile::TempDir;
use tokio::runtime::Runtime;

use super::engine::names_label;

/// A fake engine.
#[derive(Debug)]
pub(crate) struct FakeEngine {
    /// The engine.
    engine: FakeDocker,
    /// What it runs on.
    runtime: Runtime,
    /// Where its socket is, if that is its own.
    _directory: Option<TempDir>,
}

// === impl FakeEngine ===

impl FakeEngine {
    /// Starts it with a socket in a directory of its own.
    pub(crate) fn in_temp_dir() -> anyhow::Result<Self> {
        let directory = TempDir::new()?;
        let path = directory.path().join("docker.sock");
        Self::new(&path, Some(directory))
    }

    /// Starts it with a socket in `directory`.
    pub(super) fn start(directory: &TempDir) -> anyhow::Result<Self> {
        Self::start_at(&directory.path().join("docker.sock"))
    }

    /// Starts it with a socket at `path`.
    pub(super) fn start_at(path: &Path) -> anyhow::Result<Self> {
        Self::new(path, None)
    }

    /// Starts it with a socket at `path`, and keeps the directory.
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

    /// Its address, as in `DOCKER_HOST`.
    pub(crate) fn host(&self) -> String {
        format!("unix://{}", self.engine.path().display())
    }

    /// The line of a configuration that names its socket.
    pub(crate) fn property(&self) -> String {
        format!("docker_socket {}", self.host())
    }

    /// Ends it.
    pub(crate) fn end(&mut self) {
        let _entered = self.runtime.enter();
        self.engine.kill();
    }

    /// Ends it, and starts it again with its containers.
    pub(crate) fn restart(&mut self) -> anyhow::Result<()> {
        self.end();
        let _entered = self.runtime.enter();
        self.engine.resume()?;
        Ok(())
    }

    /// What it was asked so far: without versions of its API, and times.
    pub(super) fn request_log(&self) -> Vec<String> {
        let question = |request: EngineRequest| {
            let target = request.target.trim_start_matches("/v1.");
            let target = target.trim_start_matches(|c: char| c.is_ascii_digit());
            let (path, query) = target.split_once('?').unwrap_or((target, ""));
            let mut words: Vec<&str> = query.split('&').collect();
            words.retain(|word| !word.is_empty() && !word.starts_with("since="));
            [&[path], &words[..]].concat().join(" ")
        };
        self.engine.requests().into_iter().map(question).collect()
    }

    /// Does things to its containers.
    pub(crate) fn control(&self) -> EngineControl {
        self.engine.control()
    }
}

/// A container whose names are in the label of this test.
pub(super) fn container(id: &str, names: &str) -> FakeContainer {
    FakeContainer::new(id, &names_label(), names)
}
