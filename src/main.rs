//! The `portolan` binary.

use std::process::ExitCode;

fn main() -> ExitCode {
    tune_allocator();
    portolan_cli::main(portolan_plugin_list::PLUGINS)
}

/// Makes the allocator return large blocks to the operating system as soon as they are freed.
///
/// glibc does so at first, but raises its threshold with each such block, up to 32 MiB: reading a
/// hosts file of 100,000 names a few times left three times the memory that the names need. Its
/// initial threshold of 128 KiB is also larger than any response, so a burst of large responses
/// left its peak memory allocated. Other C libraries need no tuning.
fn tune_allocator() {
    #[cfg(target_env = "gnu")]
    {
        #[expect(unsafe_code, reason = "the C library has no safe interface")]
        // SAFETY: the call changes how memory is obtained from now on, and
        // there is no other thread yet.
        let set = unsafe { libc::mallopt(libc::M_MMAP_THRESHOLD, MMAP_THRESHOLD) };
        debug_assert_eq!(set, 1, "the size is one that glibc takes");
    }
}

/// The allocation size, in bytes, from which glibc uses `mmap`. It is above what any ordinary query
/// needs, because each such block costs two system calls (mallopt(3)).
#[cfg(target_env = "gnu")]
const MMAP_THRESHOLD: libc::c_int = 32 * 1024;
