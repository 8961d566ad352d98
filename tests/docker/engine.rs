//! A real Docker Engine, controlled through the `docker` CLI.

use std::io::Write as _;
use std::os::unix::fs::symlink;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, ensure};
use portolan_testkit::program;
use portolan_testkit::wait::eventually;
use serde_json::Value;
use tempfile::TempDir;

/// The image of all test containers. It contains only busybox, which is also `/bin/sh`.
pub(crate) const IMAGE: &str = "portolan-test:1";

/// The default command of test containers.
const COMMAND: [&str; 3] = ["/bin/busybox", "sleep", "1000"];

/// The socket of the machine's engine.
pub(crate) const SOCKET: &str = "unix:///var/run/docker.sock";

/// A handle that runs `docker` commands against one engine.
#[derive(Clone, Debug)]
pub(crate) struct DockerEngine {
    /// The engine's address, in the format of `DOCKER_HOST`.
    host: String,
}

/// A test container that is removed on drop.
#[derive(Debug)]
pub(crate) struct TestContainer {
    engine: DockerEngine,
    name: String,
}

/// An image with labels or variables built in, which is removed on drop.
#[derive(Debug)]
pub(super) struct TestImage {
    engine: DockerEngine,
    name: String,
}

/// The builders of an engine, with their versions in its API.
#[derive(Clone, Copy, Debug)]
pub(super) enum ImageBuilder {
    Classic = 1,
    BuildKit = 2,
}

impl DockerEngine {
    /// Returns the machine's engine with the test image imported.
    pub(crate) fn connect() -> anyhow::Result<Self> {
        program::require_docker()?;
        let engine = Self::at(SOCKET);
        engine.import_image()?;
        Ok(engine)
    }

    pub(super) fn at(host: &str) -> Self {
        Self {
            host: host.to_owned(),
        }
    }

    /// Returns the engine's address, in the format of `DOCKER_HOST`.
    pub(crate) fn host(&self) -> &str {
        &self.host
    }

    /// Imports the test image unless it already exists.
    pub(super) fn import_image(&self) -> anyhow::Result<()> {
        self.import(IMAGE, |root| {
            // Health checks run through `/bin/sh`.
            Ok(symlink("busybox", root.join("bin/sh"))?)
        })
    }

    /// Imports an image with the machine's static busybox and the files that `fill` adds, unless
    /// the image already exists.
    pub(super) fn import(
        &self,
        name: &str,
        fill: impl FnOnce(&Path) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        if self.docker(&["image", "inspect", name]).is_ok() {
            return Ok(());
        }
        let directory = TempDir::new()?;
        let archive = directory.path().join("image.tar");
        pack_image(&archive, fill)?;
        let archive = archive.to_str().context("a path that is no text")?;
        self.docker(&["import", archive, name]).map(drop)
    }

    /// Imports an image like [`IMAGE`] with Dockerfile `instructions`, such as `LABEL a=b`.
    pub(super) fn image_with(&self, instructions: &[&str]) -> anyhow::Result<TestImage> {
        let image = TestImage {
            engine: self.clone(),
            name: unique_name(),
        };
        let directory = TempDir::new()?;
        let archive = directory.path().join("image.tar");
        pack_image(&archive, |_| Ok(()))?;
        let mut arguments = vec!["import"];
        arguments.extend(instructions.iter().flat_map(|line| ["--change", *line]));
        arguments.push(archive.to_str().context("a path that is no text")?);
        arguments.push(&image.name);
        self.docker(&arguments)?;
        Ok(image)
    }

    /// Creates and starts a container with the given `docker create` options.
    pub(super) fn run(&self, options: &[&str]) -> anyhow::Result<TestContainer> {
        let container = self.create(options)?;
        container.start()?;
        Ok(container)
    }

    /// Creates a container with the given `docker create` options.
    pub(super) fn create(&self, options: &[&str]) -> anyhow::Result<TestContainer> {
        self.create_from(IMAGE, options)
    }

