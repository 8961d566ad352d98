//! Parsing and binding of the listen addresses of admin endpoints.

use std::io::{
    ErrorKind, {self},
};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use portolan_client::look_up_blocking;
use socket2::{Domain, Protocol, Socket, Type};
use thiserror::Error;

/// A resolved listen address. Endpoints with equal addresses share a listener.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ListenAddress {
    /// This port on all IPv4 and IPv6 addresses.
    Every(u16),
    /// One specific address.
    One(SocketAddr),
}

/// The error for a listen address that cannot be parsed or resolved.
#[derive(Debug, Error)]
#[error("address {addr}: {fault}")]
pub struct ListenAddressError {
    addr: String,
    fault: String,
}

impl ListenAddressError {
    pub(crate) fn addr(&self) -> &str {
        &self.addr
    }
}

impl ListenAddress {
    /// Parses `host:port`, where host may be absent, an address, or a name.
    pub(crate) fn resolve(text: &str) -> Result<Self, ListenAddressError> {
        let error = |fault: &str| ListenAddressError {
            addr: text.to_owned(),
            fault: fault.to_owned(),
        };
        let (host, port) = split_host_port(text).map_err(error)?;
        let port: u16 = port.parse().map_err(|_| error("invalid port"))?;
        let ip = match host {
            "" | "::" => return Ok(Self::Every(port)),
            "localhost" => Ipv4Addr::LOCALHOST.into(),
            host => match host.parse::<IpAddr>() {
                Ok(ip) => ip,
                Err(_) => return look_up(host, port).map_err(|fault| error(&fault)),
            },
        };
        Ok(Self::One((ip, port).into()))
    }

    /// Returns whether binding this address would conflict with a listener on `other`.
    pub(crate) fn overlaps(self, other: SocketAddr) -> bool {
        let addr = self.socket_addr();
        let any = addr.ip().is_unspecified() || other.ip().is_unspecified();
        addr.port() == other.port() && (any || addr.ip() == other.ip())
    }

    /// Opens a listening socket, with `SO_REUSEPORT` if `share` is set.
    pub(crate) fn open(self, share: bool) -> io::Result<Socket> {
        match self {
            Self::One(addr) => open(addr, share),
            Self::Every(port) => match open(self.socket_addr(), share) {
                Err(error) if !is_final(&error) => {
                    // A host without IPv6.
                    open((Ipv4Addr::UNSPECIFIED, port).into(), share)
                }
                opened => opened,
            },
        }
    }

    /// Returns the address to pass to `bind`.
    fn socket_addr(self) -> SocketAddr {
        match self {
            Self::Every(port) => (Ipv6Addr::UNSPECIFIED, port).into(),
            Self::One(addr) => addr,
        }
    }
}

/// Opens a non-blocking listening socket on `addr`.
fn open(addr: SocketAddr, share: bool) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(addr), Type::STREAM, Some(Protocol::TCP))?;
    socket.set_nonblocking(true)?;
    // Ignore an earlier process's connections in `TIME_WAIT`.
    socket.set_reuse_address(true)?;
    socket.set_reuse_port(share)?;
    if addr.is_ipv6() {
        socket.set_only_v6(!addr.ip().is_unspecified())?;
    }
    socket.bind(&addr.into())?;
    socket.listen(BACKLOG)?;
    Ok(socket)
}

/// Returns whether an error from opening the dual-stack socket would also occur with an IPv4
/// socket, so that falling back to IPv4 is pointless.
fn is_final(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::AddrInUse | ErrorKind::PermissionDenied
    )
}

/// Splits host and port like Go's `net.SplitHostPort`, with the same error messages.
fn split_host_port(text: &str) -> Result<(&str, &str), &'static str> {
    let (host, port) = text.rsplit_once(':').ok_or("missing port in address")?;
    if let Some(inner) = host.strip_prefix('[') {
        let host = inner.strip_suffix(']').ok_or("missing port in address")?;
        return Ok((host, port));
    }
    if host.contains(':') {
        return Err("too many colons in address");
    }
    Ok((host, port))
}

/// Looks up a name; an IPv4 address is preferred, as in Go.
fn look_up(host: &str, port: u16) -> Result<ListenAddress, String> {
    let found = look_up_blocking(host, port).map_err(|error| error.to_string())?;
    let first = found.addresses.first().ok_or("the name has no address")?;
    Ok(ListenAddress::One(*first))
}

/// Connections that may wait to be accepted.
const BACKLOG: i32 = 128;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listen_addresses_are_parsed() {
        let one = |addr: &str| ListenAddress::One(addr.parse().expect("a socket address"));
        let cases = [
            (":8080", ListenAddress::Every(8080)),
            ("[::]:8080", ListenAddress::Every(8080)),
            ("0.0.0.0:8080", one("0.0.0.0:8080")),
            ("127.0.0.1:9153", one("127.0.0.1:9153")),
            ("localhost:9153", one("127.0.0.1:9153")),
            ("[::1]:9153", one("[::1]:9153")),
            ("[2001:db8::1]:0", one("[2001:db8::1]:0")),
        ];
        for (text, expected) in cases {
            assert_eq!(
                ListenAddress::resolve(text).expect(text),
                expected,
                "{text}"
            );
        }
    }

    #[test]
    fn invalid_addresses_give_the_error_messages_of_go() {
        let cases = [
            ("8080", "address 8080: missing port in address"),
            ("", "address : missing port in address"),
            ("[::1]", "address [::1]: missing port in address"),
            ("::1:8080", "address ::1:8080: too many colons in address"),
            (":http", "address :http: invalid port"),
            (":65536", "address :65536: invalid port"),
            (":", "address :: invalid port"),
        ];
        for (text, expected) in cases {
            let error = ListenAddress::resolve(text).expect_err(text);
            assert_eq!(error.to_string(), expected);
        }
    }

    #[test]
    fn addresses_overlap_when_a_client_could_mean_both() {
        let cases = [
            (":1", "127.0.0.1:1", true),
            ("127.0.0.1:1", "[::]:1", true),
            (":1", "0.0.0.0:1", true),
            ("127.0.0.1:1", "127.0.0.1:1", true),
            ("127.0.0.1:1", "127.0.0.2:1", false),
            (":1", "127.0.0.1:2", false),
        ];
        for (text, other, expected) in cases {
            let other = other.parse().expect("a socket address");
            let listen = ListenAddress::resolve(text).expect(text);
            assert_eq!(listen.overlaps(other), expected, "{text} {other}");
        }
    }
}
