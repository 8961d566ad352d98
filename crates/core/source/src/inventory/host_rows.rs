//! Lets the rows of earlier items follow the addresses of this host.
//!
//! When an item is stored or passed on, the unspecified address of its family takes the place of each address
//! of the host. It is replaced again whenever the row is served.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use portolan_proto::Rdata;
use portolan_table::RecordRow;

/// Returns `rows` with the unspecified address in place of those of the `host`.
pub(super) fn generalize(rows: &[RecordRow], host: &[IpAddr]) -> Vec<RecordRow> {
    let mut general = rows.to_vec();
    for row in &mut general {
        match row.rdata.address().filter(|address| host.contains(address)) {
            Some(IpAddr::V4(_)) => row.rdata = Rdata::A(Ipv4Addr::UNSPECIFIED),
            Some(IpAddr::V6(_)) => row.rdata = Rdata::Aaaa(Ipv6Addr::UNSPECIFIED),
            None => {}
        }
    }
    general.dedup();
    general
}

/// Returns `rows` with the addresses of the `host` in place of the unspecified ones of their family.
pub(super) fn resolve(rows: &[RecordRow], host: &[IpAddr]) -> Vec<RecordRow> {
    let mut resolved = Vec::with_capacity(rows.len());
    for of_name in rows.chunk_by(|one, next| one.owner == next.owner) {
        let start = resolved.len();
        for row in of_name {
            match row
                .rdata
                .address()
                .filter(|address| address.is_unspecified() && row.is_active())
            {
                Some(family) => {
                    let addresses = host.iter().filter(|own| own.is_ipv4() == family.is_ipv4());
                    resolved.extend(addresses.map(|address| with_address(row, *address)));
                }
                None => resolved.push(row.clone()),
            }
        }

        // Without any row, clients would get the public address of the name.
        let first = &of_name[0];
        if resolved.len() == start {
            resolved.extend(host.iter().map(|address| with_address(first, *address)));
        }
        if resolved.len() == start {
            resolved.push(RecordRow::placeholder(first.owner.clone()));
        }
    }
    resolved
}

fn with_address(row: &RecordRow, address: IpAddr) -> RecordRow {
    RecordRow {
        rdata: address.into(),
        ..row.clone()
    }
}
