//! Networks of an engine, and containers in them.

use std::time::Duration;

use super::engine::DockerEngine;
use super::engine::IMAGE;
use super::engine::test_label;

/// A network that is removed in the end.
#[derive(Debug)]
pub(super) struct DockerNetwork<'e> {
    /// Its engine.
    engine: &'e DockerEngine,
    /// Its name.
    pub(super) name: String,
}

/// A container with a network, which is removed in the end.
#[derive(Debug)]
pub(super) struct NetworkedContainer<'e> {
    /// Its engine.
    engine: &'e DockerEngine,
    /// Its name.
    pub(super) name: String,
}

// === impl Network ===

impl<'e> DockerNetwork<'e> {
    /// A network of its own.
    pub(super) fn new(engine: &'e DockerEngine, name: &str) -> anyhow::Result<Self> {
        Self::with(engine, name, &[])
    }

    /// A network of its own, with these options.
    pub(super) fn with(
        engine: &'e DockerEngine,
        name: &str,
        options: &[&str],
    ) -> anyhow::Result<Self> {
        let name = format!("portolan-test-{}-{name}", std::process::id());
        engine.docker(&[&["network", "create"], options, &[&name]].concat())?;
        Ok(Self { engine, name })
    }

    /// Runs a container in it.
    pub(super) fn run(
        &self,
        name: &str,
        options: &[&str],
    ) -> anyhow::Result<NetworkedContainer<'e>> {
        let network = format!("--network={}", self.name);
        NetworkedContainer::run(self.engine, name, &[&[&*network], options].concat())
    }

    /// When the engine said that a container has entered or left it, for the last time
    /// since `since`, as times since 1970.
    pub(super) fn event(&self, action: &str, since: Duration) -> anyhow::Result<Duration> {
        self.engine
            .event(&format!("network={}", self.name), action, since)
    }
}

impl Drop for DockerNetwork<'_> {
    fn drop(&mut self) {
        drop(self.engine.docker(&["network", "rm", &self.name]));
    }
}

// === impl Guest ===

impl<'e> NetworkedContainer<'e> {
    /// Runs a container.
    pub(super) fn run(
        engine: &'e DockerEngine,
        name: &str,
        options: &[&str],
    ) -> anyhow::Result<Self> {
        let name = format!("portolan-test-{}-{name}", std::process::id());
        let mark = test_label();
        let head = ["run", "-d", "--name", &name, "--label", &mark];
        let command = [IMAGE, "/bin/busybox", "sleep", "1000"];
        engine.docker(&[&head, options, &command].concat())?;
        Ok(Self { engine, name })
    }

    /// What the server calls it.
    pub(super) fn host(&self) -> String {
        format!("{}.lan", self.name)
    }

    /// Enters a network, and has that address there.
    pub(super) fn enter(&self, network: &DockerNetwork<'_>) -> anyhow::Result<String> {
        let connect = ["network", "connect", &network.name, &self.name];
        self.engine.docker(&connect)?;
        self.address(network)
    }

    /// Its address in a network.
    pub(super) fn address(&self, network: &DockerNetwork<'_>) -> anyhow::Result<String> {
        let format = format!(
            "{{{{(index .NetworkSettings.Networks \"{}\").IPAddress}}}}",
            network.name
        );
        self.engine.docker(&["inspect", "-f", &format, &self.name])
    }
}

impl Drop for NetworkedContainer<'_> {
    fn drop(&mut self) {
        drop(self.engine.docker(&["rm", "-f", &self.name]));
    }
}
