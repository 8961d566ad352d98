//! Access rules for outgoing zone transfers.

use std::net::IpAddr;

use ipnet::IpNet;
use portolan_proto::Name;

/// A rule that lists the clients which may transfer a set of zones.
#[derive(Clone, Debug)]
pub struct TransferRule {
    /// The rule applies to zones at or below these names.
    pub zones: Vec<Name>,
    /// The clients that may transfer those zones.
    pub clients: Vec<TransferClient>,
}

/// A client that is allowed to transfer zones, identified by network and TSIG key.
#[derive(Clone, Debug)]
pub struct TransferClient {
    /// The client's network; `None` for any address.
    pub network: Option<IpNet>,
    /// The TSIG key that the request must be signed with; `None` if none is required.
    pub key: Option<Name>,
}

/// Returns whether a client may transfer the zone `apex`. The rule with the closest zone decides,
/// and among equally close rules the first.
pub(super) fn is_allowed(
    rules: &[TransferRule],
    apex: &Name,
    client: IpAddr,
    key: Option<&Name>,
) -> bool {
    let closeness = |rule: &&TransferRule| {
        let zones = rule.zones.iter().filter(|zone| apex.is_within(zone));
        zones.map(|zone| 1 + zone.label_count()).max().unwrap_or(0)
    };
    // `max_by_key` returns the last maximum, so iterate in reverse.
    let closest = rules.iter().rev().max_by_key(closeness);
    let closest = closest.filter(|rule| closeness(rule) > 0);
    closest.is_some_and(|rule| {
        let mut clients = rule.clients.iter();
        clients.any(|known| {
            known
                .network
                .is_none_or(|network| network.contains(&client))
                && known.key.as_ref().is_none_or(|known| key == Some(known))
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rule(zone: &str, network: &str, key: &str) -> TransferRule {
        TransferRule {
            zones: vec![zone.parse().unwrap()],
            clients: vec![TransferClient {
                network: network.parse().ok(),
                key: key.parse().ok(),
            }],
        }
    }

    #[test]
    fn the_closest_zone_decides() {
        let rules = [
            rule(".", "192.0.2.1/32", ""),
            rule("a", "192.0.2.2/32", ""),
            rule("a", "", ""),
            rule("b.a", "", "k"),
        ];
        for (apex, client, key, expected) in [
            ("b", "192.0.2.1", "", true),
            ("b", "192.0.2.2", "", false),
            ("a", "192.0.2.1", "", false),
            ("a", "192.0.2.2", "k", true),
            ("c.a", "192.0.2.2", "", true),
            ("b.a", "192.0.2.2", "", false),
            ("b.a", "192.0.2.2", "j", false),
            ("x.b.a", "2001:db8::1", "k", true),
        ] {
            let key = key.parse().ok();
            let (apex, client) = (apex.parse().unwrap(), client.parse().unwrap());
            assert_eq!(
                is_allowed(&rules, &apex, client, key.as_ref()),
                expected,
                "{apex} {client}"
            );
        }
        assert!(!is_allowed(
            &rules[1..],
            &"b".parse().unwrap(),
            [192, 0, 2, 2].into(),
            None
        ));
    }
}
