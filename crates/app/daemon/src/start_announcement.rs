//! Tells commands that the server is starting, and the service manager when it has started.

use std::ffi::OsStr;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram, UnixListener};
use std::{env, io};

use portolan_telemetry::admin::STARTING_SOCKET_PREFIX;

/// The announcement that this server is starting. Commands wait for as long as it exists.
#[derive(Debug)]
pub(crate) struct StartAnnouncement {
    /// `None` if the socket cannot be opened. Then neither can the one for commands, which is
    /// reported.
    _socket: Option<UnixListener>,
}

impl StartAnnouncement {
    /// Announces the start.
    pub(crate) fn begin() -> Self {
        // Containers in one network namespace may have the same process ID.
        let name = format!("{STARTING_SOCKET_PREFIX}{:016x}", rand::random::<u64>());
        let socket = SocketAddr::from_abstract_name(name);
        let socket = socket.and_then(|address| UnixListener::bind_addr(&address));
        Self {
            _socket: socket.ok(),
        }
    }

    /// Ends the announcement, and notifies a service manager that waits for the server.
    pub(crate) fn finish(self) {
        if let Some(socket) = env::var_os("NOTIFY_SOCKET").filter(|socket| !socket.is_empty())
            && let Err(error) = notify_ready(&socket)
        {
            let socket = socket.display();
            tracing::warn!(%socket, %error, "cannot tell the service manager that the server is ready");
        }
    }
}

/// Sends the readiness message of `sd_notify(3)`. `socket` is a path, or an abstract name after `@`.
fn notify_ready(socket: &OsStr) -> io::Result<()> {
    let address = match socket.as_bytes().strip_prefix(b"@") {
        Some(name) => SocketAddr::from_abstract_name(name)?,
        None => SocketAddr::from_pathname(socket)?,
    };
    let sender = UnixDatagram::unbound()?;
    sender.send_to_addr(b"READY=1\n", &address).map(drop)
}
