//! A private Docker Engine that a test can stop and start.
//!
//! It either has no container networking, or runs on a simulated host: in that host's network
//! namespace and at the default socket path. Only the socket is in a mount namespace; all other
//! files are the machine's.
//!
//! It never runs in the machine's network namespace, because an engine started with `--bridge=none`
//! deletes the existing bridge.

use std::collections::BTreeSet;
use std::fs;
use std::fs::File;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;

use anyhow::{Context as _, ensure};
use portolan_testkit::http::HttpRequest;
use portolan_testkit::netns::NetworkNamespace;
use portolan_testkit::program;
use portolan_testkit::wait::{TEST_TIMEOUT, eventually};
use tempfile::TempDir;

use super::engine::DockerEngine;

/// A private `dockerd` process. Dropping it removes its containers, processes and mounts.
#[derive(Debug)]
pub(crate) struct Dockerd {
    /// The directory for its data and its socket.
    directory: TempDir,
    /// The process, or `None` while the engine is stopped.
    child: Option<Child>,
    network: Arc<NetworkNamespace>,
    /// Whether it runs on a simulated host, at the default socket path.
    on_simulated_host: bool,
    /// Additional command-line arguments.
    arguments: Vec<String>,
}

impl Dockerd {
    /// Starts an engine without container networking. With `live_restore`, containers keep running
    /// when it stops.
    pub(crate) fn start(live_restore: bool) -> anyhow::Result<Self> {
        program::require_root()?;
        let configuration = format!("{{\"live-restore\": {live_restore}}}\n");
        let arguments = ["--bridge=none", "--iptables=false", "--ip-forward=false"];
        let network = Arc::new(NetworkNamespace::new()?);
        Self::run(
            &configuration,
            network,
            false,
            &arguments.map(str::to_owned),
        )
    }

    /// Starts an engine on a simulated host, with additional `arguments`.
    pub(super) fn on_host(
        host: Arc<NetworkNamespace>,
        arguments: &[String],
    ) -> anyhow::Result<Self> {
        program::require(&["unshare", "mount", "iptables"])?;
        Self::run("{}\n", host, true, arguments)
    }

    /// Starts an engine with `configuration` as its `daemon.json` and waits until it is ready.
    fn run(
        configuration: &str,
        network: Arc<NetworkNamespace>,
        on_simulated_host: bool,
        arguments: &[String],
    ) -> anyhow::Result<Self> {
        program::require(&["dockerd", "containerd", "docker"])?;
        // Socket paths are limited to 107 bytes.
        let directory = tempfile::Builder::new()
            .prefix("engine-")
            .tempdir_in("/tmp")?;
        // Avoid the configuration of the machine's own engine.
        fs::write(directory.path().join("daemon.json"), configuration)?;
        fs::create_dir(directory.path().join("run"))?;
        let mut dockerd = Self {
            directory,
            child: None,
            network,
            on_simulated_host,
            arguments: arguments.to_vec(),
        };
        dockerd.resume()?;
        dockerd.await_api()?;
        dockerd.engine().import_image()?;
        Ok(dockerd)
    }

    /// Returns a Docker CLI client for this engine.
    pub(crate) fn engine(&self) -> DockerEngine {
        DockerEngine::at(&format!("unix://{}", self.socket().display()))
    }

