//! Reads the gateways of this host's default routes.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read as _;
use std::net::{IpAddr, Ipv6Addr};

/// The number of bytes that are read of each routing table, which is about 7,000 routes.
const MAX_TABLE_SIZE: u64 = 1 << 20;

/// Returns the IPv4 and IPv6 default gateways in this thread's network namespace.
pub(crate) fn default_gateways() -> BTreeSet<IpAddr> {
    let ipv4 = read_table("route");
    let ipv6 = read_table("ipv6_route");
    ipv4.lines()
        .filter_map(ipv4_gateway)
        .chain(ipv6.lines().filter_map(ipv6_gateway))
        .filter(|gateway| !gateway.is_unspecified())
        .collect()
}

/// Returns a table's text, which is empty if the kernel lacks the address family.
fn read_table(name: &str) -> String {
    let mut text = String::new();
    let file = File::open(format!("/proc/thread-self/net/{name}"));
    drop(file.and_then(|file| file.take(MAX_TABLE_SIZE).read_to_string(&mut text)));
    text
}

/// Parses a line with the interface, destination, gateway, four other fields and the mask.
fn ipv4_gateway(line: &str) -> Option<IpAddr> {
    let mut fields = line.split_whitespace();
    let gateway = u32::from_str_radix(fields.nth(2)?, 16).ok()?;
    (fields.nth(4)? == "00000000").then(|| gateway.to_ne_bytes().into())
}

/// Parses a line with the destination, its prefix length, two fields for the source and the gateway.
fn ipv6_gateway(line: &str) -> Option<IpAddr> {
    let mut fields = line.split_whitespace();
    let is_default = fields.nth(1)? == "00";
    let gateway = u128::from_str_radix(fields.nth(2)?, 16).ok()?;
    is_default.then(|| Ipv6Addr::from_bits(gateway).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_default_routes_give_a_gateway() {
        let gateway = u32::from_ne_bytes([192, 0, 2, 1]);
        let ipv4 = |mask| format!("eth0\t00000000\t{gateway:08X}\t0003\t0\t0\t0\t{mask}\t0\t0\t0");
        assert_eq!(ipv4_gateway(&ipv4("00000000")), "192.0.2.1".parse().ok());
        assert_eq!(ipv4_gateway(&ipv4("000000FF")), None);
        assert_eq!(ipv4_gateway("Iface\tDestination\tGateway"), None);
        let ipv6 = |length| format!("{0:032} {length} {0:032} 00 fe80{1:028} 00000400", 0, 1);
        assert_eq!(ipv6_gateway(&ipv6("00")), "fe80::1".parse().ok());
        assert_eq!(ipv6_gateway(&ipv6("40")), None);
    }
}
