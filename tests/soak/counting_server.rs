//! The server under an allocator that counts, for the soak test and the test of the estimates.
//!
//! Each connection to the Unix socket `heap` in the working directory receives three numbers of bytes: those
//! that are allocated and not yet freed, the most that ever were, and the sum of all estimates.

use std::alloc::System;
use std::io::Write as _;
use std::os::unix::net::UnixListener;
use std::process::ExitCode;
use std::{io, thread};

use cap::Cap;
use nix::sys::resource::{Resource, setrlimit};

/// The limit on open files. It is too low for the server to keep idle sockets to upstreams, whose
/// memory follows the highest rate of queries so far.
const OPEN_FILES: libc::rlim_t = 1_024;

#[global_allocator]
static ALLOCATOR: Cap<System> = Cap::new(System, usize::MAX);

fn main() -> io::Result<ExitCode> {
    setrlimit(Resource::RLIMIT_NOFILE, OPEN_FILES, OPEN_FILES)?;
    let listener = UnixListener::bind("heap")?;
    thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let live = ALLOCATOR.allocated();
            let peak = ALLOCATOR.max_allocated();
            // The test fails if it gets no numbers.
            drop(write!(
                stream,
                "{live} {peak} {}",
                portolan_memory::total_spent()
            ));
        }
    });
    Ok(portolan_cli::main(portolan_plugin_list::PLUGINS))
}
