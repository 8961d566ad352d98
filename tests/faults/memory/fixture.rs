//! A server under a memory limit.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use portolan_testkit::http::{self, HttpRequest};
use portolan_testkit::process::{ProcessBuilder, Signal, TestProcess};
use portolan_testkit::program::require_root;
use portolan_testkit::wait::{eventually, eventually_within, pause};
use tempfile::TempDir;

use super::inputs::Input;
use crate::backup::fixture::{file_with, rules};
use crate::cli::fixture::BINARY;
use crate::server::TestServer;

/// The memory limit of most shipped containers.
pub(super) const LIMIT: usize = 128 << 20;

pub(super) const REFUSAL: &str = "not enough memory";

pub(super) const SOA: &str = "@ 60 SOA ns admin 1 60 60 600 60\n@ NS ns.example.net.\n";

const TOKEN: &str = "0123456789abcdef0123456789abcdef";

/// The time that the largest input may take to load.
const LOAD_TIMEOUT: Duration = Duration::from_secs(120);

/// The way in which a server has dealt with an input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Served,
    Refused,
}

/// A server in a cgroup, which its commands share as they do with `docker exec`.
pub(super) struct LimitedServer {
    pub(super) server: TestServer,
    group: MemoryGroup,
    state: TempDir,
    binary: PathBuf,
    /// The text of the last Corefile that the server has accepted.
    corefile: String,
}

struct MemoryGroup(PathBuf);

impl MemoryGroup {
    fn new(bytes: usize) -> anyhow::Result<Self> {
        require_root()?;
        let groups = fs::read_to_string("/proc/self/cgroup")?;
        let own = groups.lines().find_map(|line| line.split_once(":memory:"));
        // In version 2, a group that has processes cannot limit groups below it.
        let (parent, limit, swap) = match own {
            Some((_, path)) => (
                format!("/sys/fs/cgroup/memory{path}"),
                "memory.limit_in_bytes",
                "memory.swappiness",
            ),
            None => ("/sys/fs/cgroup".to_owned(), "memory.max", "memory.swap.max"),
        };
        let group =
            Self(Path::new(&parent).join(format!("portolan-test-{:x}", rand::random::<u64>())));
        fs::create_dir(&group.0)?;
        fs::write(group.0.join(limit), bytes.to_string())
            .context("this test needs the memory controller")?;
        // A kernel without swap has no such file.
        drop(fs::write(group.0.join(swap), "0"));
        Ok(group)
    }

    /// Returns a command that runs `binary` in the group.
    fn portolan(&self, binary: &Path) -> anyhow::Result<ProcessBuilder> {
        let script = format!(
            r#"echo $$ >{}/cgroup.procs && exec "$0" "$@""#,
            self.0.display()
        );
        Ok(ProcessBuilder::program("sh")?.args(["-c", &script, &binary.to_string_lossy()]))
    }
}

impl Drop for MemoryGroup {
    fn drop(&mut self) {
        drop(fs::remove_dir(&self.0));
    }
}

pub(super) fn corefile(directives: &str) -> String {
    let directives = directives.replace(';', "\n");
    format!(
        ".:@dns {{\nbind 127.0.0.1\nhealth 127.0.0.1:@health\nconsole {{\ntoken_file token\n}}\nhosts large {{\n192.0.2.7 local.test\nfallthrough\n}}\n{directives}\n}}\n"
    )
}

/// Repeats `piece` to just below `size` bytes.
pub(super) fn repeated(piece: &str, size: usize) -> String {
    piece.repeat((size - 200) / piece.len())
}

impl LimitedServer {
    pub(super) fn start(directives: &str, files: &[(&str, &str)]) -> anyhow::Result<Self> {
        Self::start_with(LIMIT, directives, files)
    }

    pub(super) fn start_with(
        limit: usize,
        directives: &str,
        files: &[(&str, &str)],
    ) -> anyhow::Result<Self> {
        Self::launch(BINARY.into(), limit, directives, files)
    }

