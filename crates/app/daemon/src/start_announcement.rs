//! Tells commands that the server is starting, and the service manager when it has started.

use std::ffi::OsStr;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram, UnixListener};
use std::{env, io};

use portolan_admin::STARTING_SOCKET_PREFIX;

/// The announcement that this server is starting. Commands wait for as long as it exists.
#[derive(Debug)]
pub(crate) struct StartAnnouncement {
    /// `None` if the socket cannot be opened. Then neither can the one for commands, which is
    /// reported.
    _socket: Option<UnixListener>,
    /// The connection to a service manager that waits for the server.
    manager: Option<io::Result<UnixDatagram>>,
}

impl StartAnnouncement {
    /// Announces the start.
    pub(crate) fn begin() -> Self {
        // Containers in one network namespace may have the same process ID.
        let name = format!("{STARTING_SOCKET_PREFIX}{:016x}", rand::random::<u64>());
        let socket = SocketAddr::from_abstract_name(name)
            .and_then(|address| UnixListener::bind_addr(&address));
        // The user that the server switches to may not be allowed to connect.
        let manager = env::var_os("NOTIFY_SOCKET").filter(|socket| !socket.is_empty());
        Self {
            _socket: socket.ok(),
            manager: manager.as_deref().map(connect),
        }
    }

    /// Ends the announcement, and notifies a service manager that waits for the server.
    pub(crate) fn finish(self) {
        if let Some(Err(error)) = self.manager.map(|manager| manager?.send(b"READY=1\n")) {
            tracing::warn!(%error, "cannot tell the service manager that the server is ready");
        }
    }
}

/// Connects to the socket of `sd_notify(3)`, which is a path, or an abstract name after `@`.
fn connect(socket: &OsStr) -> io::Result<UnixDatagram> {
    let address = match socket.as_bytes().strip_prefix(b"@") {
        Some(name) => SocketAddr::from_abstract_name(name)?,
        None => SocketAddr::from_pathname(socket)?,
    };
    let sender = UnixDatagram::unbound()?;
    sender.connect_addr(&address)?;
    Ok(sender)
}
