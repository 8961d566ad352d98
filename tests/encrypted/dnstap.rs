//! Tests of dnstap output, read with `fstrm_capture` and `dnstap-read`.

use anyhow::{Context as _, ensure};
use portolan_testkit::process::{ProcessBuilder, Signal, free_port};
use portolan_testkit::program::require;
use portolan_testkit::upstream::FakeUpstream;
use portolan_testkit::wait::eventually;
use tokio::runtime::Runtime;

use super::fixture::{ADDRESS, EncryptedFixture, WEB, ensure_contains, ensure_resolves, tcp};
use crate::cli::fixture::run;

#[test]
#[ignore = "needs dig, knot"]
fn a_file_has_the_queries_across_reloads_and_restarts() -> anyhow::Result<()> {
    require(&["dnstap-read", "kdig"])?;
    let runtime = Runtime::new()?;
    let upstream = runtime.block_on(FakeUpstream::answering())?;
    let file = tempfile::NamedTempFile::new()?;
    let path = file.path().display();
    let upstream = upstream.addr();
    for starts in 1..=2 {
        let mut fixture = EncryptedFixture::start(&format!(
            "dnstap file://{path} full {{\n identity nas\n}}\nforward . {upstream}"
        ))?;
        fixture.kdig("+notcp -b 127.0.0.77 up.example.net")?;
        fixture.site.process.signal(Signal::SIGUSR1)?;
        fixture.site.await_count("Reloading complete", 1)?;
        fixture.kdig("+tls -b 127.0.0.77 up.example.net")?;
        fixture.site.end()?;
        let read = fixture.run(&format!("dnstap-read {path}"))?;
        for kind in ["CQ 127.0.0.77:", "CR 127.0.0.77:"] {
            let lines = read
                .lines()
                .filter(|it| it.contains(kind) && it.ends_with("up.example.net/IN/A"));
            ensure!(lines.count() == 2 * starts, "{read}");
        }
        let whole = fixture.run(&format!("dnstap-read -y {path}"))?;
        ensure_contains(&whole, "identity: nas version: Portolan-")?;
        ensure_contains(&whole, &format!("{WEB}. 60 IN A {ADDRESS}"))?;
    }
    Ok(())
}

#[test]
#[ignore = "needs dig, fstrm"]
fn late_or_restarted_collector_receives_buffered_frames() -> anyhow::Result<()> {
    require(&["dnstap-read", "fstrm_capture"])?;
    let directory = tempfile::tempdir()?;
    let port = free_port();
    let socket = directory.path().join("socket").display().to_string();
    for (endpoint, listen) in [
        (socket.clone(), format!("-u {socket}")),
        (
            format!("tcp://127.0.0.1:{port}"),
            format!("-a 127.0.0.1 -p {port}"),
        ),
    ] {
        let fixture = EncryptedFixture::start(&format!("dnstap {endpoint} full\nwhoami"))?;
        for (outages, name) in (1..).zip(["first.example.net", "second.example.net"]) {
            fixture.site.await_count("cannot write dnstap", outages)?;
            fixture.site.ports.address(name)?;
            let arguments = format!("-dddd -t protobuf:dnstap.Dnstap -w tap {listen}");
            let collector = ProcessBuilder::program("fstrm_capture")?
                .args(arguments.split(' '))
                .start()?;
            collector.wait_for_line("accepted new connection")?;
            let read = format!("dnstap-read {}/tap", collector.directory().display());
            let is_there = eventually(|| {
                // SIGHUP makes the collector flush its file.
                collector.signal(Signal::SIGHUP).ok()?;
                ensure_contains(&fixture.run(&read).ok()?, name).ok()
            });
            is_there.with_context(|| collector.lines().join("\n"))?;
        }
    }
    Ok(())
}

#[test]
fn queries_do_not_wait_for_an_unreachable_collector() -> anyhow::Result<()> {
    let fixture = EncryptedFixture::start(&format!(
        "dnstap nowhere {{\n extra {}\n}}",
        "x".repeat(1000)
    ))?;
    let mut stream = tcp(fixture.site.ports.dns)?;
    (0..1000).try_for_each(|_| ensure_resolves(&mut stream))?;
    let dropped = fixture.site.metric("portolan_dnstap_dropped_total")?;
    ensure!((400.0..600.0).contains(&dropped), "{dropped}");
    Ok(())
}

#[test]
fn check_reports_a_missing_output_directory() -> anyhow::Result<()> {
    let corefile = ". {\n dnstap file://gone/tap\n whoami\n}";
    ensure_contains(
        &run(&["check"], &[("Corefile", corefile)])?.stderr,
        "its directory is missing",
    )
}
