//! Discovery of the admin sockets of servers on this host. They are abstract Unix sockets, which
//! belong to the network namespace (unix(7)).

use std::os::fd::AsRawFd as _;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixStream};
use std::{env, fs, io};

use nix::sys::socket::{self, AddressFamily, SockFlag, SockType, UnixAddr, sockopt};
use portolan_admin::{SOCKET_PREFIX, STARTING_SOCKET_PREFIX};

/// The kernel's list of Unix sockets (proc(5)).
const PROC_NET_UNIX: &str = "/proc/net/unix";

/// The flags of a listening socket in `/proc/net/unix`.
const LISTENING_FLAGS: &str = "00010000";

/// The servers in this network namespace. In a container that has a server of its own, those of the
/// host and of other containers are left out.
#[derive(Debug)]
pub(super) struct LocalServers {
    /// The socket names of the servers that have started.
    running: Vec<String>,
    pub(super) is_any_starting: bool,
}

impl LocalServers {
    /// Reads the kernel's list of sockets.
    pub(super) fn list() -> Self {
        let mut names = [listening(STARTING_SOCKET_PREFIX), listening(SOCKET_PREFIX)].concat();
        if names.len() > 1 {
            let visible: Vec<_> = names
                .iter()
                .filter(|name| is_visible(name))
                .cloned()
                .collect();
            if !visible.is_empty() {
                names = visible;
            }
        }
        let (running, starting): (Vec<_>, Vec<_>) = names
            .into_iter()
            .partition(|name| name.starts_with(SOCKET_PREFIX));
        Self {
            running,
            is_any_starting: !starting.is_empty(),
        }
    }

    /// Returns whether a server runs on the DNS port `port`.
    pub(super) fn has_port(&self, port: u16) -> bool {
        self.running.iter().any(|name| is_for_port(name, port))
    }

    /// Returns the socket name of the only running server or, if there are several, of the one on the
    /// DNS port that the closure `port` returns. The closure is called only in that case.
    ///
    /// # Errors
    ///
    /// Fails if there are several servers and not exactly one of them is on that port.
    pub(super) fn choose(
        &self,
        port: impl FnOnce() -> Option<u16>,
    ) -> anyhow::Result<Option<String>> {
        choose(&self.running, port)
    }

    /// Leaves out the running servers whose socket names do not meet a condition.
    pub(super) fn retain(&mut self, condition: impl Fn(&String) -> bool) {
        self.running.retain(condition);
    }

    /// Returns the server whose working directory is this one, if there is exactly one.
    pub(super) fn in_this_directory(&self) -> Option<String> {
        let own = env::current_dir().ok()?;
        let directory =
            |name: &str| fs::read_link(format!("/proc/{}/cwd", process_id(name).ok()?)).ok();
        let mut here = self
            .running
            .iter()
            .filter(|name| directory(name).as_ref() == Some(&own));
        match (here.next(), here.next()) {
            (Some(only), None) => Some(only.clone()),
            _ => None,
        }
    }
}

/// Returns whether `name` is the socket of a server on the DNS port `port`. Servers that use one
/// port on different addresses are `portolan/53`, `portolan/53.2` and so on.
pub(super) fn is_for_port(name: &str, port: u16) -> bool {
    name.split('.').next() == Some(&format!("{SOCKET_PREFIX}{port}"))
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

/// Returns whether the server at the socket `name` is the main process of this container, or has the
/// working directory of this command.
pub(super) fn runs_here(name: &str) -> bool {
    let directory = match process_id(name) {
        Ok(1) => return true,
        Ok(process @ 2..) => fs::read_link(format!("/proc/{process}/cwd")),
        _ => return false,
    };
    match directory {
        Ok(directory) => env::current_dir().is_ok_and(|own| own == directory),
        // In a container, even root may not look. All its processes start in the same directory.
        Err(_) => portolan_daemon::has_container_marker(),
    }
}

/// Returns whether the process behind the socket `name` can be seen from our PID namespace.
fn is_visible(name: &str) -> bool {
    process_id(name) != Ok(0)
}

/// Returns the ID of the process behind the socket `name`, or 0 if it is outside our PID namespace.
fn process_id(name: &str) -> nix::Result<i32> {
    // A server that hangs must not block commands that are meant for another.
    let flags = SockFlag::SOCK_NONBLOCK | SockFlag::SOCK_CLOEXEC;
    let stream = socket::socket(AddressFamily::Unix, SockType::Stream, flags, None)?;
    let address = UnixAddr::new_abstract(name.as_bytes())?;
    socket::connect(stream.as_raw_fd(), &address)?;
    Ok(socket::getsockopt(&stream, sockopt::PeerCredentials)?.pid())
}

/// Returns the names of the listening sockets that start with `prefix`.
fn listening(prefix: &str) -> Vec<String> {
    // If the list is unreadable, a server may still exist, and the caller tries TCP.
    let list = fs::read_to_string(PROC_NET_UNIX).unwrap_or_default();
    names(&list, prefix)
}

/// Returns the distinct names with `prefix` among the listening sockets in the kernel's list.
fn names(list: &str, prefix: &str) -> Vec<String> {
    let mut names: Vec<String> = list
        .lines()
        .filter_map(|line| {
            let mut fields = line.split_whitespace();
            let flags = fields.nth(3)?;
            let name = fields.last()?.strip_prefix('@')?;
            (flags == LISTENING_FLAGS && name.starts_with(prefix)).then(|| name.to_owned())
        })
        .collect();
    names.sort_unstable();
    names.dedup();
    names
}

/// Selects a socket from `names`, using `port` to decide among several.
fn choose(names: &[String], port: impl FnOnce() -> Option<u16>) -> anyhow::Result<Option<String>> {
    let [_, _, ..] = names else {
        return Ok(names.first().cloned());
    };
    let port = port();
    let mut on_port = (names.iter()).filter(|name| port.is_some_and(|it| is_for_port(name, it)));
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
