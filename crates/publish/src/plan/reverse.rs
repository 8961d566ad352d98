//! PTR records for the addresses that are wanted.

use std::net::IpAddr;

use portolan_feed::Wanted;
use portolan_feed::Wish;
use portolan_proto::Name;
use portolan_proto::Rdata;
use portolan_proto::Rtype;

use super::Settings;

/// Adds a wish for the reverse name of each address that others are told, if PTR is published
/// and that name is in one of the `zones`.
pub(crate) fn add_pointers(wanted: &mut Wanted, zones: &[Name], settings: &Settings) {
    if !settings.types.contains(&Rtype::PTR) {
        return;
    }
    let reverse = |value: &Rdata| {
        let address = match value {
            Rdata::A(v4) => IpAddr::V4(*v4),
            Rdata::Aaaa(v6) => IpAddr::V6(*v6),
            Rdata::Cname(_) | Rdata::Ptr(_) => return None,
        };
        let name = Name::reverse(address);
        (settings.networks.have(address) && zones.iter().any(|zone| name.is_within(zone)))
            .then_some(name)
    };
    for wishes in wanted.values_mut() {
        let named = wishes
            .iter()
            .filter(|wish| !wish.name.is_wildcard() && settings.scope.has(&wish.name));
        let pointers = named.flat_map(|wish| {
            wish.data.iter().filter_map(reverse).map(|name| Wish {
                name,
                data: vec![Rdata::Ptr(wish.name.clone())],
                ..wish.clone()
            })
        });
        *wishes = wishes.iter().cloned().chain(pointers).collect();
    }
}
