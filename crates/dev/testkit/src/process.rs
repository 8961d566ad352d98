//! Runs the binary under test as a child process.

pub(crate) mod exits;
mod ports;

use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;
use std::{fs, thread};

use anyhow::{Context as _, ensure};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
pub use nix::sys::signal::Signal;
use nix::sys::signal::kill;
use nix::sys::wait::{Id, WaitPidFlag, WaitStatus, waitid};
use nix::unistd::Pid;
use parking_lot::Mutex;
use tempfile::TempDir;

pub use self::ports::free_port;
use crate::program;
use crate::wait::{Outcome, TEST_TIMEOUT, eventually, eventually_within, poll};

/// A loopback address with an ephemeral port.
const ANY_PORT: &str = "127.0.0.1:0";

/// A running child process with its captured output and temporary working directory. It is killed
/// when dropped.
#[derive(Debug)]
pub struct TestProcess {
    child: Child,
    /// The lines written to stdout and stderr so far.
    lines: Arc<Mutex<Vec<String>>>,
    /// The threads that collect `lines`.
    readers: Vec<JoinHandle<()>>,
    /// The working directory, which is removed on drop.
    directory: TempDir,
}

/// A builder for starting a program in a temporary directory with a clean environment.
#[derive(Clone, Debug)]
pub struct ProcessBuilder {
    binary: PathBuf,
    arguments: Vec<String>,
    /// Environment variables in addition to `PATH`, an ephemeral `COREDNS_VERSION_PORT` and an
    /// empty `STATE_DIRECTORY`. Nothing is inherited.
    environment: Vec<(String, String)>,
    /// The files to create in the working directory, as name and content.
    files: Vec<(String, String)>,
    /// Whether to run a copy of the binary, to which path-based `AppArmor` profiles do not apply.
    unconfined: bool,
}

impl ProcessBuilder {
    /// Creates a builder for `binary`, with no arguments and an empty working directory.
    pub fn new(binary: impl Into<PathBuf>) -> Self {
        Self {
            binary: binary.into(),
            arguments: Vec::new(),
            environment: Vec::new(),
            files: Vec::new(),
            unconfined: false,
        }
    }

    /// Creates a builder for an outside program.
    ///
    /// # Errors
    ///
    /// Fails if the program is missing.
    pub fn program(name: &str) -> anyhow::Result<Self> {
        program::find(name).map(Self::new)
    }

    /// Runs a copy of the binary, because the path-based `AppArmor` profile of the installed one
    /// would deny access to the temporary directory.
    #[must_use]
    pub fn unconfined(self) -> Self {
        Self {
            unconfined: true,
            ..self
        }
    }

    /// Adds arguments.
    #[must_use]
    pub fn args<'a>(mut self, arguments: impl IntoIterator<Item = &'a str>) -> Self {
        self.arguments
            .extend(arguments.into_iter().map(str::to_owned));
        self
    }

    /// Sets an environment variable.
    #[must_use]
    pub fn env(mut self, name: &str, value: &str) -> Self {
        self.environment.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Adds a file to the working directory.
    #[must_use]
    pub fn file(mut self, name: &str, text: &str) -> Self {
        self.files.push((name.to_owned(), text.to_owned()));
        self
    }

    /// Adds a file named `Corefile` to the working directory, which the server loads by default.
    #[must_use]
    pub fn corefile(self, text: &str) -> Self {
        self.file("Corefile", text)
    }

    /// Starts the program.
    ///
    /// # Errors
    ///
    /// Fails if the directory cannot be created or the program cannot be run.
    pub fn start(self) -> anyhow::Result<TestProcess> {
        let directory = TempDir::new().context("temporary directory")?;
        for (name, text) in &self.files {
            let path = directory.path().join(name);
            if let Some(parent) = path.parent() {
                fs::create_dir_all(parent)?;
            }
            fs::write(path, text)?;
        }
        let mut binary = self.binary.clone();
        if self.unconfined {
            binary = directory.path().join("program");
            // Linux does not run a file that is open for writing. If this process opened it, a
            // child that another thread is starting would inherit the descriptor for a moment.
            let mut copy = program::command("cp");
            let status = copy.args([&self.binary, &binary]).status()?;
            ensure!(status.success(), "cannot copy {}", self.binary.display());
        }
        let mut child = Command::new(&binary)
            .args(&self.arguments)
            .env_clear()
            .env("PATH", program::search_path())
            // Avoid the fixed default port, because the servers of several tests run concurrently.
            .env("COREDNS_VERSION_PORT", ANY_PORT)
            // Without the variable, a server would use the default directory of this machine.
            .env("STATE_DIRECTORY", "")
            .envs(self.environment.iter().map(|(name, value)| (name, value)))
            .current_dir(directory.path())
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .with_context(|| format!("cannot run {}", self.binary.display()))?;
        let lines = Arc::new(Mutex::new(Vec::new()));
        let streams: [Option<Box<dyn std::io::Read + Send>>; 2] = [
            child.stdout.take().map(|stream| Box::new(stream) as Box<_>),
            child.stderr.take().map(|stream| Box::new(stream) as Box<_>),
        ];
        let mut readers = Vec::new();
        for stream in streams.into_iter().flatten() {
            let lines = Arc::clone(&lines);
            readers.push(thread::spawn(move || {
                for line in BufReader::new(stream).lines().map_while(Result::ok) {
                    lines.lock().push(line);
                }
            }));
        }
        Ok(TestProcess {
            child,
            lines,
            readers,
            directory,
        })
    }
}

