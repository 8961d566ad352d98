//! The `portolan` binary.

use std::process::ExitCode;

/// The allocator. It replaces that of musl, which has one lock for all threads and often maps and unmaps pages.
#[cfg(target_pointer_width = "64")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    // By default, freed pages stay resident until a later allocation. An idle server would keep them, and
    // count them as used when it decides whether an input fits.
    #[cfg(target_pointer_width = "64")]
    mimalloc::option_set(mimalloc::sys::mi_option_purge_delay, 0);
    portolan_cli::main(portolan_plugin_list::PLUGINS)
}
