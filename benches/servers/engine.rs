//! A fake Docker Engine for a measured server.

use std::net::Ipv4Addr;
use std::ops::Range;

use portolan_testkit::docker::{EngineControl, FakeContainer, FakeDocker};
use tempfile::TempDir;

use crate::names;

/// The address to which the names of containers resolve.
pub(crate) const HOST_ADDRESS: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 7);

/// A fake engine with its socket in a temporary directory. It runs on the current runtime.
pub(crate) struct ContainerEngine {
    engine: FakeDocker,
    _directory: TempDir,
}

impl ContainerEngine {
    pub(crate) fn start() -> anyhow::Result<Self> {
        let directory = TempDir::new()?;
        Ok(Self {
            engine: FakeDocker::start(directory.path().join("docker.sock"))?,
            _directory: directory,
        })
    }

    /// Starts an engine whose containers have the host names with these numbers, ten each.
    pub(crate) fn with_names(numbers: Range<u32>) -> anyhow::Result<Self> {
        let engine = Self::start()?;
        for first in numbers.clone().step_by(10) {
            let owners = (first..numbers.end.min(first + 10))
                .map(names::owner)
                .collect::<Vec<_>>()
                .join(",");
            engine
                .control()
                .put(container(&format!("{first:064x}"), &owners));
        }
        Ok(engine)
    }

    pub(crate) fn control(&self) -> EngineControl {
        self.engine.control()
    }

    pub(crate) fn url(&self) -> String {
        format!("unix://{}", self.engine.path().display())
    }

    /// Returns the directive that serves this engine's containers, with further `properties`.
    pub(crate) fn directive(&self, properties: &str) -> String {
        format!(
            "docker-cluster {{\n docker_socket {}\n host_ip {HOST_ADDRESS}\n \
             {properties}\n}}",
            self.url()
        )
    }
}

/// Returns a container with the comma-separated `names` in its label.
pub(crate) fn container(id: &str, names: &str) -> FakeContainer {
    FakeContainer::new(id, "coredns.host.name", names)
}