impl TestProcess {
    /// Returns the process ID.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Makes every wait of this thread give up if the process ends before it is told to or waited for.
    pub fn must_keep_running(&self) {
        exits::watch(self.pid(), Arc::clone(&self.lines));
    }

    /// Returns the working directory.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Returns the lines written to stdout and stderr so far.
    pub fn lines(&self) -> Vec<String> {
        self.lines.lock().clone()
    }

    /// Waits for an output line that contains `text`.
    ///
    /// # Errors
    ///
    /// Fails if the process ends without one, or has none within a minute. The error includes all output.
    pub fn wait_for_line(&self, text: &str) -> anyhow::Result<String> {
        self.eventually(|| self.lines().into_iter().find(|line| line.contains(text)))
            .with_context(|| format!("no line with {text:?} in:\n{}", self.lines().join("\n")))
    }

    /// Like [`eventually`], but gives up as soon as the process has ended and all its output is collected.
    pub fn eventually<O: Outcome>(&self, check: impl FnMut() -> O) -> O {
        poll(TEST_TIMEOUT, || self.has_ended(), check)
    }

    fn has_ended(&self) -> bool {
        self.readers.iter().all(JoinHandle::is_finished)
            && !matches!(exits::status(self.pid()), Ok(WaitStatus::StillAlive))
    }

