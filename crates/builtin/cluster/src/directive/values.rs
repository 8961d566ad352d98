//! Parsers for the values of the `cluster_…` properties and variables.
//!
//! Each function parses one text. Its error is the text that follows `invalid PROPERTY: `, for both
//! the file and the environment.

use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::time::Duration;

use ipnet::IpNet;
use portolan_corefile::address::split_host_port;
use portolan_corefile::duration::SignedDuration;
use portolan_corefile::setting::not_empty;
use portolan_corefile::words::parse_integer;
use portolan_expression::parse_range;
use portolan_text::words;

use crate::config::ClusterAddress;

/// The address of a cluster member to join (a seed), as written in the configuration, where its
/// port is optional.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClusterSeed {
    /// The IP address or host name.
    pub host: String,
    /// The port, or `None` for this member's cluster port.
    pub port: Option<u16>,
}

impl ClusterSeed {
    /// Parses `host`, `host:port`, `[v6]` or `[v6]:port`.
    fn parse(text: &str) -> Option<Self> {
        let address = text
            .strip_prefix('[')
            .and_then(|rest| rest.strip_suffix(']'))
            .unwrap_or(text);
        if address.parse::<IpAddr>().is_ok() {
            return Some(Self {
                host: address.to_owned(),
                port: None,
            });
        }
        let (host, port) = match split_host_port(text) {
            Ok((host, port)) if port.bytes().all(|octet| octet.is_ascii_digit()) => {
                (host, Some(port.parse().ok().filter(|port| *port > 0)?))
            }
            Ok(_) => return None,
            Err(_) => (text, None),
        };
        let is_host = host.parse::<IpAddr>().is_ok() || is_host_name(host);
        is_host.then(|| Self {
            host: host.to_owned(),
            port,
        })
    }
}

/// Parses the membership port, 1..=65535.
pub(super) fn port(text: &str) -> Result<u16, String> {
    let number = parse_integer(text).ok_or_else(|| text.to_owned())?;
    u16::try_from(number)
        .ok()
        .filter(|port| *port > 0)
        .ok_or_else(|| format!("cluster port must be between 1 and 65535, got {text}"))
}

/// Parses the discovery port. 0 selects the default.
pub(super) fn discovery_port(text: &str) -> Result<u16, String> {
    let port = parse_integer(text)
        .and_then(|port| u16::try_from(port).ok())
        .ok_or_else(|| text.to_owned())?;
    Ok(if port == 0 {
        DEFAULT_DISCOVERY_PORT
    } else {
        port
    })
}

/// Parses a list of seeds, ignoring empty items.
pub(super) fn seeds(text: &str) -> Result<Vec<ClusterSeed>, String> {
    words(text)
        .map(|seed| ClusterSeed::parse(seed).ok_or_else(|| format!("{seed} (host:port)")))
        .collect()
}

/// Parses the bind address, which must not be multicast or broadcast.
pub(super) fn bind_address(text: &str) -> Result<IpAddr, String> {
    text.parse::<IpAddr>()
        .ok()
        .filter(|address| !address.is_multicast() && *address != BROADCAST)
        .ok_or_else(|| format!("{text} (an address of this host, or 0.0.0.0 or ::)"))
}

/// Validates a member name: no whitespace, control characters or `#`.
pub(super) fn node_name(text: &str) -> Result<String, String> {
    let is_allowed = |c: char| !c.is_control() && !c.is_whitespace() && c != '#';
    if !text.is_empty() && text.len() <= MAX_NODE_NAME && text.chars().all(is_allowed) {
        return Ok(text.to_owned());
    }
    Err(format!(
        "{text:?} (1 to {MAX_NODE_NAME} bytes, without spaces and '#')"
    ))
}

/// Parses the advertised address, with an optional port.
pub(super) fn advertise_address(text: &str) -> Result<ClusterAddress, String> {
    let parsed = match text.parse::<SocketAddr>() {
        Ok(socket) if socket.port() > 0 => Some((socket.ip(), Some(socket.port()))),
        Ok(_) => None,
        Err(_) => text.parse().ok().map(|address| (address, None)),
    };
    let is_unicast = |address: &IpAddr| match address.to_canonical() {
        IpAddr::V4(address) => {
            !(address.is_unspecified() || address.is_multicast() || address.is_broadcast())
        }
        IpAddr::V6(address) => !(address.is_unspecified() || address.is_multicast()),
    };
    parsed
        .filter(|(address, _)| is_unicast(address))
        .map(|(address, port)| ClusterAddress { address, port })
        .ok_or_else(|| {
            format!("{text} (one address of this host, such as 192.0.2.1 or [2001:db8::1]:7946)")
        })
}

