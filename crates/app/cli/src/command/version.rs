//! `portolan version`: prints the version.

use std::process::ExitCode;

use crate::terminal::print;

/// Runs `portolan version`.
pub(super) fn run() -> ExitCode {
    print(&portolan_daemon::version_lines().join("\n"));
    ExitCode::SUCCESS
}