    /// Starts the process without waiting until it is ready.
    pub(super) fn resume(&mut self) -> anyhow::Result<()> {
        let path = |name: &str| self.directory.path().join(name);
        // A killed process leaves its PID file behind.
        drop(fs::remove_file(path("pid")));
        let log = File::options()
            .create(true)
            .append(true)
            .open(path("log"))?;
        let mut command = self.command();
        command
            .arg("--config-file")
            .arg(path("daemon.json"))
            .arg("--data-root")
            .arg(path("data"))
            .arg("--exec-root")
            .arg(path("exec"))
            .arg("--pidfile")
            .arg(path("pid"))
            .arg("--storage-driver=vfs")
            .args(&self.arguments)
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log);
        let child = self.network.enter(|| command.spawn().context("dockerd"))?;
        self.child = Some(child);
        Ok(())
    }

    /// Returns the `dockerd` command with its socket argument.
    fn command(&self) -> Command {
        if !self.on_simulated_host {
            let mut command = program::command("dockerd");
            command.arg(format!("--host=unix://{}", self.socket().display()));
            return command;
        }
        let mut command = program::command("unshare");
        command
            .args(["--mount", "--propagation", "private", "sh", "-c"])
            .arg("mount --bind \"$0\" /run && exec dockerd \"$@\"")
            .arg(self.directory.path().join("run"))
            .arg("--host=unix:///run/docker.sock");
        command
    }

    /// Waits until the API answers.
    pub(super) fn await_api(&self) -> anyhow::Result<()> {
        if !eventually(|| ping(&self.socket()).is_ok()) {
            let log = fs::read_to_string(self.directory.path().join("log"))?;
            anyhow::bail!("the engine does not answer:\n{log}");
        }

        Ok(())
    }

    /// Kills the engine, which leaves its socket and containers behind.
    pub(super) fn kill(&mut self) -> anyhow::Result<()> {
        if let Some(mut child) = self.child.take() {
            child.kill()?;
            child.wait()?;
        }
        Ok(())
    }

    /// Kills the engine with its containers, and removes the files that a host keeps in memory.
    pub(super) fn cut_power(&mut self) -> anyhow::Result<()> {
        self.kill()?;
        self.end_processes();
        for name in ["run", "exec"] {
            let path = self.directory.path().join(name);
            // The engine's mounts end with the last of its processes.
            eventually(|| fs::remove_dir_all(&path).context("cannot remove the engine's files"))?;
            fs::create_dir(path)?;
        }
        Ok(())
    }

    /// Stops the engine with SIGTERM and waits until it exits.
    pub(super) fn stop(&mut self) -> anyhow::Result<()> {
        let Some(mut child) = self.child.take() else {
            return Ok(());
        };
        signal(child.id(), "TERM")?;
        if eventually(|| child.try_wait().ok().flatten()).is_none() {
            child.kill()?;
            child.wait()?;
            anyhow::bail!("the engine does not stop");
        }

        Ok(())
    }

    pub(super) fn signal(&self, name: &str) -> anyhow::Result<()> {
        let child = self.child.as_ref().context("the engine does not run")?;
        signal(child.id(), name)
    }

    fn socket(&self) -> PathBuf {
        let path = if self.on_simulated_host {
            "run/docker.sock"
        } else {
            "d.sock"
        };
        self.directory.path().join(path)
    }

    /// Kills the engine's leftover processes: containerd, container shims and containers.
    fn end_processes(&self) {
        let own = processes_with(self.directory.path());
        let children = processes()
            .into_iter()
            .filter(|pid| parent(*pid).is_some_and(|parent| own.contains(&parent)));
        for pid in children.collect::<BTreeSet<u32>>().union(&own) {
            // The process may have exited already.
            drop(signal(*pid, "KILL"));
        }
    }

    /// Unmounts everything below the engine's directory.
    fn unmount(&self) {
        let mounts = fs::read_to_string("/proc/mounts").unwrap_or_default();
        let points = mounts.lines().filter_map(|line| line.split(' ').nth(1));
        for point in points.filter(|point| Path::new(point).starts_with(self.directory.path())) {
            drop(program::command("umount").arg("-l").arg(point).output());
        }
    }
}

impl Drop for Dockerd {
    fn drop(&mut self) {
        let engine = self.engine();
        if self.child.is_some()
            && let Ok(ids) = engine.docker(&["ps", "-aq"])
        {
            for id in ids.lines() {
                drop(engine.docker(&["rm", "-f", id]));
            }
        }
        drop(self.stop());
        self.end_processes();
        self.unmount();
    }
}

pub(super) fn signal(pid: u32, signal: &str) -> anyhow::Result<()> {
    let status = program::command("busybox")
        .args(["kill", &format!("-{signal}"), &pid.to_string()])
        .stderr(Stdio::null())
        .status()?;
    ensure!(status.success(), "cannot signal process {pid}");
    Ok(())
}

/// Checks that the engine at `socket` answers `/_ping`.
fn ping(socket: &Path) -> anyhow::Result<()> {
    let stream = UnixStream::connect(socket)?;
    stream.set_read_timeout(Some(TEST_TIMEOUT))?;
    let request = HttpRequest::get("/_ping").host("docker");
    request.send_over(stream)?.success().map(drop)
}

/// Returns the processes whose command line mentions a path in `directory`.
fn processes_with(directory: &Path) -> BTreeSet<u32> {
    let directory = format!("{}/", directory.display());
    let names_it = |pid: &u32| {
        let command = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        String::from_utf8_lossy(&command).contains(&directory)
    };
    processes().into_iter().filter(names_it).collect()
}

fn processes() -> Vec<u32> {
    let Ok(entries) = fs::read_dir("/proc") else {
        return Vec::new();
    };
    entries
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
        .collect()
}

fn parent(pid: u32) -> Option<u32> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("PPid:"))?;
    line.trim().parse().ok()
}