    /// Sends a signal. After SIGSTOP, waits until all threads have stopped.
    ///
    /// # Errors
    ///
    /// If the process is gone.
    pub fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        if matches!(
            signal,
            Signal::SIGKILL | Signal::SIGTERM | Signal::SIGINT | Signal::SIGQUIT
        ) {
            exits::expect(self.pid());
        }
        let pid = Pid::from_raw(i32::try_from(self.child.id()).context("process id")?);
        kill(pid, signal).context("cannot signal")?;
        if signal == Signal::SIGSTOP {
            // The other threads keep running until the one that receives the signal is scheduled.
            let flags = WaitPidFlag::WSTOPPED | WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT;
            waitid(Id::Pid(pid), flags).context("cannot wait for the process to stop")?;
        }
        Ok(())
    }

    /// Waits for the process to exit.
    ///
    /// # Errors
    ///
    /// Fails if it is still running after a minute.
    pub fn wait(&mut self) -> anyhow::Result<ExitStatus> {
        exits::expect(self.pid());
        let status = eventually(|| self.child.try_wait().ok().flatten());
        // Collect the last lines. The pipes stay open if the process has left children behind.
        eventually_within(Duration::from_secs(5), || {
            self.readers.iter().all(JoinHandle::is_finished)
        });
        status.with_context(|| format!("still running:\n{}", self.lines().join("\n")))
    }

    /// Returns the resident memory in KiB.
    ///
    /// # Errors
    ///
    /// If the process is gone.
    pub fn resident_kib(&self) -> anyhow::Result<u64> {
        self.status_kib("VmRSS:")
    }

    /// Returns the anonymous resident memory in KiB. This excludes code and files, because an
    /// unoptimized build is several times larger.
    ///
    /// # Errors
    ///
    /// If the process is gone.
    pub fn anonymous_kib(&self) -> anyhow::Result<u64> {
        self.status_kib("RssAnon:")
    }

    /// Returns the peak resident memory in KiB.
    ///
    /// # Errors
    ///
    /// If the process is gone.
    pub fn peak_kib(&self) -> anyhow::Result<u64> {
        self.status_kib("VmHWM:")
    }

    /// Returns the CPU time used by the process's threads, excluding those that have exited.
    ///
    /// # Errors
    ///
    /// If the process is gone.
    pub fn processor_time(&self) -> anyhow::Result<Duration> {
        self.scheduler_total(0).map(Duration::from_nanos)
    }

    /// Returns how often the threads of the process have been given a processor.
    ///
    /// # Errors
    ///
    /// If the process is gone.
    pub fn wake_ups(&self) -> anyhow::Result<u64> {
        self.scheduler_total(2)
    }

    /// Returns whether a thread of the process runs, or waits for a processor.
    ///
    /// # Errors
    ///
    /// If the process is gone.
    pub fn is_runnable(&self) -> anyhow::Result<bool> {
        let statuses = self.read_for_each_thread("status")?;
        Ok(statuses.iter().any(|text| text.contains("State:\tR")))
    }

    /// Returns the file `name` of each thread. That of a thread that has just exited is empty.
    fn read_for_each_thread(&self, name: &str) -> anyhow::Result<Vec<String>> {
        fs::read_dir(format!("/proc/{}/task", self.pid()))?
            .map(|thread| Ok(fs::read_to_string(thread?.path().join(name)).unwrap_or_default()))
            .collect()
    }

    /// Adds up one column of the threads' `schedstat` files.
    fn scheduler_total(&self, column: usize) -> anyhow::Result<u64> {
        let mut total = 0;
        for text in self.read_for_each_thread("schedstat")? {
            let value = text.split_whitespace().nth(column).unwrap_or("0");
            total += value.parse::<u64>().context("schedstat is no number")?;
        }
        Ok(total)
    }

    /// Reads a field of `/proc/PID/status` in KiB.
    fn status_kib(&self, field: &str) -> anyhow::Result<u64> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.pid()))?;
        let line = status
            .lines()
            .find(|line| line.starts_with(field))
            .with_context(|| format!("no {field}"))?;
        let figure = line.split_whitespace().nth(1).context("no figure")?;
        figure.parse().context("not a number")
    }
}

impl Drop for TestProcess {
    fn drop(&mut self) {
        exits::expect(self.pid());
        drop(self.child.kill());
        drop(self.child.wait());
    }
}

/// Raises the open file limit of this process and its future children to the hard limit.
///
/// # Errors
///
/// Fails if the hard limit is below `count`.
pub fn allow_open_files(count: u64) -> anyhow::Result<()> {
    let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    ensure!(
        hard >= count,
        "{count} open files are needed and the hard limit is {hard} (ulimit -Hn)"
    );
    if soft < hard {
        setrlimit(Resource::RLIMIT_NOFILE, hard, hard)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_has_stopped_when_sigstop_returns() {
        let launch = ProcessBuilder::program("sleep").unwrap().args(["600"]);
        let process = launch.start().unwrap();
        for _ in 0..100 {
            process.signal(Signal::SIGSTOP).unwrap();
            let status = fs::read_to_string(format!("/proc/{}/status", process.pid())).unwrap();
            assert!(status.contains("T (stopped)"), "{status}");
            process.signal(Signal::SIGCONT).unwrap();
        }
    }

    #[test]
    fn waits_end_when_the_process_has_exited() {
        let launch = ProcessBuilder::program("sh")
            .unwrap()
            .args(["-c", "echo last words"]);
        let process = launch.start().unwrap();
        let began = crate::wait::clock();
        let error = process.wait_for_line("never").unwrap_err();
        assert!(error.to_string().contains("last words"), "{error}");
        process.must_keep_running();
        assert!(!eventually(|| false));
        assert!(began.elapsed() < TEST_TIMEOUT);
    }

    #[test]
    fn threads_can_start_copies_of_a_program_at_the_same_time() {
        let launch = ProcessBuilder::program("true").unwrap().unconfined();
        thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(|| {
                    for _ in 0..20 {
                        launch.clone().start().unwrap();
                    }
                });
            }
        });
    }
}
