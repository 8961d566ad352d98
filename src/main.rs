//! The `portolan` binary.

use std::process::ExitCode;

/// The allocator. It replaces that of musl, which has one lock for all threads and often maps and unmaps pages.
#[cfg(target_pointer_width = "64")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    #[cfg(target_pointer_width = "64")]
    tune_allocator();
    portolan_cli::main(portolan_plugin_list::PLUGINS)
}

/// Makes the allocator return free memory to the system early.
#[cfg(target_pointer_width = "64")]
fn tune_allocator() {
    use mimalloc::{option_set, sys};

    // By default, freed pages stay resident until a later allocation. An idle server would keep them, and
    // count them as used when it decides whether an input fits.
    option_set(sys::mi_option_purge_delay, 0);
    // Only the thread that owns a page notices what others have freed in it. With the defaults it looks
    // too rarely, and each burst of connections or queries adds its memory to that of the last one.
    option_set(sys::mi_option_generic_collect, 1_000);
    option_set(sys::mi_option_page_full_retain, 0);
}
