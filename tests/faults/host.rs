//! A server with a disk and a clock of its own.

use std::net::Ipv4Addr;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::{RData, RecordType};
use portolan_testkit::process::{ProcessBuilder, Signal};
use portolan_testkit::wait::eventually;

use super::clock::ShiftedClock;
use super::disk::SmallDisk;
use crate::cli::fixture::{CommandOutput, run_with_input};
use crate::dns::upstream::ScriptedUpstream;
use crate::querylog::fixture::TOKEN;
use crate::server::TestServer;
use crate::support::portolan;

pub(super) struct Host {
    pub(super) server: TestServer,
    pub(super) disk: SmallDisk,
    pub(super) clock: ShiftedClock,
    pub(super) corefile: String,
    _upstream: ScriptedUpstream,
}

impl Host {
    /// Starts a server that forwards and has `directives`, in which a semicolon ends a line and `@disk`
    /// is the state directory. They may have their own `forward .` line.
    pub(super) fn start(directives: &str) -> anyhow::Result<Self> {
        let disk = SmallDisk::new()?;
        let clock = ShiftedClock::new()?;
        let upstream = ScriptedUpstream::answering(60)?;
        let mut directives = directives
            .replace(';', "\n")
            .replace("@disk", &disk.path().to_string_lossy());
        if !directives.contains("forward . ") {
            directives = format!("{directives}\nforward . {}", upstream.addr());
        }
        let corefile = format!(
            ".:@dns {{\nbind 127.0.0.1\nhealth 127.0.0.1:@health\nconsole {{\ntoken_file token\n}}\n{directives}\n}}\n"
        );
        Ok(Self {
            server: TestServer::launch(command(&disk, &clock)?, &corefile)?,
            disk,
            clock,
            corefile,
            _upstream: upstream,
        })
    }

    pub(super) fn start_again(&mut self) -> anyhow::Result<()> {
        self.server = TestServer::spawn(
            command(&self.disk, &self.clock)?,
            self.server.ports,
            &self.corefile,
        )?;
        self.server.process.wait_for_line("Portolan-").map(drop)
    }

    pub(super) fn restart(&mut self) -> anyhow::Result<()> {
        self.server.end()?;
        self.start_again()
    }

    pub(super) fn kill(&mut self) -> anyhow::Result<()> {
        self.server.process.signal(Signal::SIGKILL)?;
        self.server.process.wait().map(drop)
    }

    /// Runs a command over the server's socket.
    pub(super) fn run(&self, line: &str, input: &str) -> anyhow::Result<CommandOutput> {
        let line = format!("{line} --at portolan/{}", self.server.ports.dns);
        run_with_input(&line.split(' ').collect::<Vec<_>>(), &[], input)
    }

    /// Runs a command that must succeed, and returns its output.
    pub(super) fn output(&self, line: &str) -> anyhow::Result<String> {
        let ended = self.run(line, "")?;
        ended.ensure_code(0).map(|()| ended.stdout)
    }

    pub(super) fn restore(&self, backup: &str) -> anyhow::Result<String> {
        let ended = self.run("restore -", backup)?;
        ended.ensure_code(0).map(|()| ended.stdout)
    }

    pub(super) fn address(&self, name: &str) -> anyhow::Result<Option<Ipv4Addr>> {
        // The server's own address is exempt from offline times.
        let device = self.server.udp().source([127, 0, 0, 7].into());
        let answers = device.query(name, RecordType::A)?.answers;
        Ok(answers.iter().find_map(|record| match record.data {
            RData::A(address) => Some(address.0),
            _ => None,
        }))
    }

    /// Waits until `check` succeeds.
    pub(super) fn until(&self, check: impl Fn(&Self) -> anyhow::Result<()>) -> anyhow::Result<()> {
        eventually(|| check(self)).with_context(|| self.server.output())
    }

    /// Waits until the `blocked` names get no address, and the `resolved` ones do.
    pub(super) fn await_answers(&self, blocked: &str, resolved: &str) -> anyhow::Result<()> {
        self.until(|host| {
            for (names, has_address) in [(blocked, false), (resolved, true)] {
                for name in names.split_whitespace() {
                    let address = host
                        .address(name)?
                        .filter(|address| !address.is_unspecified());
                    ensure!(address.is_some() == has_address, "{name}: {address:?}");
                }
            }
            Ok(())
        })
    }

    /// Waits until the disk has this many files whose paths end with `suffix`.
    pub(super) fn await_files(&self, suffix: &str, count: usize) -> anyhow::Result<()> {
        self.until(|host| {
            ensure!(
                host.disk.files(suffix)?.len() == count,
                "{:?}",
                host.disk.files("")?
            );
            Ok(())
        })
    }
}

fn command(disk: &SmallDisk, clock: &ShiftedClock) -> anyhow::Result<ProcessBuilder> {
    let command = portolan()
        .file("token", TOKEN)
        .env("STATE_DIRECTORY", &disk.path().to_string_lossy());
    clock.apply(command)
}
