//! An address of this host, and whether other hosts can reach it.

use std::net::IpAddr;

/// An address on one of this host's network interfaces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LocalAddress {
    pub(crate) address: IpAddr,
    pub(crate) interface: String,
    /// Whether the interface is point-to-point, as VPN interfaces are.
    pub(crate) is_tunnel: bool,
    /// Whether the address is long-lived: not temporary (RFC 8981), deprecated, tentative or a
    /// duplicate (RFC 4862).
    pub(crate) is_stable: bool,
}

/// Returns whether other hosts could reach `address` at all.
pub(crate) fn is_reachable(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(v4) => {
            !(v4.is_unspecified()
                || v4.is_loopback()
                || v4.is_link_local()
                || v4.is_multicast()
                || v4.is_broadcast())
        }
        // RFC 4291 §2.4: global unicast is what is not otherwise assigned;
        // unique local addresses (RFC 4193) are not global.
        IpAddr::V6(v6) => v6.segments()[0] & 0xe000 == 0x2000,
    }
}
