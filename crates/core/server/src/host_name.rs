//! The name of this host.

/// Returns the system's host name, or the string `"node"` if it cannot be read.
pub fn host_name() -> String {
    nix::unistd::gethostname().map_or_else(
        |_| "node".to_owned(),
        |name| name.to_string_lossy().into_owned(),
    )
}