/// Validates a cluster label, which must be printable ASCII.
pub(super) fn label(text: &str) -> Result<String, String> {
    let printable = text.bytes().all(|octet| matches!(octet, b' '..=b'~'));
    if printable && LABEL_LENGTHS.contains(&text.len()) {
        return Ok(text.to_owned());
    }
    Err(format!(
        "{text:?} ({} to {} printable ASCII characters)",
        LABEL_LENGTHS.start(),
        LABEL_LENGTHS.end()
    ))
}

/// Parses a list of networks. A bare address is a single-host network.
pub(super) fn networks(text: &str) -> Result<Vec<IpNet>, String> {
    let networks = words(text).map(|item| {
        parse_range(item)
            .ok_or_else(|| format!("{item} (a network such as 192.0.2.0/24, or an address)"))
    });
    not_empty(text, networks.collect::<Result<_, _>>()?)
}

/// Parses the time for which the records of a failed member are kept, at most 24 h.
pub(super) fn dead_hold(text: &str) -> Result<Duration, String> {
    hold(text, Duration::from_secs(24 * 60 * 60), "24h")
}

/// Parses the time for which the records of a member that left are kept, at most 60 s.
pub(super) fn leave_hold(text: &str) -> Result<Duration, String> {
    hold(text, Duration::from_secs(60), "60s")
}

/// Parses the maximum number of records per member.
pub(super) fn max_records(text: &str) -> Result<usize, String> {
    parse_integer(text)
        .and_then(|number| usize::try_from(number).ok())
        .filter(|number| MAX_RECORDS.contains(number))
        .ok_or_else(|| {
            let min = MAX_RECORDS.start();
            let max = MAX_RECORDS.end();
            format!("{text} ({min} to {max})")
        })
}

/// Parses a duration from zero to `max`. `max_text` is that limit as shown in errors.
fn hold(text: &str, max: Duration, max_text: &str) -> Result<Duration, String> {
    let duration = SignedDuration::parse(text).map_err(|error| error.to_string())?;
    duration
        .non_negative()
        .filter(|duration| *duration <= max)
        .ok_or_else(|| format!("{text} (0s to {max_text})"))
}

/// The valid lengths of a cluster label, in octets.
const LABEL_LENGTHS: RangeInclusive<usize> = 1..=128;

/// The valid range of `cluster_max_records`.
const MAX_RECORDS: RangeInclusive<usize> = 1..=1_000_000;

/// The maximum length of a member name, in octets.
const MAX_NODE_NAME: usize = 128;

/// The limited broadcast address (RFC 919).
const BROADCAST: IpAddr = IpAddr::V4(std::net::Ipv4Addr::BROADCAST);

/// Returns whether `text` is a valid host name (RFC 1123 section 2.1), also allowing the
/// underscores that container names use. A name that ends in a number is treated as a mistyped
/// address.
fn is_host_name(text: &str) -> bool {
    let text = text.trim_suffix('.');
    let is_inner = |octet: u8| octet.is_ascii_alphanumeric() || matches!(octet, b'-' | b'_');
    let is_label = |label: &str| {
        let hyphen = label.starts_with('-') || label.ends_with('-');
        (1..=63).contains(&label.len()) && !hyphen && label.bytes().all(is_inner)
    };
    let last = text.rsplit('.').next().unwrap_or_default();
    let is_number = !last.is_empty() && last.bytes().all(|octet| octet.is_ascii_digit());
    text.len() <= 253 && !is_number && text.split('.').all(is_label)
}

