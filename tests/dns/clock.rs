//! Tests of clock jumps in either direction, as caused by an operator, NTP or system suspend. The
//! server's clock is controlled with libfaketime.

use std::fs;
use std::path::PathBuf;

use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use portolan_testkit::program::faketime_library;
use portolan_testkit::tls::{CertificateValidity, TlsFront};
use portolan_testkit::wait::eventually;
use tempfile::TempDir;
use tokio::runtime::Runtime;

use super::answer::{addresses, ips, rcode};
use super::encrypted::{NAME, TestCa};
use super::upstream::ScriptedUpstream;
use crate::server::TestServer;
use crate::support::portolan;

/// A Corefile with a local name, a cache and an upstream, which logs every query.
const COREFILE: &str = "\
.:@dns {
    log
    errors
    template IN TXT local.test {
        match ^nothing
    }
    hosts hosts {
        fallthrough
    }
    cache
    forward . UPSTREAM
}
";

/// The TTL of the upstream's answers, in seconds.
const TTL: u32 = 300;

/// A server whose clock offset is controlled through a libfaketime file.
struct FakeClockServer {
    server: TestServer,
    /// The file that contains the clock offset.
    offset: PathBuf,
    /// Whether the monotonic clock jumps too.
    monotonic: bool,
    _directory: TempDir,
}

impl FakeClockServer {
    /// Starts the server. If `monotonic` is set, the monotonic clock jumps too, as it does after a
    /// suspend.
    fn start(corefile: &str, monotonic: bool) -> anyhow::Result<Self> {
        let library = faketime_library()?;
        let directory = TempDir::new()?;
        let offset = directory.path().join("offset");
        fs::write(&offset, "+0\n")?;
        let launch = portolan()
            .env("LD_PRELOAD", &library.to_string_lossy())
            .env("FAKETIME_TIMESTAMP_FILE", &offset.to_string_lossy())
            .env("FAKETIME_NO_CACHE", "1")
            .env(
                "FAKETIME_DONT_FAKE_MONOTONIC",
                if monotonic { "0" } else { "1" },
            )
            .file("hosts", "192.0.2.7 local.test\n");
        Ok(Self {
            server: TestServer::launch(launch, corefile)?,
            offset,
            monotonic,
            _directory: directory,
        })
    }

    /// Sets the clock offset and waits until the date in the log changes.
    fn set(&self, offset: &str) -> anyhow::Result<()> {
        let before = self.date()?;
        // Replace the file atomically, so that the server never reads a partial offset.
        let new = self.offset.with_extension("new");
        fs::write(&new, format!("{offset}\n"))?;
        fs::rename(&new, &self.offset)?;
        let jumped = eventually(|| self.date().ok().filter(|date| *date != before));
        anyhow::ensure!(
            jumped.is_some(),
            "still {before}:\n{}",
            self.server.output()
        );
        Ok(())
    }

    /// Sends a query and returns the date of the resulting log line.
    fn date(&self) -> anyhow::Result<String> {
        let count = self.server.process.lines().len();
        let local = self.server.udp().query("local.test", RecordType::A)?;
        anyhow::ensure!(addresses(&local) == ips(&["192.0.2.7"]), "{local:?}");
        if self.monotonic {
            // The kernel does not know the faked clock, so the log's short wait for more queries
            // would last as long as the offset. An error ends that wait.
            self.server.udp().query("local.test", RecordType::TXT)?;
        }
        let line =
            eventually(|| self.server.process.lines().into_iter().nth(count)).unwrap_or_default();
        // Find the RFC 3339 date anywhere in the line.
        line.find("T")
            .and_then(|at| line.get(at.checked_sub(10)?..at))
            .map(str::to_owned)
            .ok_or_else(|| anyhow::anyhow!("no date in {line:?}"))
    }