    pub(super) fn launch(
        binary: PathBuf,
        limit: usize,
        directives: &str,
        files: &[(&str, &str)],
    ) -> anyhow::Result<Self> {
        let group = MemoryGroup::new(limit)?;
        let state = TempDir::new()?;
        let corefile = corefile(directives);
        let command = files.iter().fold(
            server_command(&group, &binary, &state)?,
            |command, (name, text)| command.file(name, text),
        );
        Ok(Self {
            server: TestServer::launch(command, &corefile)?,
            group,
            state,
            binary,
            corefile,
        })
    }

    /// Stops the server, and starts it again under `limit` with the same state and the inputs of [`Self::load`].
    pub(super) fn restart(&mut self, limit: usize) -> anyhow::Result<()> {
        self.server.end()?;
        self.start_again(limit)
    }

    /// Starts a server that has ended, as [`Self::restart`] does.
    pub(super) fn start_again(&mut self, limit: usize) -> anyhow::Result<()> {
        self.group = MemoryGroup::new(limit)?;
        let command = server_command(&self.group, &self.binary, &self.state)?;
        self.server = TestServer::launch(command, &self.corefile)?;
        Ok(())
    }

    /// Gives the running server an input, by a reload and by the input's command. Fails unless it is served
    /// or refused.
    pub(super) fn load(&mut self, input: &Input) -> anyhow::Result<Outcome> {
        let text = self.prepare(input)?;
        self.server.rewrite(&text)?;
        if !self.is_accepted("reload @server")? {
            self.server.rewrite(&self.corefile)?;
            return Ok(Outcome::Refused);
        }
        self.corefile = text;
        match input.command {
            Some(line) if !self.is_accepted(line)? => Ok(Outcome::Refused),
            _ => self.await_outcome(input),
        }
    }

    /// Sends a PUT request with the token, and returns the status and the body of the response.
    pub(super) fn put(&self, path: &str, body: &str) -> anyhow::Result<(u16, String)> {
        let response = HttpRequest::new("PUT", path)
            .fields(&[&format!("Authorization: Bearer {TOKEN}")])
            .body(body)
            .send(self.server.ports.health)?;
        Ok((response.status, String::from_utf8(response.body)?))
    }

    /// Waits until the last name of an input is served, or a problem says that the input is too large. Then
    /// waits until the server is idle.
    pub(super) fn await_outcome(&self, input: &Input) -> anyhow::Result<Outcome> {
        self.server.process.must_keep_running();
        let outcome = || {
            let (_, status) = http::get(self.server.ports.health, "/api/v1/status")?;
            if is_refusal(&status) {
                Ok(Outcome::Refused)
            } else if input.is_served(self.server.ports) {
                Ok(Outcome::Served)
            } else {
                bail!("neither served nor refused: {status:.3000}")
            }
        };
        eventually_within(LOAD_TIMEOUT, outcome)?;
        self.await_idle()?;
        self.ensure_answers()?;
        outcome()
    }

    /// Waits until the server uses hardly any processor time for longer than it defers any work.
    fn await_idle(&self) -> anyhow::Result<()> {
        let process = &self.server.process;
        eventually_within(LOAD_TIMEOUT, || {
            let before = process.processor_time()?;
            pause(Duration::from_secs(3));
            let used = process.processor_time()?.saturating_sub(before);
            ensure!(used < Duration::from_millis(600), "the server stays busy");
            // On a busy machine, a thread of low priority has work but gets little time.
            ensure!(!process.is_runnable()?, "the server waits for a processor");
            Ok(())
        })
    }

    /// Writes the files of an input, and returns its Corefile.
    fn prepare(&self, input: &Input) -> anyhow::Result<String> {
        self.write_files(input)?;
        Ok(self.with_directory(&(corefile(&input.directives) + &input.blocks)))
    }

    /// Writes the files of an input, without a reload.
    pub(super) fn write_files(&self, input: &Input) -> anyhow::Result<()> {
        for (name, content) in &input.files {
            self.write(name, content)?;
        }
        Ok(())
    }

