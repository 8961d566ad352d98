//! Reads the kernel's routing tables in this thread's network namespace.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read as _;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::IpNet;

/// The main table of IPv4 routes.
const IPV4_ROUTES: &str = "/proc/thread-self/net/route";

/// The IPv6 routes of all tables.
const IPV6_ROUTES: &str = "/proc/thread-self/net/ipv6_route";

/// The number of octets of a table that are searched for default routes, which is about 7,000 routes.
const MAX_TABLE_SIZE: u64 = 1 << 20;

/// The flags of a route that leads through a gateway or nowhere: `RTF_GATEWAY` and `RTF_REJECT`.
const OFF_LINK_FLAGS: u32 = 0x0002 | 0x0200;

/// A line of a routing table.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Route {
    pub(crate) destination: IpNet,
    /// The next hop, which is the unspecified address if there is none.
    gateway: IpAddr,
    metric: u32,
    flags: u32,
    pub(crate) interface: String,
}

/// Returns the gateways of the IPv4 and IPv6 default routes. Blocks the thread.
pub fn default_gateways() -> BTreeSet<IpAddr> {
    let mut routes = read_ipv4();
    routes.extend(read_ipv6(MAX_TABLE_SIZE));
    gateways(&routes)
}

/// Returns the interfaces of the default routes, best first.
pub(crate) fn uplinks(mut routes: Vec<Route>) -> Vec<String> {
    routes.retain(Route::is_default);
    routes.sort_by_key(|route| (route.metric, route.interface.clone()));
    routes.into_iter().map(|route| route.interface).collect()
}

/// Returns the IPv4 routes of the main table.
pub(crate) fn read_ipv4() -> Vec<Route> {
    parse_table(&read_table(IPV4_ROUTES, MAX_TABLE_SIZE), Route::parse_ipv4)
}

/// Returns the IPv6 routes in the first `limit` octets of the table.
pub(crate) fn read_ipv6(limit: u64) -> Vec<Route> {
    parse_table(&read_table(IPV6_ROUTES, limit), Route::parse_ipv6)
}

impl Route {
    /// Returns whether the hosts of the destination are reached directly.
    pub(crate) fn is_on_link(&self) -> bool {
        self.flags & OFF_LINK_FLAGS == 0
    }

    fn is_default(&self) -> bool {
        self.destination.prefix_len() == 0
    }

    /// Parses a line that starts with the interface, the destination, the gateway, the flags, two
    /// counters, the metric and the mask.
    fn parse_ipv4(line: &str) -> Option<Self> {
        let fields: Vec<_> = line.split_whitespace().collect();
        let [interface, destination, gateway, flags, _, _, metric, mask] = *fields.first_chunk()?;
        Some(Self {
            destination: IpNet::with_netmask(ipv4(destination)?, ipv4(mask)?).ok()?,
            gateway: ipv4(gateway)?,
            // Some kernels print a metric of 2^31 or more as a negative number.
            metric: metric.parse().unwrap_or(u32::MAX),
            flags: u32::from_str_radix(flags, 16).ok()?,
            interface: interface.to_owned(),
        })
    }

    /// Parses a line with the destination and the source with their lengths, the gateway, the metric,
    /// two counters, the flags and the interface.
    pub(crate) fn parse_ipv6(line: &str) -> Option<Self> {
        let fields: Vec<_> = line.split_whitespace().collect();
        let [
            prefix,
            length,
            _,
            _,
            gateway,
            metric,
            _,
            _,
            flags,
            interface,
        ] = fields[..]
        else {
            return None;
        };
        let length = u8::from_str_radix(length, 16).ok()?;
        Some(Self {
            destination: IpNet::new(ipv6(prefix)?, length).ok()?,
            gateway: ipv6(gateway)?,
            metric: u32::from_str_radix(metric, 16).ok()?,
            flags: u32::from_str_radix(flags, 16).ok()?,
            interface: interface.to_owned(),
        })
    }
}

fn gateways(routes: &[Route]) -> BTreeSet<IpAddr> {
    routes
        .iter()
        .filter(|route| route.is_default() && !route.gateway.is_unspecified())
        .map(|route| route.gateway)
        .collect()
}