pub(super) const DEFAULT_DISCOVERY_PORT: u16 = 8889;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_are_hosts_with_an_optional_port() {
        let seed = |host: &str, port| ClusterSeed {
            host: host.to_owned(),
            port,
        };
        assert_eq!(
            seeds("192.0.2.1:7946, node2:1, node3 ,[2001:db8::1]:7,2001:db8::2 node4,"),
            Ok(vec![
                seed("192.0.2.1", Some(7946)),
                seed("node2", Some(1)),
                seed("node3", None),
                seed("2001:db8::1", Some(7)),
                seed("2001:db8::2", None),
                seed("node4", None),
            ])
        );
        for bad in [
            "node:0",
            "node:port",
            "node:99999",
            "tcp://node:1",
            "a:b:c",
            ":1",
            "node:",
            "node:+1",
            "node:-1",
            "node:1.5",
            "node:0x1",
            "node:7946:7946",
            "http://node",
            "node/24",
            "192.0.2.0/24",
            "192.0.2.300",
            "192.0.2",
            "192.0.2.1.1:7946",
            "[2001:db8::1",
            "2001:db8::1]:1",
            "2001:db8::g",
            "user@node",
            "node..lan",
            ".lan",
            "*.lan",
            "-node",
            "node-",
            "n\u{f6}de",
            "{$SEEDS}",
        ] {
            assert_eq!(seeds(bad), Err(format!("{bad} (host:port)")), "{bad}");
        }
        let long = format!("{}.lan", "x".repeat(64));
        assert_eq!(seeds(&long), Err(format!("{long} (host:port)")));
        for good in [
            "a,",
            ",b",
            "tasks.joyride",
            "node_1.lan.",
            "7946.lan:1",
            "[2001:db8::1]",
        ] {
            assert_eq!(seeds(good).map(|seeds| seeds.len()), Ok(1), "{good}");
        }
    }

    #[test]
    fn an_advertised_address_has_an_optional_port() {
        for (text, address, port) in [
            ("192.0.2.1", "192.0.2.1", None),
            ("192.0.2.1:7", "192.0.2.1", Some(7)),
            ("2001:db8::1", "2001:db8::1", None),
            ("[2001:db8::1]:65535", "2001:db8::1", Some(65535)),
            ("127.0.0.1:7946", "127.0.0.1", Some(7946)),
        ] {
            let address = address.parse().expect("an address");
            assert_eq!(
                advertise_address(text),
                Ok(ClusterAddress { address, port }),
                "{text}"
            );
        }
        for bad in [
            "node",
            "node:7946",
            "192.0.2.1:0",
            "192.0.2.1:65536",
            "192.0.2.1/24",
            "192.0.2.1,192.0.2.2",
            "0.0.0.0",
            "0.0.0.0:7946",
            "::",
            "::ffff:0.0.0.0",
            "224.0.0.1",
            "255.255.255.255",
            "[ff02::1]:7946",
        ] {
            assert!(advertise_address(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_label_is_short_printable_text() {
        let longest = "x".repeat(128);
        for good in ["home", "a b ~!", longest.as_str()] {
            assert_eq!(label(good).as_deref(), Ok(good));
        }
        for bad in ["", "a\tb", "a\u{7f}", "caf\u{e9}", &"x".repeat(129)] {
            assert!(label(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn networks_have_commas_or_spaces_between_them() {
        let shown = |text: &str| {
            networks(text).map(|networks| networks.iter().map(ToString::to_string).collect())
        };
        assert_eq!(
            shown("192.0.2.0/24,198.51.100.7  2001:db8::1/32 ,2001:db8::1"),
            Ok(vec![
                "192.0.2.0/24".to_owned(),
                "198.51.100.7/32".to_owned(),
                "2001:db8::/32".to_owned(),
                "2001:db8::1/128".to_owned(),
            ])
        );
        for bad in ["192.0.2.0/33", "x", "192.0.2.0/24,x", "", " , "] {
            assert!(networks(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn a_member_name_must_be_printable() {
        for good in ["node-1", "host.example.org", "é"] {
            assert_eq!(node_name(good), Ok(good.to_owned()));
        }
        for bad in ["", "a b", "a#1", "a\n", &"x".repeat(129)] {
            assert!(node_name(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn a_bind_address_must_not_be_multicast_or_broadcast() {
        for good in ["0.0.0.0", "::", "192.0.2.1", "::1"] {
            assert!(bind_address(good).is_ok(), "{good}");
        }
        for bad in ["224.0.0.1", "ff02::1", "255.255.255.255", "node1", ""] {
            assert!(bind_address(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn hold_durations_have_an_upper_limit() {
        for (text, expected) in [("0", 0), ("0s", 0), ("1m", 60_000), ("400ms", 400)] {
            assert_eq!(leave_hold(text), Ok(Duration::from_millis(expected)));
        }
        assert_eq!(dead_hold("24h"), Ok(Duration::from_secs(86_400)));
        for (text, problem) in [
            ("60001ms", "60001ms (0s to 60s)"),
            ("-1s", "-1s (0s to 60s)"),
            ("5", "time: missing unit in duration \"5\" (as in \"5s\")"),
        ] {
            assert_eq!(leave_hold(text), Err(problem.to_owned()));
        }
        let problem = "24h1ns (0s to 24h)".to_owned();
        assert_eq!(dead_hold("24h1ns"), Err(problem));
    }

    #[test]
    fn max_records_is_between_one_and_a_million() {
        assert_eq!(
            (max_records("1"), max_records("1000000")),
            (Ok(1), Ok(1_000_000))
        );
        for bad in ["0", "1000001", "-1", "x", ""] {
            assert_eq!(max_records(bad), Err(format!("{bad} (1 to 1000000)")));
        }
    }
}
