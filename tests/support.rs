//! Helpers that all integration tests share.

use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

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
    let (address, port) = (format!("@{}", server.ip()), server.port().to_string());
    let output = program::command("dig")
        .args(["-p", &port, &address, "+tries=1", "+time=5"])
        .args(arguments)
        .output()?;
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Returns whether all `programs` are installed. If not, prints a skip notice and the test should
/// return; in CI it panics instead.
pub(crate) fn needs(programs: &[&str]) -> bool {
    let missing: Vec<&str> = programs
        .iter()
        .copied()
        .filter(|program| !is_installed(program))
        .collect();
    if missing.is_empty() {
        return true;
    }
    skip(&format!("needs {}", missing.join(", ")));
    false
}

/// Returns whether the test runs as root, which namespaces and user changes require. Calls `skip`
/// if not.
pub(crate) fn needs_root() -> bool {
    // A process's directory in /proc is owned by the process's user.
    let is_root = std::fs::metadata("/proc/self").is_ok_and(|own| own.uid() == 0);
    if !is_root {
        skip("needs to be root");
    }
    is_root
}

/// Returns whether a Docker Engine is running. Calls `skip` if not.
pub(crate) fn needs_docker() -> bool {
    if !needs(&["docker"]) {
        return false;
    }
    let up = Command::new("docker")
        .args(["version", "--format", "{{.Server.Version}}"])
        .output();
    if up.is_ok_and(|output| output.status.success()) {
        return true;
    }
    skip("needs a running Docker Engine");
    false
}

/// Prints that a test is skipped, or panics in CI, where no test may be skipped.
#[expect(clippy::print_stderr, reason = "a test that is skipped says so")]
pub(crate) fn skip(reason: &str) {
    assert!(std::env::var_os("CI").is_none(), "must run here: {reason}");
    eprintln!("skipped: {reason}");
}

/// Returns whether `program` is in one of the standard directories.
fn is_installed(program: &str) -> bool {
    program::find(program).is_ok()
        || [
            "/usr/local/sbin",
            "/usr/local/bin",
            "/usr/sbin",
            "/usr/bin",
            "/sbin",
            "/bin",
        ]
        .iter()
        .any(|directory| Path::new(directory).join(program).exists())
}
