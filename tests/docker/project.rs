//! A Compose project on the machine's own engine.

use std::process::Command;

use anyhow::ensure;
use portolan_testkit::process::free_port;
use portolan_testkit::program;
use tempfile::TempDir;

use super::engine::{DockerEngine, IMAGE, test_label};

/// The override that replaces each service with an idle container.
const SERVICE: &str = "
  SERVICE:
    image: IMAGE
    command: [/bin/busybox, sleep, '1000']
    labels:
      TEST_LABEL
";

/// A Compose project that is removed on drop.
pub(super) struct ComposeProject {
    /// The directory with the Compose files.
    directory: TempDir,
    /// The project name, which is unique across tests.
    name: String,
    /// A free port, passed to the Compose file as `HTTP_PORT`.
    port: u16,
    engine: DockerEngine,
}

impl ComposeProject {
    /// Creates a project from a Compose file without starting it. The file's images are not needed.
    pub(super) fn new(name: &str, file: &str) -> anyhow::Result<Self> {
        program::require(&["docker-compose"])?;
        let project = Self {
            directory: TempDir::new()?,
            name: format!("portolantest{}{name}", std::process::id()),
            port: free_port(),
            engine: DockerEngine::connect()?,
        };
        let write =
            |name: &str, text: &str| std::fs::write(project.directory.path().join(name), text);
        write("docker-compose.yml", file)?;
        let label = test_label().replace('=', ": '") + "'";
        let names = project.compose(&["config", "--services"])?;
        let services: String = names
            .lines()
            .map(|service| {
                SERVICE
                    .trim_start_matches('\n')
                    .replace("SERVICE", service)
                    .replace("IMAGE", IMAGE)
                    .replace("TEST_LABEL", &label)
            })
            .collect();
        write(
            "docker-compose.override.yml",
            &format!("services:\n{services}"),
        )?;
        Ok(project)
    }

    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// Returns a `docker-compose` command for this project.
    pub(super) fn command(&self, arguments: &[&str]) -> Command {
        let mut command = program::command("docker-compose");
        let directory = self.directory.path();
        command.current_dir(directory).args(["-p", &self.name]);
        command.env("HTTP_PORT", self.port.to_string());
        command.args(arguments);
        command
    }

    /// Runs `docker-compose` and returns its stdout.
    pub(super) fn compose(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let output = self.command(arguments).output()?;
        let stderr = String::from_utf8_lossy(&output.stderr);
        ensure!(
            output.status.success(),
            "docker-compose {arguments:?}: {stderr}"
        );
        Ok(String::from_utf8(output.stdout)?)
    }
}

impl Drop for ComposeProject {
    fn drop(&mut self) {
        drop(self.compose(&["down", "-t", "0", "--remove-orphans"]));
        // A one-off container may be left over.
        drop(
            self.engine
                .docker(&["rm", "-f", &format!("{}x", self.name)]),
        );
    }
}