    fn ttl(&self, name: &str) -> anyhow::Result<u32> {
        let response = self.server.udp().query(name, RecordType::A)?;
        assert_eq!(rcode(&response), ResponseCode::NoError, "{name}");
        assert_eq!(addresses(&response), ips(&["192.0.2.1"]), "{name}");
        Ok(response.answers[0].ttl)
    }
}

#[test]
#[ignore = "needs faketime"]
fn a_clock_that_is_set_by_a_day_changes_no_ttl() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::answering(TTL)?;
    let corefile = COREFILE.replace("UPSTREAM", &upstream.addr().to_string());
    let faked = FakeClockServer::start(&corefile, false)?;
    assert_eq!(faked.ttl("kept.outside")?, TTL);
    for (number, offset) in ["+86400", "-86400", "+86400", "-31536000", "+0"]
        .iter()
        .enumerate()
    {
        faked.set(offset)?;
        let before = upstream.count();
        let cached_ttl = faked.ttl("kept.outside")?;
        assert!(
            (TTL - 60..=TTL).contains(&cached_ttl),
            "{offset}: {cached_ttl}"
        );
        assert_eq!(upstream.count(), before, "{offset}: asked again");
        // New answers are still cached after the jump.
        let new = format!("n{number}.outside");
        assert_eq!(faked.ttl(&new)?, TTL, "{offset}");
        assert!((TTL - 60..=TTL).contains(&faked.ttl(&new)?), "{offset}");
        assert_eq!(upstream.count(), before + 1, "{offset}");
    }
    assert!(
        !faked.server.output().contains("panic"),
        "{}",
        faked.server.output()
    );
    Ok(())
}

#[test]
#[ignore = "needs faketime"]
fn cache_entries_expire_during_a_suspend() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::answering(TTL)?;
    let corefile = COREFILE.replace("UPSTREAM", &upstream.addr().to_string());
    let faked = FakeClockServer::start(&corefile, true)?;
    assert_eq!(faked.ttl("kept.outside")?, TTL);
    for (days, offset) in [(1, "+86400"), (2, "+172800")] {
        faked.set(offset)?;
        assert_eq!(faked.ttl("kept.outside")?, TTL, "{offset}");
        assert_eq!(upstream.count(), 1 + days, "{offset}: not asked again");
    }
    Ok(())
}

#[test]
#[ignore = "needs faketime"]
fn upstream_certificates_are_verified_against_the_current_clock() -> anyhow::Result<()> {
    let trust = TestCa::new()?;
    let runtime = Runtime::new()?;
    let backend = ScriptedUpstream::answering(0)?;
    let identity = trust.identity(NAME, CertificateValidity::Current)?;
    let front = runtime.block_on(TlsFront::start(&identity, backend.addr()))?;
    let upstream = format!(
        "tls://127.0.0.1%{NAME}:{} {{\n tls {}\n expire 500ms\n max_age 500ms\n }}",
        front.addr().port(),
        trust.path().display()
    );
    let faked = FakeClockServer::start(&COREFILE.replace("UPSTREAM", &upstream), false)?;
    // A certificate that is valid for a century survives a jump of a day but not one of a century.
    // It is accepted again once the clock is corrected.
    for (number, (offset, code)) in [
        ("+86400", ResponseCode::NoError),
        ("-86400", ResponseCode::NoError),
        ("+3650000000", ResponseCode::ServFail),
        ("+0", ResponseCode::NoError),
    ]
    .into_iter()
    .enumerate()
    {
        faked.set(offset)?;
        // Open connections are reused for up to half a second, so retry.
        let mut count = 0;
        let found = eventually(|| {
            count += 1;
            let name = format!("n{number}.c{count}.outside");
            let response = faked.server.udp().query(&name, RecordType::A).ok()?;
            (rcode(&response) == code).then_some(())
        });
        assert!(
            found.is_some(),
            "{offset}: never {code}\n{}",
            faked.server.output()
        );
    }
    Ok(())
}
