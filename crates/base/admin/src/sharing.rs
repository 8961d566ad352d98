//! Changing the address of a port without closing the port first.
//!
//! When a reload turns `localhost:9153` into `:9153`, the old listener still blocks the new
//! address. It must not be closed before everything else is known to work, so both sockets use
//! `SO_REUSEPORT` during the change. Linux remembers that a port was shared for as long as it is in
//! use, and until then another process of the same user could join it. Sockets are therefore shared
//! only when necessary.

use std::io;
use std::sync::Arc;

use socket2::Socket;

/// A guard that keeps `SO_REUSEPORT` enabled on some sockets until it is dropped.
#[derive(Debug, Default)]
pub(crate) struct ReusePortGuard {
    sockets: Vec<Arc<Socket>>,
}

impl ReusePortGuard {
    /// Enables `SO_REUSEPORT` on `sockets`, so that new sockets can bind their ports.
    pub(crate) fn open(&mut self, sockets: Vec<Arc<Socket>>) -> io::Result<()> {
        for socket in sockets {
            socket.set_reuse_port(true)?;
            self.add(socket);
        }
        Ok(())
    }

    /// Adds a socket that was opened with `SO_REUSEPORT`.
    pub(crate) fn add(&mut self, socket: Arc<Socket>) {
        self.sockets.push(socket);
    }
}

impl Drop for ReusePortGuard {
    fn drop(&mut self) {
        for socket in &self.sockets {
            // This cannot fail on an open socket.
            let _ = socket.set_reuse_port(false);
        }
    }
}
