//! The server under measurement, and its upstreams.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use anyhow::{Context as _, ensure};
use portolan_testkit::client::DnsClient;
use portolan_testkit::process::{ProcessBuilder, TestProcess, free_port};
use portolan_testkit::wait::eventually;

use crate::client::LOCAL;
use crate::question::QueryKind;
use crate::upstream;
use crate::upstream::FrozenUpstream;

/// A Corefile with a hosts file, upstreams and the default cache.
const COREFILE: &str = "\
.:PORT {
    hosts hosts {
        fallthrough
    }
    cache
    forward silent.test FROZEN1 FROZEN2
    forward . UPSTREAM
}
";

/// The server under measurement, with its frozen upstreams.
pub(crate) struct MeasuredServer {
    pub(crate) process: TestProcess,
    pub(crate) addr: SocketAddr,
    _frozen: [FrozenUpstream; 2],
}

impl MeasuredServer {
    /// Starts the upstreams and the server, and waits until it answers.
    pub(crate) fn start(binary: &Path) -> anyhow::Result<Self> {
        let frozen = [FrozenUpstream::start()?, FrozenUpstream::start()?];
        let addr = SocketAddr::from((Ipv4Addr::LOCALHOST, free_port()));
        let corefile = COREFILE
            .replace("PORT", &addr.port().to_string())
            .replace("FROZEN1", &frozen[0].addr.to_string())
            .replace("FROZEN2", &frozen[1].addr.to_string())
            .replace("UPSTREAM", &upstream::start()?.to_string());
        let process = ProcessBuilder::new(binary)
            .corefile(&corefile)
            .file("hosts", LOCAL)
            .start()?;
        let client = DnsClient::udp(addr);
        let query = QueryKind::Local.query(1, 0);
        eventually(|| client.exchange(&query).ok().flatten())
            .with_context(|| format!("does not serve:\n{}", process.lines().join("\n")))?;
        Ok(Self {
            process,
            addr,
            _frozen: frozen,
        })
    }

    /// Fails if the server has exited or panicked.
    pub(crate) fn ensure_well(&self) -> anyhow::Result<()> {
        let lines = self.process.lines();
        let is_there = self.process.resident_kib().is_ok();
        let panicked = lines.iter().any(|line| line.contains("panic"));
        ensure!(is_there && !panicked, "not well:\n{}", lines.join("\n"));
        Ok(())
    }

    /// Resets the peak to the current resident memory (`proc(5)`, `clear_refs`).
    pub(crate) fn reset_peak(&self) -> anyhow::Result<()> {
        let path = format!("/proc/{}/clear_refs", self.process.pid());
        fs::write(path, "5").context("the kernel does not reset VmHWM")
    }
}
