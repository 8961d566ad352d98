//! Docker networks, and containers attached to them.

use std::time::Duration;

use super::engine::{DockerEngine, IMAGE, test_label};

/// A Docker network that is removed on drop.
#[derive(Debug)]
pub(super) struct DockerNetwork<'e> {
    engine: &'e DockerEngine,
    pub(super) name: String,
}

/// A container with network access that is removed on drop.
#[derive(Debug)]
pub(super) struct NetworkedContainer<'e> {
    engine: &'e DockerEngine,
    pub(super) name: String,
}

impl<'e> DockerNetwork<'e> {
    /// Creates a network whose name is unique to this test process.
    pub(super) fn new(engine: &'e DockerEngine, name: &str) -> anyhow::Result<Self> {
        Self::with(engine, name, &[])
    }

    /// Creates a network with additional `docker network create` options.
    pub(super) fn with(
        engine: &'e DockerEngine,
        name: &str,
        options: &[&str],
    ) -> anyhow::Result<Self> {
        let name = format!("portolan-test-{}-{name}", std::process::id());
        engine.docker(&[&["network", "create"], options, &[&name]].concat())?;
        Ok(Self { engine, name })
    }

    /// Runs a container attached to this network.
    pub(super) fn run(
        &self,
        name: &str,
        options: &[&str],
    ) -> anyhow::Result<NetworkedContainer<'e>> {
        let network = format!("--network={}", self.name);
        NetworkedContainer::run(self.engine, name, &[&[&*network], options].concat())
    }

    /// Returns the time of the network's last `action` event since `since`. Times are relative to
    /// the Unix epoch.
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

impl<'e> NetworkedContainer<'e> {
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

    /// Returns the container's DNS name under the pattern `{container}.lan`.
    pub(super) fn host(&self) -> String {
        format!("{}.lan", self.name)
    }

    /// Connects the container to `network` and returns its address there.
    pub(super) fn enter(&self, network: &DockerNetwork<'_>) -> anyhow::Result<String> {
        let connect = ["network", "connect", &network.name, &self.name];
        self.engine.docker(&connect)?;
        self.address(network)
    }

    /// Returns the container's address in `network`.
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
