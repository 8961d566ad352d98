//! A running Compose project that uses the built image.

use std::fs;
use std::fs::Permissions;
use std::net::{IpAddr, SocketAddr};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_testkit::client::DnsClient;
use portolan_testkit::program;
use portolan_testkit::wait::{clock, eventually};
use tempfile::TempDir;

use super::super::engine::DockerEngine;
use super::super::server::{addresses, ips};
use super::build::BuiltImage;

/// A single-container Compose project that is taken down on drop.
#[derive(Debug)]
pub(super) struct ImageProject {
    directory: TempDir,
    /// The name of both the project and the container.
    name: String,
    engine: DockerEngine,
    /// The time at which the project was started.
    started_at: std::time::Instant,
    /// The DNS address, or `None` to use the published port.
    dns: Option<SocketAddr>,
}

impl ImageProject {
    /// Starts a Compose file with `files` next to it. `IMAGE` and `PROJECT` in it are replaced with
    /// the image and project names.
    pub(super) fn up(
        engine: &DockerEngine,
        image: &BuiltImage,
        compose: &str,
        files: &[(&str, &str)],
    ) -> anyhow::Result<Self> {
        let directory = TempDir::new()?;
        let name = format!("portolan-image-{}", std::process::id());
        let compose = compose
            .replace("IMAGE", image.name())
            .replace("PROJECT", &name);
        let project = Self {
            directory,
            name,
            engine: engine.clone(),
            started_at: clock(),
            dns: None,
        };
        project.write("docker-compose.yml", &compose)?;
        for (path, text) in files {
            project.write(path, text)?;
        }
        project.compose(&["up", "--detach"])?;
        Ok(project)
    }

    /// Sets the DNS address to use instead of the published port.
    pub(super) fn at(self, dns: &str) -> anyhow::Result<Self> {
        let mut project = self;
        project.dns = Some(dns.parse()?);
        Ok(project)
    }

    /// Writes a world-readable file.
    pub(super) fn write(&self, path: &str, text: &str) -> anyhow::Result<()> {
        write_world_readable(self.directory.path(), path, text)
    }

    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// Returns a UDP client.
    pub(super) fn udp(&self) -> anyhow::Result<DnsClient> {
        Ok(DnsClient::udp(self.dns("54/udp")?))
    }

    /// Returns a TCP client.
    pub(super) fn tcp(&self) -> anyhow::Result<DnsClient> {
        Ok(DnsClient::tcp(self.dns("54/tcp")?))
    }

    /// Runs a `docker` command.
    pub(super) fn docker(&self, arguments: &[&str]) -> anyhow::Result<String> {
        self.engine.docker(arguments)
    }

    pub(super) fn exec(&self, command: &[&str]) -> anyhow::Result<String> {
        self.docker(&[&["exec", &self.name], command].concat())
    }

    /// Returns the container's stdout and stderr.
    pub(super) fn logs(&self) -> anyhow::Result<String> {
        let output = program::command("docker")
            .args(["logs", &self.name])
            .output()?;
        let text = |octets: &[u8]| String::from_utf8_lossy(octets).into_owned();
        Ok(text(&output.stdout) + &text(&output.stderr))
    }

    /// Waits until Docker reports the container as healthy, and returns the time since the start.
    pub(super) fn await_healthy(&self) -> anyhow::Result<Duration> {
        let status = || self.inspect("{{.State.Health.Status}}");
        if eventually(|| status().is_ok_and(|status| status == "healthy")) {
            return Ok(self.started_at.elapsed());
        }
        anyhow::bail!(
            "not healthy: {}\n{}",
            self.inspect("{{json .State.Health}}")?,
            self.logs()?
        )
    }

    /// Waits until `name` resolves to `expected`.
    pub(super) fn await_addresses(&self, name: &str, expected: &[&str]) -> anyhow::Result<()> {
        let expected: Vec<IpAddr> = ips(expected)?;
        let found = eventually(|| {
            let response = self.udp().ok()?.query(name, RecordType::A).ok()?;
            let mut found = addresses(&response);
            found.sort_unstable();
            (found == expected).then_some(())
        });
        found.with_context(|| {
            let logs = self.logs().unwrap_or_default();
            format!("{name} has not {expected:?}\n{logs}")
        })
    }

    /// Checks that every thread runs as user 1000, with no capability but `NET_BIND_SERVICE` and
    /// with `no_new_privs` set.
    pub(super) fn ensure_unprivileged(&self) -> anyhow::Result<()> {
        const NET_BIND_SERVICE: u64 = 1 << 10;
        let tasks = format!("/proc/{}/task", self.pid()?);
        for task in fs::read_dir(tasks)? {
            let status = fs::read_to_string(task?.path().join("status"))?;
            let field = |name: &str| {
                status
                    .lines()
                    .find_map(|line| line.strip_prefix(name)?.strip_prefix(":\t"))
                    .with_context(|| format!("no {name}"))
            };
            ensure!(field("Uid")? == "1000\t1000\t1000\t1000", "{status}");
            ensure!(field("Gid")? == "1000\t1000\t1000\t1000", "{status}");
            ensure!(field("NoNewPrivs")? == "1", "{status}");
            for name in ["CapEff", "CapPrm", "CapAmb"] {
                let capabilities = u64::from_str_radix(field(name)?.trim(), 16)?;
                ensure!(capabilities & !NET_BIND_SERVICE == 0, "{name}: {status}");
            }
        }
        Ok(())
    }

