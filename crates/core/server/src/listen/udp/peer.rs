//! Client addresses in the kernel's socket address formats.

use std::fmt::Debug;
use std::net::{IpAddr, SocketAddr, SocketAddrV6};

use nix::sys::socket::{SockaddrIn, SockaddrIn6, SockaddrLike};

/// A client's socket address in the kernel's format for one address family, which is compact enough
/// to store many per batch.
pub(super) trait PeerAddr: SockaddrLike + Copy + Eq + Debug + Send + 'static {
    /// Converts the address to the standard library's type.
    fn to_std(self) -> SocketAddr;

    /// Returns the IP address, converting an IPv4-mapped address to IPv4.
    fn ip(self) -> IpAddr;
}

impl PeerAddr for SockaddrIn {
    fn to_std(self) -> SocketAddr {
        SocketAddr::from((Self::ip(&self), self.port()))
    }

    fn ip(self) -> IpAddr {
        Self::ip(&self).into()
    }
}

impl PeerAddr for SockaddrIn6 {
    fn to_std(self) -> SocketAddr {
        let ip = Self::ip(&self);
        SocketAddrV6::new(ip, self.port(), self.flowinfo(), self.scope_id()).into()
    }

    fn ip(self) -> IpAddr {
        IpAddr::from(Self::ip(&self)).to_canonical()
    }
}
