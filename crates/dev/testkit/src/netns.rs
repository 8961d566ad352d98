//! Virtual networks for tests: hosts connected by a switch, each in its own network namespace.
//!
//! A namespace has no name and no file. This process holds it open, so the kernel removes it
//! however the process ends, and it is invisible to the machine's own network. A thread can enter a
//! namespace ([`NetworkNamespace::enter`]); sockets and programs that it creates there stay in that
//! namespace, whichever thread uses them later.
//!
//! A [`VirtualNetwork`] can simulate unplugged cables, packet loss and partitions. Packets can be
//! recorded ([`PacketCapture`]), and dropped, delayed or corrupted ([`PacketImpairment`]). This
//! requires root, `ip` and `iptables`.

mod capture;
mod filter;
mod impairment;
mod network;
#[cfg(test)]
mod tests;

use std::fs::File;
use std::io::Write as _;
use std::os::fd::AsRawFd as _;
use std::path::PathBuf;
use std::process::Stdio;
use std::{panic, thread};

use anyhow::{Context as _, ensure};
pub use capture::{CapturedPacket, PacketCapture};
pub use impairment::{PacketAction, PacketImpairment};
pub use network::VirtualNetwork;
use nix::sched::{CloneFlags, setns, unshare};

use crate::program::{command, ensure_declared, require, require_root};

/// A Linux network namespace, which exists as long as a handle to it is open or a process runs in
/// it.
#[derive(Debug)]
pub struct NetworkNamespace {
    /// The file descriptor that keeps the namespace alive.
    file: File,
}

impl NetworkNamespace {
    /// Creates a namespace that contains only a loopback interface, which is down.
    ///
    /// # Errors
    ///
    /// Fails if the process lacks the privilege.
    pub fn new() -> anyhow::Result<Self> {
        ensure_declared("namespaces")?;
        require_root()?;
        let file = on_new_thread(|| {
            unshare(CloneFlags::CLONE_NEWNET).context("a network namespace")?;
            Ok(File::open("/proc/thread-self/ns/net")?)
        })?;
        Ok(Self { file })
    }

    /// Opens the network namespace of a process.
    ///
    /// # Errors
    ///
    /// Fails if the process has exited or belongs to another user.
    pub fn of_process(pid: u32) -> anyhow::Result<Self> {
        let path = format!("/proc/{pid}/ns/net");
        let file = File::open(&path).with_context(|| path)?;
        Ok(Self { file })
    }

    /// Runs `work` on a temporary thread inside the namespace.
    ///
    /// # Errors
    ///
    /// Fails if `work` fails or the namespace cannot be entered.
    pub fn enter<T: Send>(
        &self,
        work: impl FnOnce() -> anyhow::Result<T> + Send,
    ) -> anyhow::Result<T> {
        on_new_thread(|| {
            setns(&self.file, CloneFlags::CLONE_NEWNET).context("entering a namespace")?;
            work()
        })
    }

    /// Runs a program in the namespace with `input` on stdin, and returns its stdout.
    ///
    /// # Errors
    ///
    /// Fails if the program cannot be started or exits with an error.
    pub fn run(&self, program: &[&str], input: &str) -> anyhow::Result<String> {
        self.enter(|| run(program, input))
    }

    /// Returns a `/proc` path through which other processes can open the namespace.
    fn path(&self) -> PathBuf {
        let fd = self.file.as_raw_fd();
        PathBuf::from(format!("/proc/{}/fd/{fd}", std::process::id()))
    }
}

/// Checks that this process can create virtual networks.
///
/// # Errors
///
/// Describes the missing privilege or program.
pub fn check() -> anyhow::Result<()> {
    let namespace = NetworkNamespace::new()?;
    namespace.run(&["ip", "link", "set", "lo", "up"], "")?;
    namespace.run(&["iptables-restore"], &filter::rules(&[], 0.01))?;
    Ok(())
}

/// Runs `work` on a temporary thread, so that a namespace change does not affect the caller.
fn on_new_thread<T: Send>(work: impl FnOnce() -> anyhow::Result<T> + Send) -> anyhow::Result<T> {
    thread::scope(|scope| match scope.spawn(work).join() {
        Ok(result) => result,
        Err(cause) => panic::resume_unwind(cause),
    })
}

/// Runs a program with `input` on stdin, and returns its stdout.
fn run(program: &[&str], input: &str) -> anyhow::Result<String> {
    let (name, arguments) = program.split_first().context("no program")?;
    require(&[name])?;
    let mut child = command(name)
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .with_context(|| format!("cannot run {name}"))?;
    if let Some(mut stdin) = child.stdin.take() {
        // If the program does not read its input, its exit status reports the problem.
        let _ = stdin.write_all(input.as_bytes());
    }
    let output = child.wait_with_output()?;
    ensure!(
        output.status.success(),
        "{}: {}\n{input}",
        program.join(" "),
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(String::from_utf8(output.stdout)?)
}