/// Returns the start of a table, which is empty if the kernel lacks the address family.
fn read_table(path: &str, limit: u64) -> Vec<u8> {
    let mut table = Vec::new();
    drop(File::open(path).and_then(|file| file.take(limit).read_to_end(&mut table)));
    table
}

fn parse_table(table: &[u8], parse_line: fn(&str) -> Option<Route>) -> Vec<Route> {
    // The name of an interface need not be UTF-8.
    String::from_utf8_lossy(table)
        .split_inclusive('\n')
        // A line that the size limit has cut off could name `eth1` instead of `eth10`.
        .filter(|line| line.ends_with('\n'))
        .filter_map(parse_line)
        .collect()
}

/// Parses an address that the kernel has printed as a number in the host's byte order.
fn ipv4(field: &str) -> Option<IpAddr> {
    let number = u32::from_str_radix(field, 16).ok()?;
    Some(Ipv4Addr::from(number.to_ne_bytes()).into())
}

fn ipv6(field: &str) -> Option<IpAddr> {
    let number = u128::from_str_radix(field, 16).ok()?;
    Some(Ipv6Addr::from_bits(number).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEADER: &str = "Iface Destination Gateway Flags RefCnt Use Metric Mask MTU Window IRTT\n";

    #[test]
    fn only_default_routes_give_a_gateway() {
        let ipv4 = [
            HEADER,
            &ipv4_line("eth0", "0.0.0.0/0", "192.0.2.1", 0),
            &ipv4_line("eth0", "10.0.0.0/8", "192.0.2.2", 0),
            &ipv4_line("ppp0", "0.0.0.0/0", "0.0.0.0", 0),
        ];
        let ipv6 = ipv6_line(0, 1, "eth0") + &ipv6_line(64, 2, "eth0");
        let mut routes = parse_table(ipv4.concat().as_bytes(), Route::parse_ipv4);
        routes.extend(parse_table(ipv6.as_bytes(), Route::parse_ipv6));
        let expected = ["192.0.2.1", "fe80::1"].map(|address| address.parse().unwrap());
        assert_eq!(gateways(&routes), expected.into());
    }

    #[test]
    fn default_routes_are_ordered_by_their_metric() {
        let table = [
            HEADER,
            &ipv4_line("tun0", "0.0.0.0/1", "10.8.0.1", 0),
            &ipv4_line("wwan0", "0.0.0.0/0", "192.168.2.1", -2),
            &ipv4_line("wlan0", "0.0.0.0/0", "192.168.1.1", 600),
            &ipv4_line("eth0", "0.0.0.0/0", "192.168.1.1", 100),
        ];
        let routes = parse_table(table.concat().as_bytes(), Route::parse_ipv4);
        assert_eq!(uplinks(routes), ["eth0", "wlan0", "wwan0"]);
    }

    #[test]
    fn an_odd_or_incomplete_line_does_not_affect_the_others() {
        let complete = ipv6_line(0, 1, "eth0");
        let cut_off = ipv6_line(0, 1, "eth10").replace("0\n", "");
        let table = [b"junk \xff\n", complete.as_bytes(), cut_off.as_bytes()].concat();
        assert_eq!(uplinks(parse_table(&table, Route::parse_ipv6)), ["eth0"]);
    }

    fn ipv4_line(interface: &str, prefix: &str, gateway: &str, metric: i32) -> String {
        let number = |address: Ipv4Addr| u32::from_ne_bytes(address.octets());
        let prefix: ipnet::Ipv4Net = prefix.parse().unwrap();
        let destination = number(prefix.addr());
        let mask = number(prefix.netmask());
        let gateway = number(gateway.parse().unwrap());
        format!(
            "{interface}\t{destination:08X}\t{gateway:08X}\t0003\t0\t0\t{metric}\t{mask:08X}\t0\t0\t0\n"
        )
    }

    /// Builds a line for a route through `fe80::HOST`.
    fn ipv6_line(length: u8, host: u8, interface: &str) -> String {
        let any = "0".repeat(32);
        format!(
            "{any} {length:02x} {any} 00 fe80{host:028x} 00000400 00000001 00000000 00000003 \
             {interface:>8}\n"
        )
    }
}
