//! PTR records for the addresses that are wanted.

use std::collections::BTreeSet;
use std::net::IpAddr;

use portolan_feed::Wanted;
use portolan_feed::Wish;
use portolan_proto::Name;
use portolan_proto::Rdata;
use portolan_proto::Rtype;

use super::Kept;
use super::Op;
use super::Plan;
use super::Settings;
use super::State;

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

/// The names that a publisher is asked for, and that have no address yet.
pub(crate) fn waiting<'w>(wanted: &'w Wanted, publisher: &str) -> BTreeSet<&'w Name> {
    let all = wanted
        .values()
        .flat_map(|wishes| wishes.iter())
        .filter(|wish| wish.is_for(publisher));
    let empty = all.clone().filter(|wish| wish.data.is_empty());
    let mut names: BTreeSet<&Name> = empty.map(|wish| &wish.name).collect();
    for wish in all.filter(|wish| !wish.data.is_empty()) {
        names.remove(&wish.name);
    }
    names
}

/// Leaves out deletions of pointers to `waiting` names, whose addresses stay too.
pub(crate) fn keep_pointers(plan: &mut Plan, waiting: &BTreeSet<&Name>) {
    let waits = |value: &Rdata| matches!(value, Rdata::Ptr(name) if waiting.contains(name));
    plan.keep(|change| {
        let mut values = change.values().flat_map(|(_, set)| &set.data);
        (change.op() == Op::Delete && values.any(waits)).then(|| Kept {
            state: State::Waiting,
            why: "the name that it points to has no address yet".to_owned(),
        })
    });
}
