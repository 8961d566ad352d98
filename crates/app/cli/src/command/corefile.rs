//! `portolan corefile`: prints the built-in configuration.

use std::process::ExitCode;

use portolan_config::builtin_corefile;
use portolan_daemon::ServerOptions;

use crate::terminal::print_verbatim;

/// Runs `portolan corefile`.
pub(super) fn run(options: &ServerOptions) -> ExitCode {
    print_verbatim(builtin_corefile(options.port).trim_end());
    ExitCode::SUCCESS
}