    /// Runs a command, which must succeed or name a limit.
    fn is_accepted(&self, line: &str) -> anyhow::Result<bool> {
        let (has_succeeded, output) = self.run(&self.with_directory(line))?;
        ensure!(
            has_succeeded || is_refusal(&output),
            "{line}: {output:.2000}"
        );
        Ok(has_succeeded)
    }

    fn with_directory(&self, text: &str) -> String {
        text.replace("@files", &self.state.path().to_string_lossy())
    }

    /// Writes a file that is not in the server's working directory, and returns its path.
    pub(super) fn write(&self, name: &str, content: impl AsRef<[u8]>) -> anyhow::Result<String> {
        let path = self.state.path().join(name);
        fs::create_dir_all(path.parent().context("no directory")?)?;
        fs::write(&path, content)?;
        Ok(path.display().to_string())
    }

    /// Removes a file that [`Self::write`] has written.
    pub(super) fn remove(&self, name: &str) -> anyhow::Result<()> {
        Ok(fs::remove_file(self.state.path().join(name))?)
    }

    /// Runs a command, and returns whether it has succeeded, with its output. DNS must still answer.
    pub(super) fn run(&self, line: &str) -> anyhow::Result<(bool, String)> {
        let line = line.replace(
            "@server",
            &format!("--at portolan/{}", self.server.ports.dns),
        );
        let mut command = self
            .group
            .portolan(&self.binary)?
            .args(line.split(' '))
            .start()?;
        let status = command.wait()?;
        ensure!(status.code().is_some(), "{line}: {status}");
        self.ensure_answers()?;
        Ok((status.success(), command.lines().join("\n")))
    }

    /// Starts a process beside the server, so that both together use `total` bytes until it is dropped.
    pub(super) fn fill_memory(&self, total: usize) -> anyhow::Result<TestProcess> {
        let kib = (total as u64 >> 10).saturating_sub(self.server.process.anonymous_kib()?);
        // Nothing reads from the pipe, so dd keeps its block.
        let script = format!("mkfifo pipe && exec dd if=/dev/zero bs={kib}k count=1 1<>pipe");
        let process = self
            .group
            .portolan(Path::new("sh"))?
            .args(["-c", &script])
            .start()?;
        eventually(|| {
            ensure!(process.anonymous_kib()? >= kib, "the memory is not taken");
            Ok(())
        })?;
        Ok(process)
    }

    /// Restores a backup with as many rules below `zone` as the limits allow.
    pub(super) fn restore_rules(&self, zone: &str) -> anyhow::Result<(bool, String)> {
        let path = self.write("backup.json", file_with(rules(50_000, zone)).to_string())?;
        self.run(&format!("restore @server {path}"))
    }

    pub(super) fn ensure_refused(&self, line: &str, cause: &str) -> anyhow::Result<()> {
        let (has_succeeded, output) = self.run(line)?;
        ensure!(
            !has_succeeded && output.contains(cause),
            "{line}: {output:.2000}"
        );
        Ok(())
    }

    /// Checks that a reload with `directives` fails with `cause`.
    pub(super) fn ensure_reload_refused(
        &self,
        directives: &str,
        cause: &str,
    ) -> anyhow::Result<()> {
        let failures = self.server.count(cause);
        self.server.rewrite(&corefile(directives))?;
        self.server.process.signal(Signal::SIGUSR1)?;
        self.server.await_count(cause, failures + 1)?;
        self.ensure_answers()
    }

    pub(super) fn ensure_answers(&self) -> anyhow::Result<()> {
        self.server
            .ports
            .await_address("local.test", [192, 0, 2, 7])
            .with_context(|| format!("{:.5000}", self.server.output()))
    }
}

fn server_command(
    group: &MemoryGroup,
    binary: &Path,
    state: &TempDir,
) -> anyhow::Result<ProcessBuilder> {
    Ok(group
        .portolan(binary)?
        .file("large", "")
        .file("token", TOKEN)
        .env("STATE_DIRECTORY", &state.path().to_string_lossy()))
}

/// Returns whether the output of a command, or the status, says that an input is too large.
fn is_refusal(text: &str) -> bool {
    [REFUSAL, "_too_large"]
        .iter()
        .any(|words| text.contains(words))
}
