//! Helpers that all integration tests share.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use portolan_runtime::clock::uptime;
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::program;

/// Returns a command that starts the binary under test.
pub(crate) fn portolan() -> ProcessBuilder {
    ProcessBuilder::new(env!("CARGO_BIN_EXE_portolan"))
}

/// Returns the path of the static binary, which the image and the packages contain.
pub(crate) fn static_binary() -> anyhow::Result<PathBuf> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("dist/portolan");
    anyhow::ensure!(
        path.exists(),
        "dist/portolan is missing: `just dist` builds it"
    );
    Ok(path)
}

/// Runs `dig` against `server` and returns its stdout.
pub(crate) fn dig(server: SocketAddr, arguments: &[&str]) -> anyhow::Result<String> {
    program::require(&["dig"])?;
    let address = format!("@{}", server.ip());
    let port = server.port().to_string();
    let output = program::command("dig")
        .args(["-p", &port, &address, "+tries=1", "+time=5"])
        .args(arguments)
        .output()?;
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Returns a command for the server on a host that has booted this many `seconds` ago.
pub(crate) fn portolan_after_boot(seconds: i64) -> anyhow::Result<ProcessBuilder> {
    let shift = seconds - i64::try_from(uptime().unwrap_or_default().as_secs())?;
    Ok(ProcessBuilder::program("unshare")?.args([
        "--time",
        &format!("--boottime={shift}"),
        "--fork",
        "--kill-child",
        env!("CARGO_BIN_EXE_portolan"),
    ]))
}
