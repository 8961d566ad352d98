//! A virtual network that runs the configurations and commands of the guides.

use std::fs;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, ensure};
use portolan_testkit::netns::{NetworkNamespace, VirtualNetwork};
use portolan_testkit::process::{ProcessBuilder, TestProcess};
use portolan_testkit::program::{require, require_root};
use tempfile::TempDir;

use super::fixture::{SECRET, await_values, key_file, values};
use crate::docker::fake::FakeEngine;
use crate::server::{ServerPorts, TestServer};
use crate::support::portolan;

/// The address of a host's own DNS server.
pub(super) const LOCAL_SERVER: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 53);

/// Hosts in the network 192.0.2.0/24, which has no route to any other.
pub(super) struct GuideNetwork {
    network: VirtualNetwork,
}

/// A host of a [`GuideNetwork`], with its own Docker Engine and state directory.
pub(super) struct GuideHost {
    pub(super) namespace: Arc<NetworkNamespace>,
    pub(super) engine: FakeEngine,
    pub(super) state: TempDir,
}

impl GuideNetwork {
    /// Creates a network of `count` hosts, for a test that runs `programs`.
    pub(super) fn start(count: usize, programs: &[&str]) -> anyhow::Result<Self> {
        require_root()?;
        require(&["ip"])?;
        require(programs)?;
        let network = VirtualNetwork::start(count)?;
        Ok(Self { network })
    }

    /// Sets up a host with `address`, or without any address if it is a DHCP client.
    pub(super) fn host(&self, number: usize, address: Option<&str>) -> anyhow::Result<GuideHost> {
        let namespace = self.network.namespace(number);
        let add = address.map(|address| format!("addr add {address}/24 brd + dev eth0\n"));
        let commands = format!("addr flush dev eth0\n{}", add.unwrap_or_default());
        namespace.run(&["ip", "-batch", "-"], &commands)?;
        Ok(GuideHost {
            namespace,
            engine: FakeEngine::in_temp_dir()?,
            state: TempDir::new()?,
        })
    }
}

impl GuideHost {
    /// Starts Portolan with a Corefile that uses port 53.
    pub(super) fn serve(&self, corefile: &str) -> anyhow::Result<TestServer> {
        let command = portolan()
            .file("keys.conf", &key_file())
            .env("DOCKER_HOST", &self.engine.host())
            .env("STATE_DIRECTORY", &self.state.path().to_string_lossy());
        let ports = ServerPorts {
            dns: LOCAL_SERVER.port(),
            ..ServerPorts::choose()
        };
        let server = self
            .namespace
            .enter(|| TestServer::spawn(command, ports, corefile))?;
        server.process.wait_for_line("Portolan-")?;
        Ok(server)
    }

    pub(super) fn start(&self, command: ProcessBuilder) -> anyhow::Result<TestProcess> {
        self.namespace.enter(|| command.start())
    }

    /// Runs a command to its end, and fails unless it succeeds. Its files last as long as the
    /// returned process.
    pub(super) fn run(&self, command: ProcessBuilder) -> anyhow::Result<TestProcess> {
        let mut process = self.start(command)?;
        let status = process.wait()?;
        ensure!(status.success(), "{}", process.lines().join("\n"));
        Ok(process)
    }

    /// Queries this host's server. See [`values`].
    pub(super) fn values(&self, name: &str, rtype: &str) -> anyhow::Result<Vec<String>> {
        self.namespace.enter(|| values(LOCAL_SERVER, name, rtype))
    }

    /// Waits until this host's server has exactly the `expected` values.
    pub(super) fn await_values(
        &self,
        name: &str,
        rtype: &str,
        expected: &[&str],
    ) -> anyhow::Result<()> {
        self.namespace
            .enter(|| await_values(LOCAL_SERVER, name, rtype, expected))
    }
}

/// Returns the first code block of a guide that contains `text`, with the secret filled in.
pub(super) fn block(guide: &str, text: &str) -> anyhow::Result<String> {
    let guides = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/guides");
    let page = fs::read_to_string(guides.join(guide))?;
    let (_language, block) = page
        .split("~~~")
        .skip(1)
        .step_by(2)
        .find(|block| block.contains(text))
        .and_then(|block| block.split_once('\n'))
        .with_context(|| format!("{guide} has no block with {text:?}"))?;
    Ok(block
        .replace("\"SECRET\"", &format!("\"{SECRET}\""))
        .replace("SECRET\n", &format!("{SECRET}\n")))
}

/// Returns a command that runs `script` in a shell.
pub(super) fn shell(script: &str) -> ProcessBuilder {
    ProcessBuilder::new("/bin/sh").args(["-ec", script])
}
