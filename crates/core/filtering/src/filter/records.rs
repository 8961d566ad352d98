//! Reads the addresses of a response without an allocation.

use std::iter::from_fn;
use std::net::IpAddr;

use portolan_proto::{Rtype, address_from_rdata};

/// The keys of the SVCB parameters `ipv4hint` and `ipv6hint` (RFC 9460 §14.3.2).
const IPV4_HINT: u16 = 4;
const IPV6_HINT: u16 = 6;

/// Iterates over the addresses that a client may connect to because of a record, in canonical form.
#[inline]
pub(super) fn addresses(rtype: Rtype, rdata: &[u8]) -> impl Iterator<Item = IpAddr> {
    let whole = matches!(rtype, Rtype::A | Rtype::AAAA).then_some(rdata);
    let parameters = matches!(rtype, Rtype::SVCB | Rtype::HTTPS).then_some(rdata);
    let hints = address_hints(parameters.and_then(svcb_parameters).unwrap_or_default());
    whole
        .into_iter()
        .chain(hints)
        .filter_map(address_from_rdata)
        .map(|address| address.to_canonical())
}

/// Skips the priority and the uncompressed target name of an SVCB record (RFC 9460 §2.2).
fn svcb_parameters(rdata: &[u8]) -> Option<&[u8]> {
    let mut rest = rdata.get(2..)?;
    loop {
        let (&length, after) = rest.split_first()?;
        rest = after.get(usize::from(length)..)?;
        if length == 0 {
            return Some(rest);
        }
    }
}

#[inline]
fn address_hints(mut parameters: &[u8]) -> impl Iterator<Item = &[u8]> {
    let hint_lists = from_fn(move || {
        let (&[k0, k1, l0, l1], rest) = parameters.split_first_chunk()?;
        let (value, following) = rest.split_at_checked(u16::from_be_bytes([l0, l1]).into())?;
        parameters = following;
        let address_len = match u16::from_be_bytes([k0, k1]) {
            IPV4_HINT => Some(4),
            IPV6_HINT => Some(16),
            _ => None,
        };
        Some(address_len.map(|len| value.chunks_exact(len)))
    });
    hint_lists.flatten().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hints_of_both_families_are_found() {
        let rdata = [
            &b"\0\x01\x01a\0"[..],
            b"\0\x01\0\x03\x02h2",
            b"\0\x04\0\x08\xc0\0\x02\x01\x0a\0\0\x01",
            b"\0\x06\0\x10\0\0\0\0\0\0\0\0\0\0\xff\xff\x7f\0\0\x01",
        ]
        .concat();
        let found = addresses(Rtype::HTTPS, &rdata).map(|it| it.to_string());
        assert_eq!(
            Vec::from_iter(found),
            ["192.0.2.1", "10.0.0.1", "127.0.0.1"]
        );
        assert_eq!(addresses(Rtype::TXT, &rdata).count(), 0);
        for length in 0..rdata.len() {
            assert!(addresses(Rtype::SVCB, &rdata[..length]).count() < 3);
        }
    }
}