    /// Returns the time from the container's start to the startup banner.
    pub(super) fn start_time(&self) -> anyhow::Result<Duration> {
        let started = self.inspect("{{.State.StartedAt}}")?;
        let logs = self.docker(&["logs", "--timestamps", &self.name])?;
        let banner = logs
            .lines()
            .find(|line| line.contains("Portolan-"))
            .context("no banner")?;
        let (stamp, _) = banner.split_once(' ').context("no time stamp")?;
        Ok(time_of_day(stamp)?.saturating_sub(time_of_day(&started)?))
    }

    pub(super) fn resident_kib(&self) -> anyhow::Result<u64> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.pid()?))?;
        let value = status
            .lines()
            .find_map(|line| line.strip_prefix("VmRSS:"))
            .context("no VmRSS")?;
        Ok(value.trim().trim_end_matches(" kB").parse()?)
    }

    /// Returns the peak memory use of the container's cgroup in KiB, or `None` if the kernel does
    /// not report it.
    pub(super) fn peak_kib(&self) -> Option<u64> {
        let groups = fs::read_to_string(format!("/proc/{}/cgroup", self.pid().ok()?)).ok()?;
        groups.lines().find_map(|line| {
            let mut fields = line.splitn(3, ':').skip(1);
            let controllers = fields.next()?;
            let path = fields.next()?;
            let file = match controllers {
                "" => format!("/sys/fs/cgroup{path}/memory.peak"),
                "memory" => format!("/sys/fs/cgroup/memory{path}/memory.max_usage_in_bytes"),
                _ => return None,
            };
            let octets: u64 = fs::read_to_string(file).ok()?.trim().parse().ok()?;
            Some(octets / 1024)
        })
    }

    /// Stops the container and checks that it exits with code 0.
    pub(super) fn stop(&self) -> anyhow::Result<()> {
        self.docker(&["stop", "--time", "10", &self.name])?;
        let code = self.inspect("{{.State.ExitCode}}")?;
        ensure!(code == "0", "exit code {code}\n{}", self.logs()?);
        Ok(())
    }

    /// Returns the configured DNS address, or else the address at which Docker published `port`.
    fn dns(&self, port: &str) -> anyhow::Result<SocketAddr> {
        if let Some(dns) = self.dns {
            return Ok(dns);
        }
        let published = self.docker(&["port", &self.name, port])?;
        let first = published
            .lines()
            .next()
            .context("the port is not published")?;
        Ok(first.parse()?)
    }

    /// Returns the host PID of the container's process.
    fn pid(&self) -> anyhow::Result<String> {
        self.inspect("{{.State.Pid}}")
    }

    /// Returns the output of `docker inspect --format` for the container.
    pub(super) fn inspect(&self, format: &str) -> anyhow::Result<String> {
        let answer = self.docker(&["inspect", "--format", format, &self.name])?;
        Ok(answer.trim().to_owned())
    }

    /// Runs `docker-compose` for this project.
    fn compose(&self, arguments: &[&str]) -> anyhow::Result<()> {
        let output = program::command("docker-compose")
            .args(["--project-name", &self.name])
            .args(arguments)
            .current_dir(self.directory.path())
            .output()?;
        let stderr = String::from_utf8_lossy(&output.stderr);
        ensure!(
            output.status.success(),
            "docker-compose {arguments:?}: {stderr}"
        );
        Ok(())
    }
}

impl Drop for ImageProject {
    fn drop(&mut self) {
        drop(self.compose(&["down", "--timeout", "1", "--volumes"]));
    }
}

/// Returns the time since midnight of a timestamp such as `2026-01-04T12:00:00.5Z`.
fn time_of_day(stamp: &str) -> anyhow::Result<Duration> {
    let (_, time) = stamp.split_once('T').context("no time")?;
    let mut parts = time.trim_end_matches('Z').split(':');
    let mut next = || anyhow::Ok(parts.next().context("a part")?.parse::<f64>()?);
    let seconds = next()? * 3600.0 + next()? * 60.0 + next()?;
    Ok(Duration::from_secs_f64(seconds))
}

/// Writes a file below `root` and makes it and its directories world-readable.
pub(super) fn write_world_readable(root: &Path, path: &str, text: &str) -> anyhow::Result<()> {
    let path = root.join(path);
    let parent = path.parent().unwrap_or(root);
    fs::create_dir_all(parent)?;
    fs::write(&path, text)?;
    let above = parent
        .ancestors()
        .take_while(|above| above.starts_with(root));
    for directory in above {
        fs::set_permissions(directory, Permissions::from_mode(0o755))?;
    }
    fs::set_permissions(&path, Permissions::from_mode(0o644))?;
    Ok(())
}
