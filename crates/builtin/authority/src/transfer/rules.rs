//! Access rules for outgoing zone transfers.

use std::net::IpAddr;

use portolan_proto::Name;

use super::setup::{TransferClients, TransferSettings};

/// Returns whether a client may transfer the zone `apex`. The directive with the closest zone
/// decides, and among equally close directives the first.
pub(super) fn is_allowed(
    rules: &[TransferSettings],
    apex: &Name,
    client: IpAddr,
    key: Option<&Name>,
) -> bool {
    let closeness = |rule: &&TransferSettings| {
        rule.zones
            .iter()
            .filter(|zone| apex.is_within(zone))
            .map(|zone| 1 + zone.label_count())
            .max()
            .unwrap_or(0)
    };
    // `max_by_key` returns the last maximum, so iterate in reverse.
    let closest = rules
        .iter()
        .rev()
        .max_by_key(closeness)
        .filter(|rule| closeness(rule) > 0);
    let Some(rule) = closest else {
        return false;
    };

    rule.to.iter().any(|grant| {
        let is_listed = match grant.clients {
            TransferClients::Any => true,
            TransferClients::Network(network) => network.contains(&client),
            TransferClients::Server(server) => server.ip() == client,
        };
        is_listed && grant.key.as_deref().is_none_or(|known| key == Some(known))
    })
}

#[cfg(test)]
mod tests {
    use portolan_corefile::position::{Located, SourcePosition};

    use super::*;
    use crate::transfer::TransferGrant;

    fn rule(zone: &str, network: &str, key: &str) -> TransferSettings {
        let position = SourcePosition::start_of("Corefile");
        TransferSettings {
            zones: vec![zone.parse().unwrap()],
            to: vec![TransferGrant {
                clients: network
                    .parse()
                    .map_or(TransferClients::Any, TransferClients::Network),
                key: key.parse().ok().map(|key| Located::new(key, &position)),
            }],
            source: None,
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
            let apex = apex.parse().unwrap();
            let client = client.parse().unwrap();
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
