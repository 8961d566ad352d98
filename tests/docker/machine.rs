//! Simulated machines connected by a switch. Each has its own ports and its own engine at
//! `/var/run/docker.sock`, so that Compose files run on it unchanged.

use std::ffi::OsStr;
use std::path::Path;
use std::process::Output;
use std::sync::Arc;

use anyhow::{Context as _, ensure};
use portolan_testkit::netns::{NetworkNamespace, VirtualNetwork};
use portolan_testkit::program;
use portolan_testkit::wait::eventually;

use super::dockerd::Dockerd;
use super::engine::DockerEngine;

/// A simulated Docker host: a network namespace with its own engine.
#[derive(Debug)]
pub(super) struct SimulatedHost {
    dockerd: Dockerd,
    namespace: Arc<NetworkNamespace>,
    address: String,
}

/// Simulated Docker hosts and a client, connected by a switch.
#[derive(Debug)]
pub(super) struct SimulatedLan {
    pub(super) machines: Vec<SimulatedHost>,
    /// A host without an engine, from which the machines are queried.
    client: Arc<NetworkNamespace>,
    /// The switch that connects the hosts.
    pub(super) network: VirtualNetwork,
}

impl SimulatedHost {
    pub(super) fn address(&self) -> &str {
        &self.address
    }

    /// Returns a Docker CLI client for the machine's engine.
    pub(super) fn engine(&self) -> DockerEngine {
        self.dockerd.engine()
    }

    /// Returns the machine's engine, for stopping and starting it.
    pub(super) fn dockerd(&mut self) -> &mut Dockerd {
        &mut self.dockerd
    }

    /// Runs `work` in the machine's network namespace.
    pub(super) fn enter<T: Send>(
        &self,
        work: impl FnOnce() -> anyhow::Result<T> + Send,
    ) -> anyhow::Result<T> {
        self.namespace.enter(work)
    }

    /// Runs `docker-compose` in `directory` with the environment `variables`.
    pub(super) fn compose(
        &self,
        directory: &Path,
        variables: &[(&str, &str)],
        arguments: &[&str],
    ) -> anyhow::Result<()> {
        let output = program::command("docker-compose")
            .env("DOCKER_HOST", self.engine().host())
            .envs(variables.iter().copied())
            .args(arguments)
            .current_dir(directory)
            .output()?;
        let stderr = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "{arguments:?}: {stderr}");
        Ok(())
    }

    /// Runs dig on this machine.
    pub(super) fn dig(&self, arguments: &[impl AsRef<OsStr> + Sync]) -> anyhow::Result<Output> {
        dig(&self.namespace, arguments)
    }

    /// Returns the output of `docker inspect --format` for a container.
    pub(super) fn inspect(&self, container: &str, format: &str) -> anyhow::Result<String> {
        let arguments = ["inspect", "--format", format, container];
        self.engine().docker(&arguments)
    }

    /// Waits until Docker reports the container as healthy. The timeout is longer than usual
    /// because health checks run at Docker's own interval.
    pub(super) fn await_healthy(&self, container: &str) -> anyhow::Result<()> {
        let is_healthy = || {
            let state = self.inspect(container, "{{.State.Health.Status}}").ok()?;
            (state == "healthy").then_some(())
        };
        eventually(is_healthy).with_context(|| {
            let state = self.inspect(container, "{{json .State}}");
            let logs = self.engine().docker(&["logs", container]);
            format!("{container} is not healthy: {state:?}\n{logs:?}")
        })
    }
}

impl SimulatedLan {
    /// Starts `count` machines.
    pub(super) fn start(count: usize) -> anyhow::Result<Self> {
        Self::with(count, &[])
    }

    /// Starts `count` machines like `start`, passing `arguments` to each engine.
    pub(super) fn with(count: usize, arguments: &[String]) -> anyhow::Result<Self> {
        program::require_root()?;
        program::require(&["ip", "docker-compose", "dig"])?;
        let network = VirtualNetwork::start(count + 1)?;
        let mut machines = Vec::new();
        for number in 0..count {
            let namespace = network.namespace(number);
            let dockerd = Dockerd::on_host(Arc::clone(&namespace), arguments)?;
            machines.push(SimulatedHost {
                dockerd,
                namespace,
                address: network.address(number).to_string(),
            });
        }
        Ok(Self {
            machines,
            client: network.namespace(count),
            network,
        })
    }

    pub(super) fn client_address(&self) -> String {
        self.network.address(self.machines.len()).to_string()
    }

    /// Runs `work` in the client's network namespace.
    pub(super) fn enter<T: Send>(
        &self,
        work: impl FnOnce() -> anyhow::Result<T> + Send,
    ) -> anyhow::Result<T> {
        self.client.enter(work)
    }

    /// Runs dig on the client.
    pub(super) fn dig(&self, arguments: &[impl AsRef<OsStr> + Sync]) -> anyhow::Result<Output> {
        dig(&self.client, arguments)
    }

    /// Waits until `dig +short` prints `expected` for `name` at `server`.
    pub(super) fn await_answer(
        &self,
        server: &str,
        name: &str,
        expected: &str,
    ) -> anyhow::Result<()> {
        let mut last = None;
        let found = eventually(|| {
            let answer = self.short(server, name).ok()?;
            let is_right = answer == expected;
            last = Some(answer);
            is_right.then_some(())
        });
        found.with_context(|| format!("{name} at {server}: {last:?}, not {expected:?}"))
    }

    /// Returns the output of `dig +short` for `name` at `server`.
    pub(super) fn short(&self, server: &str, name: &str) -> anyhow::Result<String> {
        let server = format!("@{server}");
        let output = self.dig(&[&server, "-p", "54", "+short", "+time=1", "+tries=1", name])?;
        Ok(String::from_utf8(output.stdout)?.trim().to_owned())
    }

    /// Fetches a URL from the client host.
    pub(super) fn fetch(&self, url: &str) -> anyhow::Result<String> {
        let busybox = program::find("busybox")?.display().to_string();
        self.client.run(&[&busybox, "wget", "-q", "-O-", url], "")
    }
}

/// Runs dig in a network namespace.
fn dig(
    namespace: &NetworkNamespace,
    arguments: &[impl AsRef<OsStr> + Sync],
) -> anyhow::Result<Output> {
    namespace.enter(|| Ok(program::command("dig").args(arguments).output()?))
}

/// Checks that dig timed out, instead of receiving REFUSED or NXDOMAIN.
pub(super) fn ensure_silence(output: &Output) -> anyhow::Result<()> {
    let text = String::from_utf8_lossy(&output.stdout);
    ensure!(output.status.code() == Some(9), "{}: {text}", output.status);
    ensure!(text.contains("timed out"), "{text}");
    ensure!(
        !text.contains("NXDOMAIN") && !text.contains("REFUSED"),
        "{text}"
    );
    Ok(())
}
