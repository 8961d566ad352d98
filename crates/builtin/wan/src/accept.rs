//! Validation of candidates for the public address.

use std::net::{IpAddr, Ipv6Addr};

use portolan_proto::{is_global, is_shared};
use portolan_targets::{InterfaceAddress, PublicAddresses, WanDiscoverySettings};

/// Validates the public address that a lookup server reported for this host. Returns the address to
/// use (for IPv6, a stable one with any configured host suffix), or the reason for rejecting it.
pub(crate) fn accept(
    seen: IpAddr,
    settings: &WanDiscoverySettings,
    host: &[InterfaceAddress],
) -> Result<IpAddr, &'static str> {
    if seen.is_unspecified() || seen.is_multicast() {
        return Err("not a unicast address");
    }
    if !(settings.allows_private || is_global(seen)) {
        return Err("not globally reachable ('allow_private' accepts it)");
    }
    match seen {
        IpAddr::V4(_) if !settings.allows_private && is_behind_carrier(host) => {
            Err("shared with others by carrier-grade NAT")
        }
        IpAddr::V4(_) => Ok(seen),
        IpAddr::V6(v6) => {
            let stable = stable(v6, host)
                .ok_or("temporary or deprecated, and its prefix has no stable address")?;
            let public = PublicAddresses {
                v4: None,
                v6: Some(stable),
                prefix: settings.prefix,
            };
            Ok(settings
                .suffix
                .and_then(|suffix| public.with_host(suffix))
                .unwrap_or(stable)
                .into())
        }
    }
}

/// Returns whether the interface of the default route has a carrier-grade NAT address (RFC 6598).
fn is_behind_carrier(host: &[InterfaceAddress]) -> bool {
    let Some(routed) = host.iter().find(|it| it.is_routed && it.address.is_ipv4()) else {
        return false;
    };
    host.iter()
        .filter(|own| own.interface == routed.interface)
        .any(|own| matches!(own.address, IpAddr::V4(v4) if is_shared(v4)))
}

/// Returns `seen`, or a stable address in the same /64 if `seen` is temporary or deprecated (RFC
/// 8981). Returns `None` if there is no such address.
fn stable(seen: Ipv6Addr, host: &[InterfaceAddress]) -> Option<Ipv6Addr> {
    if !host.iter().any(|it| it.address == seen && !it.is_stable) {
        return Some(seen);
    }
    let neighbors = host.iter().filter_map(|it| match it.address {
        IpAddr::V6(v6) if it.is_stable && v6.to_bits() >> 64 == seen.to_bits() >> 64 => Some(v6),
        _ => None,
    });
    neighbors.min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_globally_reachable_addresses_are_accepted() {
        let refused = "0.0.0.0 10.0.0.1 100.64.0.1 127.0.0.1 169.254.0.1 172.31.0.1 192.0.0.9 192.0.2.1 \
                       192.88.99.1 192.168.1.2 198.19.0.1 198.51.100.1 203.0.113.1 240.0.0.1 \
                       ::ffff:1.2.3.4 fd00::1 2001:1ff::1 2001:db8::1 2002::1 3fff:fff::1";
        for address in refused.split(' ') {
            assert_eq!(accepted(address, &[]), None, "{address}");
        }
        for address in ["1.2.3.4", "100.128.0.1", "2001:200::1", "3fff:1000::1"] {
            assert_eq!(accepted(address, &[]).as_deref(), Some(address));
        }
    }

    #[test]
    fn carrier_grade_nat_matters_only_on_the_default_route() {
        assert!(accepted("1.2.3.4", &[("100.64.0.2", "eth0", true)]).is_none());
        assert!(
            accepted(
                "1.2.3.4",
                &[("10.0.0.2", "eth0", true), ("100.64.0.2", "vpn0", true)]
            )
            .is_some()
        );
    }

    #[test]
    fn a_temporary_address_is_replaced_by_the_stable_one_of_its_prefix() {
        let host = [
            ("3000::77", "eth0", false),
            ("3001::77", "eth0", false),
            ("3000::1", "eth0", true),
        ];
        assert_eq!(accepted("3000::77", &host).as_deref(), Some("3000::1"));
        assert_eq!(accepted("3001::77", &host), None);
    }

    /// Returns the accepted address on a host whose default route uses `eth0`.
    fn accepted(seen: &str, host: &[(&str, &str, bool)]) -> Option<String> {
        let host = host
            .iter()
            .map(|&(address, interface, is_stable)| InterfaceAddress {
                address: address.parse().unwrap(),
                interface: interface.into(),
                is_stable,
                is_routed: interface == "eth0",
            });
        let taken = accept(
            seen.parse().unwrap(),
            &WanDiscoverySettings::default(),
            &host.collect::<Vec<_>>(),
        );
        taken.ok().map(|it| it.to_string())
    }
}
