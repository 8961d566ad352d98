//! Conversions of addresses.

use std::net::IpAddr;

use portolan_proto::Name;
pub(crate) use portolan_server::bind::*;

/// Formats a zone and port as the key of a server block.
pub fn key(scheme: &str, zone: &Name, port: u16) -> String {
    match scheme {
        "dns" => format!("{zone}:{port}"),
        _ => format!("{scheme}://{zone}:{port}"),
    }
}

/// Parses A or AAAA RDATA into an address.
pub(crate) fn from_rdata(rdata: &[u8]) -> Option<IpAddr> {
    let v4 = <[u8; 4]>::try_from(rdata).map(IpAddr::from);
    v4.or_else(|_| <[u8; 16]>::try_from(rdata).map(IpAddr::from))
        .ok()
}
