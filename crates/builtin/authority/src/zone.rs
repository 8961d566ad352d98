//! The `zone` directive: synthesizes zones that contain only the SOA and name servers. All other
//! records come from the block's local names.

mod setup;

use std::net::IpAddr;
use std::sync::Arc;

use anyhow::Context as _;
use portolan_corefile::location::ConfigLocation;
use portolan_corefile::position::Located;
use portolan_proto::{Class, Name, ReplyRecord, Rtype, Section};
use portolan_zone::{Zone, ZoneMap};
use tokio::sync::watch;

pub use self::setup::{FORM, SoaTimerSettings, SynthesizedZone, ZoneNameServer, setup};
use crate::directive_zones::{DirectiveZones, SerialSource};

/// Returns the zones of a block's `zone` directives, in order of precedence.
pub(crate) fn for_block(
    directives: &[Located<SynthesizedZone>],
) -> anyhow::Result<Vec<DirectiveZones>> {
    directives
        .iter()
        .map(|directive| {
            let mut zones = ZoneMap::default();
            for apex in directive.zones.iter().chain(&directive.aliases) {
                let records = records(directive, apex);
                // This can fail, because the mailbox name may have any length.
                let loaded = Zone::from_records(apex, records)
                    .with_context(|| ConfigLocation::directive("zone", directive).to_string())?;
                zones.insert(apex.clone(), Ok(Arc::new(loaded.zone)));
            }
            let (zones_tx, zones) = watch::channel(zones);
            Ok(DirectiveZones {
                source: directive.describe(),
                zones,
                serial_source: SerialSource::Clock,
                _origin: Arc::new(zones_tx),
            })
        })
        .collect()
}

/// Returns a block's alias zones, as pairs of the alias and the zone whose names it mirrors.
pub fn aliases(directives: &[Located<SynthesizedZone>]) -> Vec<(Name, Name)> {
    let mut pairs = Vec::new();
    for directive in directives {
        for alias in &directive.aliases {
            for zone in &directive.zones {
                pairs.push((alias.clone(), zone.clone()));
            }
        }
    }
    pairs
}

/// Returns a zone's SOA record, its NS records and the in-zone addresses of its name servers.
pub(crate) fn records(directive: &SynthesizedZone, apex: &Name) -> Vec<ReplyRecord> {
    let servers = directive.servers_of(apex);
    let record = |owner: &Name, rtype, ttl, rdata| ReplyRecord {
        section: Section::Answer,
        owner: owner.clone(),
        rtype,
        class: Class::IN,
        ttl,
        rdata,
    };
    let SoaTimerSettings {
        refresh,
        retry,
        expire,
        minimum,
    } = directive.times;
    let primary = servers.first().map_or(apex, |server| &server.name);
    let default = [b"\x0ahostmaster", apex.as_wire()].concat();
    let mailbox = directive
        .mailbox
        .as_ref()
        .map_or(&default[..], Name::as_wire);
    // The serial is assigned with the first version.
    let fields = [0, refresh, retry, expire, minimum].map(u32::to_be_bytes);
    let soa = [primary.as_wire(), mailbox, fields.as_flattened()].concat();
    let mut records = vec![record(apex, Rtype::SOA, minimum, soa)];
    for server in &servers {
        let name = server.name.as_wire().to_vec();
        records.push(record(apex, Rtype::NS, NS_TTL, name));
        if !server.name.is_within(apex) {
            continue;
        }
        records.extend(server.addresses.iter().map(|address| match address {
            IpAddr::V4(address) => record(&server.name, Rtype::A, NS_TTL, address.octets().into()),
            IpAddr::V6(address) => {
                record(&server.name, Rtype::AAAA, NS_TTL, address.octets().into())
            }
        }));
    }
    records
}

/// The TTL of the NS records and their addresses, in seconds.
const NS_TTL: u32 = 300;

/// Moves `name` from the zone `from` to the zone `to`. Returns `None` if it is not within `from`,
/// or if the result is too long.
pub fn rebase(name: &Name, from: &Name, to: &Name) -> Option<Name> {
    if !name.is_within(from) {
        return None;
    }
    let own_len = name.as_wire().len().checked_sub(from.as_wire().len())?;
    let own = name.as_wire().get(..own_len)?;
    Name::from_wire(&[own, to.as_wire()].concat()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_rebased_onto_another_zone() {
        let name = |text: &str| text.parse::<Name>().unwrap();
        let moved = |text| rebase(&name(text), &name("example.org"), &name("a.test"));
        assert_eq!(moved("x.y.example.org"), Some(name("x.y.a.test")));
        assert_eq!(moved("example.org"), Some(name("a.test")));
        assert_eq!(moved("example.com"), None);
    }
}
