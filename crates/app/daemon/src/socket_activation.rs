//! Takes the sockets that systemd passes to the process, as described in `sd_listen_fds(3)`.

use anyhow::{Context as _, bail};
use listenfd::ListenFd;
use portolan_server::InheritedSockets;

/// The first descriptor that `LISTEN_FDS` counts.
const FIRST_DESCRIPTOR: usize = 3;

/// Takes the sockets that `LISTEN_FDS` announces. This changes the environment, so call it before
/// any thread starts.
pub(crate) fn inherited_sockets() -> anyhow::Result<InheritedSockets> {
    let mut sockets = InheritedSockets::default();
    // Without `LISTEN_PID`, the descriptors may be meant for a parent. `ListenFd` would take them.
    if std::env::var_os("LISTEN_PID").is_none_or(|pid| pid.is_empty()) {
        return Ok(sockets);
    }
    let mut passed = ListenFd::from_env();
    for index in 0..passed.len() {
        let descriptor = FIRST_DESCRIPTOR + index;
        let added = if let Ok(Some(socket)) = passed.take_udp_socket(index) {
            sockets.add_udp(socket)
        } else if let Ok(Some(socket)) = passed.take_tcp_listener(index) {
            sockets.add_tcp(socket)
        } else {
            bail!(
                "LISTEN_FDS: descriptor {descriptor} is neither a UDP nor a TCP socket; in the \
                 socket unit, use only ListenDatagram and ListenStream with a port"
            );
        };
        added.with_context(|| format!("LISTEN_FDS: cannot use descriptor {descriptor}"))?;
    }
    Ok(sockets)
}