    fn create_from(&self, image: &str, options: &[&str]) -> anyhow::Result<TestContainer> {
        let container = TestContainer {
            engine: self.clone(),
            name: unique_name(),
        };
        let mark = test_label();
        let mut arguments = vec!["create", "--network", "none", "--name", &container.name];
        arguments.extend(["--label", &mark]);
        arguments.extend(options);
        arguments.push(image);
        arguments.extend(COMMAND);
        self.docker(&arguments)?;
        Ok(container)
    }

    /// Runs a container with `names` in this test's name label.
    pub(super) fn run_named(&self, names: &str) -> anyhow::Result<TestContainer> {
        self.run_labelled(&[(&names_label(), names)])
    }

    /// Runs a container with labels.
    pub(crate) fn run_labelled(&self, labels: &[(&str, &str)]) -> anyhow::Result<TestContainer> {
        let labels: Vec<String> = labels
            .iter()
            .map(|(key, value)| format!("--label={key}={value}"))
            .collect();
        let options: Vec<&str> = labels.iter().map(String::as_str).collect();
        self.run(&options)
    }

    /// Returns the time of the last `action` event since `since` that matches the filter `about`.
    /// Times are relative to the Unix epoch.
    pub(super) fn event(
        &self,
        about: &str,
        action: &str,
        since: Duration,
    ) -> anyhow::Result<Duration> {
        let seconds = |time: Duration| format!("{:.9}", time.as_secs_f64());
        let since = seconds(since);
        let until = seconds(wall_clock());
        let events = self.docker(&[
            "events",
            "--format",
            "{{json .}}",
            "--since",
            &since,
            "--until",
            &until,
            "--filter",
            about,
            "--filter",
            &format!("event={action}"),
        ])?;
        let last = events.lines().last().context("no such event")?;
        let event: Value = serde_json::from_str(last)?;
        let time = event["timeNano"]
            .as_u64()
            .context("an event without time")?;
        Ok(Duration::from_nanos(time))
    }

    /// Runs `docker` with `arguments` and returns its trimmed stdout.
    pub(crate) fn docker(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let output = program::command("docker")
            .env("DOCKER_HOST", &self.host)
            .args(arguments)
            .output()
            .context("docker")?;
        let command = arguments.first().copied().unwrap_or_default();
        ensure!(
            output.status.success(),
            "docker {command}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        Ok(String::from_utf8(output.stdout)?.trim().to_owned())
    }
}

impl TestContainer {
    pub(super) fn name(&self) -> &str {
        &self.name
    }

    pub(super) fn start(&self) -> anyhow::Result<()> {
        self.command(&["start"])
    }

    /// Stops the container without a grace period.
    pub(super) fn stop(&self) -> anyhow::Result<()> {
        self.command(&["stop", "-t", "0"])
    }

    /// Restarts the container without a grace period.
    pub(super) fn restart(&self) -> anyhow::Result<()> {
        self.command(&["restart", "-t", "0"])
    }

    pub(super) fn pause(&self) -> anyhow::Result<()> {
        self.command(&["pause"])
    }

    pub(super) fn unpause(&self) -> anyhow::Result<()> {
        self.command(&["unpause"])
    }

    /// Takes a snapshot with `docker commit`.
    pub(super) fn commit(&self) -> anyhow::Result<TestImage> {
        let image = TestImage {
            engine: self.engine.clone(),
            name: unique_name(),
        };
        self.engine.docker(&["commit", &self.name, &image.name])?;
        Ok(image)
    }

    /// Force-removes the container.
    pub(crate) fn remove(&self) -> anyhow::Result<()> {
        self.command(&["rm", "-f"])
    }

    /// Runs a busybox applet in the container.
    pub(super) fn exec(&self, applet: &[&str]) -> anyhow::Result<()> {
        let arguments = [&["exec", &self.name, "/bin/busybox"], applet].concat();
        self.engine.docker(&arguments).map(drop)
    }

    /// Returns the PID of the container's main process.
    pub(super) fn pid(&self) -> anyhow::Result<u32> {
        let pid = self
            .engine
            .docker(&["inspect", "-f", "{{.State.Pid}}", &self.name])?;
        Ok(pid.parse()?)
    }

