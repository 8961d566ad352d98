//! The socket of this host at which the server is asked by programs beside it.
//!
//! It has a name and is no file (unix(7), abstract sockets): it works on a read-only root,
//! as any user, and nothing is left behind. It belongs to the network namespace, so that
//! whoever reaches it would reach 127.0.0.1 as well.

use std::io;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixListener};

/// What the name of each begins with.
pub const SOCKET_PREFIX: &str = "portolan/";

/// How many servers with one port there may be in one network namespace.
const MAX_NAMES: u32 = 16;

/// Listens on the socket of a server by its port: `portolan/54`, or `portolan/54.2` if that
/// is taken. Gives its name as well.
pub(super) fn listen(port: u16) -> io::Result<(UnixListener, String)> {
    let mut name = format!("{SOCKET_PREFIX}{port}");
    for number in 2..=MAX_NAMES + 1 {
        let address = SocketAddr::from_abstract_name(&name)?;
        match UnixListener::bind_addr(&address) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse && number <= MAX_NAMES => {
                name = format!("{SOCKET_PREFIX}{port}.{number}");
            }
            bound => {
                let listener = bound?;
                listener.set_nonblocking(true)?;
                return Ok((listener, name));
            }
        }
    }
    Err(io::ErrorKind::AddrInUse.into())
}
