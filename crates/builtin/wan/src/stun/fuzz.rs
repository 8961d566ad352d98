//! The `stun` fuzz target: only a complete response to our own request gives an address.

use std::net::IpAddr;

use super::{HEADER_LEN, StunBindingRequest};

/// The STUN request to which the responses in the fuzzer's seed corpus belong.
const REQUEST: StunBindingRequest = StunBindingRequest(*b"\0\x01\0\0\x21\x12\xa4\x42transaction1");

/// Fuzzes the STUN parser, treating the input both as a whole response and as the contents of one.
/// Returns whether the response has an address.
pub fn check(input: &[u8]) -> bool {
    check_round_trip(input);
    let Some(result) = read(input) else {
        return false;
    };
    assert_eq!(input.get(4..HEADER_LEN), REQUEST.0.get(4..));
    let length = input.get(2..).and_then(<[u8]>::first_chunk);
    let end = HEADER_LEN + usize::from(u16::from_be_bytes(*length.expect("a header")));
    // Over TCP the response arrives in pieces, and other data may follow it.
    assert_eq!(read(&input[..end]), Some(result));
    assert_eq!(read(&input[..end - 1]), None);
    if let Some(address) = result {
        let masked = masked(address);
        let mut windows = input[HEADER_LEN..end].windows(masked.len());
        assert!(windows.any(|window| window == masked));
    }
    result.is_some()
}

/// Checks that an address is found after an unknown attribute of any length.
fn check_round_trip(input: &[u8]) {
    let (family, address) = match (input.last_chunk::<16>(), input.last_chunk::<4>()) {
        (Some(octets), _) if input.len().is_multiple_of(2) => (2, IpAddr::from(*octets)),
        (_, Some(octets)) => (1, IpAddr::from(*octets)),
        _ => return,
    };
    let length = |value: &[u8]| u16::try_from(value.len()).expect("short").to_be_bytes();
    let unknown = input.get(..1_024).unwrap_or(input);
    let mut attributes = [&[0x80, 0x22], &length(unknown), unknown].concat();
    attributes.resize(attributes.len().next_multiple_of(4), 0);
    let value = [vec![0, family, 0, 0], masked(address)].concat();
    attributes.extend([&[0, 0x20], &length(&value), &value[..]].concat());
    let response = [&[1, 1], &length(&attributes), &REQUEST.0[4..], &attributes].concat();
    assert_eq!(read(&response), Some(Some(address)));
}

fn read(message: &[u8]) -> Option<Option<IpAddr>> {
    REQUEST.read(message).map(Result::ok)
}

/// Encodes an address as XOR-MAPPED-ADDRESS does (RFC 8489 §14.2).
fn masked(address: IpAddr) -> Vec<u8> {
    let octets = match address {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    };
    octets
        .iter()
        .zip(&REQUEST.0[4..])
        .map(|(octet, mask)| octet ^ mask)
        .collect()
}

#[cfg(test)]
#[path = "../../../../../fuzz/mutations.rs"]
mod mutations;

#[test]
fn mutated_responses_give_only_the_address_that_they_contain() {
    mutations::run("stun", 20_000, check);
}