    /// Returns the time of the container's last `action` event since `since`. Times are relative to
    /// the Unix epoch.
    pub(super) fn event(&self, action: &str, since: Duration) -> anyhow::Result<Duration> {
        let about = format!("container={}", self.name);
        eventually(|| self.engine.event(&about, action, since))
    }

    /// Runs a `docker` command with the container's name as the last argument.
    fn command(&self, arguments: &[&str]) -> anyhow::Result<()> {
        let arguments = [arguments, &[&self.name]].concat();
        self.engine.docker(&arguments).map(drop)
    }
}

impl Drop for TestContainer {
    fn drop(&mut self) {
        // The test may have removed it.
        drop(self.remove());
    }
}

impl TestImage {
    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// Builds an image from this one and one Dockerfile `instruction`.
    pub(super) fn build(&self, builder: ImageBuilder, instruction: &str) -> anyhow::Result<Self> {
        let image = Self {
            engine: self.engine.clone(),
            name: unique_name(),
        };
        let dockerfile = format!("FROM {}\n{instruction}\n", self.name);
        let directory = TempDir::new()?;
        let archive = directory.path().join("context.tar");
        pack_image(&archive, |root| {
            Ok(std::fs::write(root.join("Dockerfile"), dockerfile)?)
        })?;
        let context = std::fs::read(archive)?;

        // For BuildKit, the command would need a plugin.
        let mut socket = UnixStream::connect(self.engine.host.trim_start_matches("unix://"))?;
        let version = builder as u8;
        write!(
            socket,
            "POST /build?version={version}&networkmode=none&t={} HTTP/1.0\r\nContent-Length: {}\r\n\r\n",
            image.name,
            context.len()
        )?;
        socket.write_all(&context)?;
        let output = std::io::read_to_string(socket)?;
        self.engine
            .docker(&["image", "inspect", &image.name])
            .context(output)?;
        Ok(image)
    }

    /// Creates a container of this image with the given `docker create` options.
    pub(super) fn create(&self, options: &[&str]) -> anyhow::Result<TestContainer> {
        self.engine.create_from(&self.name, options)
    }

    /// Creates and starts a container of this image.
    pub(super) fn run(&self, options: &[&str]) -> anyhow::Result<TestContainer> {
        let container = self.create(options)?;
        container.start()?;
        Ok(container)
    }
}

impl Drop for TestImage {
    fn drop(&mut self) {
        drop(self.engine.docker(&["rmi", "--force", &self.name]));
    }
}

/// Writes the archive of an image with the machine's static busybox and the files that `fill` adds.
pub(super) fn pack_image(
    archive: &Path,
    fill: impl FnOnce(&Path) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let root = TempDir::new()?;
    let bin = root.path().join("bin");
    std::fs::create_dir(&bin)?;
    std::fs::copy(program::find("busybox")?, bin.join("busybox"))?;
    fill(root.path())?;
    let packed = program::command("tar")
        .arg("-cf")
        .arg(archive)
        .arg("-C")
        .arg(root.path())
        .args(
            std::fs::read_dir(root.path())?
                .flatten()
                .map(|entry| entry.file_name()),
        )
        .status()?;
    ensure!(packed.success(), "tar: {packed}");
    Ok(())
}

/// Returns a name label that is unique to this test process, so that other tests' containers do not
/// interfere.
pub(super) fn names_label() -> String {
    format!("portolan.test.{}.name", std::process::id())
}

/// Returns the time since the Unix epoch, for comparison with the engine's event timestamps.
#[expect(
    clippy::disallowed_methods,
    reason = "a test compares with the engine's clock"
)]
pub(super) fn wall_clock() -> Duration {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default()
}

/// Returns a label that identifies test containers, for cleanup after a killed test.
pub(super) fn test_label() -> String {
    format!("portolan.test={}", std::process::id())
}

/// Returns a name for a container or an image that is unique across tests.
fn unique_name() -> String {
    let number = NEXT_CONTAINER_NUMBER.fetch_add(1, Ordering::Relaxed);
    format!("portolan-test-{}-{number}", std::process::id())
}

static NEXT_CONTAINER_NUMBER: AtomicU32 = AtomicU32::new(1);
