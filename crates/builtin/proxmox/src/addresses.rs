//! Selects the addresses that a machine's name may have.

use std::net::{IpAddr, Ipv6Addr};

use portolan_clients::MacAddress;
use portolan_source::machines::is_usable;

use crate::cards::GuestConfig;

/// The maximum number of addresses of one guest.
pub(crate) const MAX_ADDRESSES: usize = 16;

/// Returns the reported addresses that are on the configured cards, and that last.
pub(crate) fn of_cards(reported: &[(MacAddress, IpAddr)], config: &GuestConfig) -> Vec<IpAddr> {
    let mut on_cards: Vec<_> = reported
        .iter()
        .filter(|(mac, _)| config.macs.contains(mac))
        .map(|(mac, address)| (*address, *mac))
        .collect();
    on_cards.sort_unstable();
    on_cards.dedup();

    let same_prefix = |(one, _): &(IpAddr, _), (next, _): &(IpAddr, _)| match (one, next) {
        (IpAddr::V6(one), IpAddr::V6(next)) => one.segments()[..4] == next.segments()[..4],
        _ => false,
    };
    let lasting = on_cards.chunk_by(same_prefix).flat_map(|of_prefix| {
        let lasts = |(address, mac): &&(IpAddr, MacAddress)| match address {
            IpAddr::V6(ipv6) if !config.addresses.contains(address) => {
                is_lasting(*ipv6, *mac, of_prefix.len() == 1)
            }
            _ => true,
        };
        of_prefix.iter().filter(lasts).map(|(address, _)| *address)
    });
    usable(lasting)
}

/// Returns the first addresses at which other hosts can reach a machine, in ascending order.
pub(crate) fn usable(addresses: impl IntoIterator<Item = IpAddr>) -> Vec<IpAddr> {
    let mut usable: Vec<_> = addresses
        .into_iter()
        .filter(|address| is_usable(*address))
        .collect();
    usable.sort_unstable();
    usable.dedup();
    usable.truncate(MAX_ADDRESSES);
    usable
}

/// Returns whether an address that is not configured will stay. Proxmox does not mark temporary addresses
/// (RFC 8981), and a global prefix changes whenever the provider likes.
fn is_lasting(
    address: Ipv6Addr,
    MacAddress([a, b, c, d, e, f]): MacAddress,
    is_alone: bool,
) -> bool {
    let [_, _, _, _, _, _, _, _, interface_id @ ..] = address.octets();
    // RFC 4291 appendix A
    let is_from_mac = interface_id == [a ^ 2, b, c, 0xff, 0xfe, d, e, f];
    let is_assigned = interface_id.starts_with(&[0; 4]);
    // A temporary address comes beside a stable one.
    address.is_unique_local() && (is_from_mac || is_assigned || is_alone)
}

#[cfg(test)]
mod tests {
    use super::*;

    const CARD: MacAddress = MacAddress([0xbc, 0x24, 0x11, 0, 1, 4]);

    #[test]
    fn only_addresses_on_a_configured_card_count() {
        let bridge = (MacAddress([2; 6]), [172, 17, 0, 1].into());
        let own = (CARD, [10, 0, 0, 5].into());
        assert_eq!(of_cards(&[bridge, own, own], &config()), [own.1]);
    }

    #[test]
    fn only_addresses_that_last_count() {
        for (reported, expected) in [
            ("169.254.1.1 127.0.0.1 0.0.0.0 fe80::1 10.0.0.5", "10.0.0.5"),
            (
                "2001:db8::be24:11ff:fe00:104 2001:db8::7 2001:db8::5",
                "2001:db8::5",
            ),
            (
                "fd00::be24:11ff:fe00:104 fd00::1:2:3:4 fd00::7",
                "fd00::7 fd00::be24:11ff:fe00:104",
            ),
            ("fd00::1:2:3:4 fd01::1:2:3:4 fd01::5:6:7:8", "fd00::1:2:3:4"),
        ] {
            let reported: Vec<_> = parse(reported)
                .into_iter()
                .map(|address| (CARD, address))
                .collect();
            assert_eq!(of_cards(&reported, &config()), parse(expected));
        }
    }

    #[test]
    fn the_number_of_addresses_is_limited() {
        let reported: Vec<_> = (1..=200)
            .map(|last| (CARD, [10, 0, 0, last].into()))
            .collect();
        assert_eq!(of_cards(&reported, &config()).len(), MAX_ADDRESSES);
    }

    fn config() -> GuestConfig {
        GuestConfig {
            macs: vec![CARD],
            addresses: parse("2001:db8::5"),
            ..GuestConfig::default()
        }
    }

    fn parse(texts: &str) -> Vec<IpAddr> {
        texts.split(' ').map(|text| text.parse().unwrap()).collect()
    }
}
