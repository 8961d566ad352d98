//! Where `bind` says to listen: interfaces to addresses.

use std::collections::BTreeMap;
use std::net::IpAddr;

use anyhow::Context as _;
use nix::ifaddrs::{InterfaceAddress, getifaddrs};
use nix::net::if_::if_nametoindex;
use nix::sys::socket::SockaddrStorage;
use portolan_config::{Bind, BindTarget, Located, Scheme};
use portolan_forward::OwnAddress;
use portolan_proto::Name;
use portolan_server::{self as server, ListenAddr};

use crate::place::Place;

/// The listeners of a server block on `port`: all addresses of the host
/// without a `bind`, else those it names as they are now, each with the first
/// `bind` that names it.
pub(crate) fn listeners(
    bind: &[Located<Bind>],
    scheme: Scheme,
    port: u16,
) -> anyhow::Result<BTreeMap<ListenAddr, Option<Place>>> {
    let with_scheme = |address: ListenAddr| ListenAddr {
        scheme: match scheme {
            Scheme::Dns => server::Scheme::Dns,
            Scheme::Https => server::Scheme::Https,
            Scheme::Tls => server::Scheme::Tls,
            Scheme::Quic => server::Scheme::Quic,
        },
        ..address
    };
    if bind.is_empty() {
        let all = ListenAddr {
            ip: None,
            scope: 0,
            port,
            scheme: server::Scheme::Dns,
        };
        return Ok(BTreeMap::from([(with_scheme(all), None)]));
    }
    let interfaces = interfaces()?;
    let mut found = BTreeMap::new();
    let resolve = |directive: &Located<Bind>, targets: &[BindTarget]| {
        resolve_all(targets, &interfaces, port).with_context(|| place(directive).to_string())
    };
    for directive in bind {
        for address in resolve(directive, &directive.addresses)? {
            let first = || Some(place(directive));
            found.entry(with_scheme(address)).or_insert_with(first);
        }
    }
    for directive in bind {
        for address in resolve(directive, &directive.except)? {
            found.remove(&with_scheme(address));
        }
    }
    match bind.first() {
        Some(first) if found.is_empty() => {
            anyhow::bail!("{}: no address is left to listen on", place(first))
        }
        _ => Ok(found),
    }
}

/// A zone at a port, as the key of a server block has it.
pub(crate) fn key(scheme: &str, zone: &Name, port: u16) -> String {
    match scheme {
        "dns" => format!("{zone}:{port}"),
        _ => format!("{scheme}://{zone}:{port}"),
    }
}

/// Where a `bind` stands.
fn place(directive: &Located<Bind>) -> Place {
    Place::of("bind", directive)
}

/// The addresses that the words of a `bind` stand for.
fn resolve_all(
    targets: &[BindTarget],
    interfaces: &[OwnAddress],
    port: u16,
) -> anyhow::Result<Vec<ListenAddr>> {
    let mut all = Vec::new();
    for target in targets {
        all.extend(resolve(target, interfaces, port)?);
    }
    Ok(all)
}

/// The addresses that one word of `bind` stands for.
fn resolve(
    target: &BindTarget,
    interfaces: &[OwnAddress],
    port: u16,
) -> anyhow::Result<Vec<ListenAddr>> {
    let listen = |ip: IpAddr, scope: u32| ListenAddr {
        ip: Some(ip),
        scope,
        port,
        scheme: server::Scheme::Dns,
    };
    match target {
        BindTarget::Address {
            address,
            scope: None,
        } => Ok(vec![listen(*address, 0)]),
        BindTarget::Address {
            address,
            scope: Some(name),
        } => {
            let index = match name.parse() {
                Ok(index) => index,
                Err(_) => if_nametoindex(name.as_str())
                    .with_context(|| format!("no interface {name:?}"))?,
            };
            Ok(vec![listen(*address, index)])
        }
        BindTarget::Interface(name) => {
            let found: Vec<_> = interfaces
                .iter()
                .filter(|own| own.interface == *name)
                .map(|own| {
                    let index = || if_nametoindex(own.interface.as_str()).unwrap_or(0);
                    let scope = is_link_local(own.address).then(index);
                    listen(own.address, scope.unwrap_or(0))
                })
                .collect();
            anyhow::ensure!(
                !found.is_empty(),
                "not a valid IP address or interface name: {name:?}"
            );
            Ok(found)
        }
    }
}

/// Every address of every interface.
pub(crate) fn interfaces() -> anyhow::Result<Vec<OwnAddress>> {
    let all = getifaddrs().context("cannot list the interfaces of this host")?;
    let own = |interface: InterfaceAddress| {
        let address = ip(&interface.address?)?;
        let prefix = match interface.netmask.as_ref().and_then(ip) {
            Some(IpAddr::V4(mask)) => mask.to_bits().count_ones(),
            Some(IpAddr::V6(mask)) => mask.to_bits().count_ones(),
            None => u32::from(u8::MAX),
        };
        let longest = if address.is_ipv4() { 32 } else { 128 };
        Some(OwnAddress {
            interface: interface.interface_name,
            address,
            prefix: u8::try_from(prefix).map_or(longest, |prefix| prefix.min(longest)),
        })
    };
    Ok(all.filter_map(own).collect())
}

/// The IP address in an address of any kind.
fn ip(address: &SockaddrStorage) -> Option<IpAddr> {
    let v4 = address.as_sockaddr_in().map(|v4| IpAddr::from(v4.ip()));
    let v6 = address.as_sockaddr_in6().map(|v6| IpAddr::from(v6.ip()));
    v4.or(v6)
}

/// Whether an address is meaningful only on its own link.
fn is_link_local(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V6(v6) if v6.is_unicast_link_local())
}

/// The address that the data of an A or AAAA record is.
pub(crate) fn of_rdata(rdata: &[u8]) -> Option<IpAddr> {
    let v4 = <[u8; 4]>::try_from(rdata).map(IpAddr::from);
    v4.or_else(|_| <[u8; 16]>::try_from(rdata).map(IpAddr::from))
        .ok()
}

#[cfg(test)]
mod tests {
    use portolan_config::Position;

    use super::*;

    #[test]
    fn without_bind_every_address_is_served() {
        let all = listeners(&[], Scheme::Dns, 54).unwrap();
        assert_eq!(
            all.keys().map(ToString::to_string).collect::<Vec<_>>(),
            [":54"]
        );
    }

    #[test]
    fn an_interface_stands_for_its_addresses() {
        let all = listeners(&[bind("lo", &[])], Scheme::Dns, 54).unwrap();
        assert!(
            all.keys()
                .any(|a| a.ip == Some("127.0.0.1".parse().unwrap())),
            "{all:?}"
        );
    }

    #[test]
    fn what_cannot_be_listened_on_names_its_bind() {
        for (bind, expected) in [
            (
                bind("eth99", &[]),
                "plugin/bind: Corefile:1:1: not a valid IP address or interface name: \"eth99\"",
            ),
            (
                bind("lo", &["lo"]),
                "plugin/bind: Corefile:1:1: no address is left to listen on",
            ),
        ] {
            let error = listeners(&[bind], Scheme::Dns, 54).unwrap_err();
            assert_eq!(format!("{error:#}"), expected);
        }
    }

    /// A `bind` with one interface, and those it leaves out.
    fn bind(name: &str, except: &[&str]) -> Located<Bind> {
        let interface = |name: &&str| BindTarget::Interface((*name).to_owned());
        let bind = Bind {
            addresses: vec![interface(&name)],
            except: except.iter().map(interface).collect(),
        };
        Located::new(bind, &Position::start_of("Corefile"))
    }
}
