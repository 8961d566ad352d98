//! An address of this host.

use std::net::IpAddr;

/// An address of this host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct LocalAddress {
    /// The address.
    pub(super) address: IpAddr,
    /// The interface that has it.
    pub(super) interface: String,
    /// Whether the interface leads to one other host only, as those of a VPN do.
    pub(super) is_tunnel: bool,
    /// Whether it is meant to stay: neither temporary (RFC 8981), deprecated,
    /// tentative nor a duplicate (RFC 4862).
    pub(super) is_stable: bool,
}

/// Whether another host can reach an address at all.
pub(super) fn is_reachable(address: IpAddr) -> bool {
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
