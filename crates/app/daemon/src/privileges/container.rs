//! Detects whether this process is the main process of a container.
//!
//! A user who starts the program by hand as root, on a host or in a container's shell, does not
//! expect it to switch users. If the program is all that a container runs, root is probably just
//! the default.

use std::path::Path;

use nix::unistd::{Pid, getppid};

/// Returns whether this process is the main process of a container, that is, PID 1 or started
/// directly by the container's init.
pub(crate) fn is_main_process() -> bool {
    is_main(Pid::this().as_raw(), getppid().as_raw(), has_marker_file())
}

/// Returns whether this process runs in a container with a network of its own.
pub(crate) fn is_bridged() -> bool {
    has_marker_file() && portolan_host_network::is_default_route_veth()
}

/// Returns whether Docker or Podman has marked this file system as that of a container.
pub fn has_marker_file() -> bool {
    MARKER_FILES.iter().any(|mark| Path::new(mark).exists())
}

/// Returns whether this is a container's main process, given its process ID, its parent's ID, and
/// whether a container marker file exists.
fn is_main(pid: i32, parent: i32, marked: bool) -> bool {
    // Not every runtime creates a marker file, but outside a container PID 1 is the host's init.
    // `docker run --init` makes an init our parent.
    pid == 1 || (marked && parent == 1)
}

/// The marker files that Docker and Podman create in a container.
const MARKER_FILES: [&str; 2] = ["/.dockerenv", "/run/.containerenv"];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pid_1_and_the_child_of_a_container_init_are_main_processes() {
        for (pid, parent, marked, expected) in [
            (1, 0, false, true),
            (1, 0, true, true),
            (7, 1, true, true),
            // A service of the host's init.
            (700, 1, false, false),
            // Started from a shell, on a host and in a container.
            (700, 600, false, false),
            (700, 600, true, false),
            // `docker exec`
            (700, 0, true, false),
        ] {
            assert_eq!(
                is_main(pid, parent, marked),
                expected,
                "{pid} {parent} {marked}"
            );
        }
    }
}
