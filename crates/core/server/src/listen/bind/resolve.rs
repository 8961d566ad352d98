//! Resolves the addresses and interfaces of `bind` directives to listen addresses.

use std::collections::BTreeMap;
use std::net::IpAddr;

use nix::net::if_::if_nametoindex;
use portolan_corefile::key::ServerBlockScheme;
use portolan_corefile::location::ConfigLocation;
use portolan_corefile::position::Located;
use portolan_host_network::{HostInterfaceAddress, interfaces};

use super::{BindDirective, BindTarget};
use crate::ListenAddr;

/// An error resolving `bind` directives to listen addresses.
#[derive(Debug, thiserror::Error)]
pub enum BindResolutionError {
    /// The kernel did not list the host's interfaces.
    #[error("cannot list the interfaces of this host")]
    Interfaces(#[from] std::io::Error),
    /// The `except` property removes every address that the `bind` directives name. Holds the
    /// location of the first directive.
    #[error("{0}: no address is left to listen on")]
    NoAddressLeft(ConfigLocation),
}

/// Returns the [listeners](listeners_among) for the addresses that the host has now.
pub fn listeners(
    bind: &[Located<BindDirective>],
    scheme: ServerBlockScheme,
    port: u16,
) -> Result<BTreeMap<ListenAddr, Option<ConfigLocation>>, BindResolutionError> {
    let interfaces = if bind.is_empty() {
        Vec::new()
    } else {
        interfaces()?
    };
    listeners_among(bind, scheme, port, &interfaces)
}

/// Returns the listen addresses of a server block on `port`, each with the location of the first
/// `bind` that names it. Without `bind`, that is the wildcard address. The result is empty while
/// the named interfaces have no addresses, and an error if `except` removes them all.
pub fn listeners_among(
    bind: &[Located<BindDirective>],
    scheme: ServerBlockScheme,
    port: u16,
    interfaces: &[HostInterfaceAddress],
) -> Result<BTreeMap<ListenAddr, Option<ConfigLocation>>, BindResolutionError> {
    if bind.is_empty() {
        let all = ListenAddr {
            ip: None,
            scope: 0,
            port,
            scheme,
        };
        return Ok(BTreeMap::from([(all, None)]));
    }
    let mut found = BTreeMap::new();
    let resolve = |targets: &[BindTarget]| -> Vec<ListenAddr> {
        targets
            .iter()
            .flat_map(|target| resolve(target, interfaces, scheme, port))
            .collect()
    };

    let mut is_every_target_resolved = true;
    for directive in bind {
        let is_resolved = |target| !resolve(std::slice::from_ref(target)).is_empty();
        is_every_target_resolved &= directive.addresses.iter().all(is_resolved);
        for address in resolve(&directive.addresses) {
            found
                .entry(address)
                .or_insert_with(|| Some(bind_location(directive)));
        }
    }
    for directive in bind {
        for address in resolve(&directive.except) {
            found.remove(&address);
        }
    }

    // A wildcard address already receives for the others of its family, and leaves them no port.
    let all: Vec<_> = found.keys().filter_map(|address| address.ip).collect();
    let is_covered_by_wildcard = |ip: IpAddr| {
        !ip.is_unspecified()
            && all
                .iter()
                .any(|other| other.is_unspecified() && other.is_ipv4() == ip.is_ipv4())
    };
    found.retain(|address, _| !address.ip.is_some_and(is_covered_by_wildcard));

    match bind.first() {
        Some(first) if found.is_empty() && is_every_target_resolved => {
            Err(BindResolutionError::NoAddressLeft(bind_location(first)))
        }
        _ => Ok(found),
    }
}

fn bind_location(directive: &Located<BindDirective>) -> ConfigLocation {
    ConfigLocation::directive("bind", directive)
}

/// Returns the listen addresses for one argument of `bind`.
fn resolve(
    target: &BindTarget,
    interfaces: &[HostInterfaceAddress],
    scheme: ServerBlockScheme,
    port: u16,
) -> Vec<ListenAddr> {
    let listen = |ip: IpAddr, scope: u32| ListenAddr {
        ip: Some(ip),
        scope,
        port,
        scheme,
    };
    match target {
        BindTarget::Address {
            address,
            scope: None,
        } => vec![listen(*address, 0)],
        BindTarget::Address {
            address,
            scope: Some(name),
        } => interface_index(name)
            .map(|index| listen(*address, index))
            .into_iter()
            .collect(),
        BindTarget::Interface(name) => interfaces
            .iter()
            .filter(|own| own.interface == *name)
            .map(|own| {
                let scope = is_link_local(own.address).then(|| interface_index(name));
                listen(own.address, scope.flatten().unwrap_or(0))
            })
            .collect(),
    }
}

/// Returns the index of an interface that is given by name or by number, if it exists.
pub fn interface_index(name: &str) -> Option<u32> {
    if_nametoindex(name).ok().or_else(|| name.parse().ok())
}

/// Returns whether `ip` is an IPv6 link-local address.
pub fn is_link_local(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V6(v6) if v6.is_unicast_link_local())
}

#[cfg(test)]
mod tests {
    use portolan_corefile::position::SourcePosition;

    use super::*;

    #[test]
    fn without_bind_every_address_is_served() {
        let all = listeners(&[], ServerBlockScheme::Dns, 54).unwrap();
        assert_eq!(
            all.keys().map(ToString::to_string).collect::<Vec<_>>(),
            [":54"]
        );
    }

    #[test]
    fn an_interface_resolves_to_its_addresses() {
        let all = listeners(&[bind("lo", &[])], ServerBlockScheme::Dns, 54).unwrap();
        assert!(
            all.keys()
                .any(|a| a.ip == Some("127.0.0.1".parse().unwrap())),
            "{all:?}"
        );
    }

    #[test]
    fn excluding_all_addresses_is_an_error_that_names_the_bind() {
        let error = listeners(&[bind("lo", &["lo"])], ServerBlockScheme::Dns, 54).unwrap_err();
        let expected = "plugin/bind: Corefile:1:1: no address is left to listen on";
        assert_eq!(format!("{error:#}"), expected);
    }

    #[test]
    fn an_interface_that_is_missing_has_no_listeners() {
        let all = listeners(&[bind("eth99", &[])], ServerBlockScheme::Dns, 54).unwrap();
        assert!(all.is_empty(), "{all:?}");
    }

    /// Returns a `bind` directive for one interface, with the interfaces in `except` excluded.
    fn bind(name: &str, except: &[&str]) -> Located<BindDirective> {
        let interface = |name: &&str| BindTarget::Interface((*name).to_owned());
        let bind = BindDirective {
            addresses: vec![interface(&name)],
            except: except.iter().map(interface).collect(),
        };
        Located::new(bind, &SourcePosition::start_of("Corefile"))
    }
}
