//! Discovery of the admin sockets of servers on this host. They are abstract Unix sockets, which
//! belong to the network namespace (unix(7)).

use std::os::fd::AsRawFd as _;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixStream};
use std::{fs, io};

use nix::sys::socket::{self, AddressFamily, SockFlag, SockType, UnixAddr, sockopt};
use portolan_telemetry::admin::{SOCKET_PREFIX, STARTING_SOCKET_PREFIX};

/// The kernel's list of Unix sockets (proc(5)).
const PROC_NET_UNIX: &str = "/proc/net/unix";

/// The flags of a listening socket in `/proc/net/unix`.
const LISTENING_FLAGS: &str = "00010000";

/// Returns the admin socket name of the only running server or, if there are several, of the one on
/// the DNS port that the closure `port` returns. The closure is called only in that case. Returns
/// `None` if no server is found. In a container, its own server comes before those of the host.
///
/// # Errors
///
/// Fails if there are several servers and not exactly one of them is on that port.
pub(super) fn find(port: impl FnOnce() -> Option<u16>) -> anyhow::Result<Option<String>> {
    let mut servers = listening(SOCKET_PREFIX);
    if servers.len() > 1 {
        let visible = Vec::from_iter(servers.iter().filter(|name| is_visible(name)).cloned());
        if !visible.is_empty() {
            servers = visible;
        }
    }
    choose(&servers, port)
}

/// Returns whether any server runs in this network namespace.
pub(super) fn is_any() -> bool {
    !listening(SOCKET_PREFIX).is_empty()
}

/// Returns whether a server listens on the socket `name`.
pub(super) fn exists(name: &str) -> bool {
    listening(SOCKET_PREFIX).iter().any(|found| found == name)
}

/// Returns whether any server is starting in this network namespace.
pub(super) fn is_any_starting() -> bool {
    !listening(STARTING_SOCKET_PREFIX).is_empty()
}

/// Connects to the abstract socket `name`.
pub(super) fn connect(name: &str) -> io::Result<UnixStream> {
    UnixStream::connect_addr(&SocketAddr::from_abstract_name(name)?)
}

/// Returns whether the process behind the socket `name` can be seen from our PID namespace. The
/// kernel reports any other with the ID 0.
fn is_visible(name: &str) -> bool {
    let process = || {
        // A server that hangs must not block commands that are meant for another.
        let flags = SockFlag::SOCK_NONBLOCK | SockFlag::SOCK_CLOEXEC;
        let stream = socket::socket(AddressFamily::Unix, SockType::Stream, flags, None)?;
        let address = UnixAddr::new_abstract(name.as_bytes())?;
        socket::connect(stream.as_raw_fd(), &address)?;
        socket::getsockopt(&stream, sockopt::PeerCredentials)
    };
    process().map_or(true, |process| process.pid() != 0)
}

/// Returns the names of the listening sockets that start with `prefix`.
fn listening(prefix: &str) -> Vec<String> {
    // If the list is unreadable, a server may still exist, and the caller tries TCP.
    let list = fs::read_to_string(PROC_NET_UNIX).unwrap_or_default();
    names(&list, prefix)
}

/// Returns the distinct names with `prefix` among the listening sockets in the kernel's list.
fn names(list: &str, prefix: &str) -> Vec<String> {
    let names = list.lines().filter_map(|line| {
        let mut fields = line.split_whitespace();
        let flags = fields.nth(3)?;
        let name = fields.last()?.strip_prefix('@')?;
        (flags == LISTENING_FLAGS && name.starts_with(prefix)).then(|| name.to_owned())
    });
    let mut names: Vec<String> = names.collect();
    names.sort_unstable();
    names.dedup();
    names
}

/// Selects a socket from `names`, using `port` to decide among several.
fn choose(names: &[String], port: impl FnOnce() -> Option<u16>) -> anyhow::Result<Option<String>> {
    let [_, _, ..] = names else {
        return Ok(names.first().cloned());
    };
    let wanted = port().map(|port| format!("{SOCKET_PREFIX}{port}"));
    // Servers that use one port on different addresses are `portolan/53`, `portolan/53.2` and so on.
    let mut on_port = (names.iter()).filter(|name| name.split('.').next() == wanted.as_deref());
    if let (Some(only), None) = (on_port.next(), on_port.next()) {
        return Ok(Some(only.clone()));
    }
    anyhow::bail!(
        "several servers are running on this host; choose one with --at: {}",
        names.join(", ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_are_found_in_the_list_of_the_kernel() {
        let list = "Num       RefCount Protocol Flags    Type St Inode Path\n\
            0000000000000000: 00000002 00000000 00010000 0001 01 20001 @portolan/54\n\
            0000000000000000: 00000003 00000000 00000000 0001 03 20002 @portolan/54\n\
            0000000000000000: 00000002 00000000 00010000 0001 01 20003 /run/portolan/x\n\
            0000000000000000: 00000002 00000000 00010000 0001 01 20004 @other\n\
            0000000000000000: 00000002 00000000 00010000 0001 01 20005 @portolan/53\n\
            0000000000000000: 00000002 00000000 00010000 0001 01 20006\n";
        let names = names(list, SOCKET_PREFIX);
        assert_eq!(names, ["portolan/53", "portolan/54"]);
        let chosen = |names, port| choose(names, || port).map_err(|error| error.to_string());
        assert_eq!(chosen(&names, Some(54)), Ok(Some("portolan/54".to_owned())));
        let several = "several servers are running on this host; choose one with --at: \
                       portolan/53, portolan/54";
        assert_eq!(chosen(&names, Some(55)), Err(several.to_owned()));
        assert_eq!(
            chosen(&names[..1], None),
            Ok(Some("portolan/53".to_owned()))
        );
        assert_eq!(chosen(&[], None), Ok(None));
    }

    #[test]
    fn a_port_that_two_servers_use_chooses_neither() {
        let names = ["portolan/53", "portolan/53.2", "portolan/54.2"].map(str::to_owned);
        assert!(choose(&names, || Some(53)).is_err());
        assert_eq!(
            choose(&names, || Some(54)).unwrap().unwrap(),
            "portolan/54.2"
        );
    }
}
