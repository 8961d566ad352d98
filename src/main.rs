//! The `portolan` binary.

use std::process::ExitCode;

use mimalloc::MiMalloc;

/// The allocator. It replaces that of musl, which has one lock for all threads and often maps and unmaps pages.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    // By default, freed pages stay resident until a later allocation. An idle server would keep them, and
    // count them as used when it decides whether an input fits.
    mimalloc::option_set(mimalloc::sys::mi_option_purge_delay, 0);
    portolan_cli::main(portolan_plugin_list::PLUGINS)
}
