//! The presentation formats of obsolete and experimental types that BIND still accepts.

use std::net::{Ipv4Addr, Ipv6Addr};

use portolan_text::base64;

use super::cursor::{RdataParser, hex};
use super::entry::excerpt;
use super::name::{DecodedOctet, unescape};
use super::{ParseErrorKind, mnemonic, time};

/// Reads WKS: an address, a protocol and services (RFC 1035 §3.4.2).
pub(super) fn wks(data: &mut RdataParser<'_, '_>) -> Result<(), ParseErrorKind> {
    let address: Ipv4Addr = data.word("an IPv4 address", |text| text.parse().ok())?;
    let protocol = data.word("tcp, udp or the number of a protocol", mnemonic::protocol)?;
    data.out.extend_from_slice(&address.octets());
    data.out.push(protocol);
    bitmap(data, "a port number", mnemonic::port)
}

/// Reads NXT: the next name and types (RFC 2535 §5.2).
pub(super) fn nxt(data: &mut RdataParser<'_, '_>) -> Result<(), ParseErrorKind> {
    data.name()?;
    bitmap(data, "a record type from 1 to 127", |text| {
        let rtype = time::number(text).or_else(|| Some(mnemonic::rtype_of(text)?.0));
        rtype.filter(|rtype| (1..128).contains(rtype))
    })
}

/// Reads ATMA: an E.164 number after `+`, or an ATM end system address. Both may contain dots.
pub(super) fn atma(data: &mut RdataParser<'_, '_>) -> Result<(), ParseErrorKind> {
    let (format, address) = data.word("hexadecimal digits, or + and a number", |text| {
        let text = text.replace('.', "");
        let read = match text.strip_prefix('+') {
            Some(digits) if digits.bytes().all(|it| it.is_ascii_digit()) => (1, digits.into()),
            _ => (0, hex(&text)?),
        };
        Some(read).filter(|(_, address): &(u8, Vec<u8>)| !address.is_empty())
    })?;
    data.out.push(format);
    data.out.extend(address);
    Ok(())
}

/// Reads A6: a prefix length, the address suffix and the name of the prefix (RFC 2874 §3.1.3).
pub(super) fn a6(data: &mut RdataParser<'_, '_>) -> Result<(), ParseErrorKind> {
    let length = data.word("a prefix length up to 128", |text| {
        time::number::<u8>(text).filter(|length| *length <= 128)
    })?;
    data.out.push(length);
    if length < 128 {
        let address: Ipv6Addr = data.word("an IPv6 address", |text| text.parse().ok())?;
        let suffix = (address.to_bits() & (u128::MAX >> length)).to_be_bytes();
        data.out.extend(suffix.iter().skip(usize::from(length / 8)));
    }
    if length > 0 {
        data.name()?;
    }
    Ok(())
}

/// Reads SINK: meaning, coding, subcoding and optional data.
pub(super) fn sink(data: &mut RdataParser<'_, '_>) -> Result<(), ParseErrorKind> {
    for _ in 0..3 {
        let number = data.number("a number up to 255")?;
        data.out.push(number);
    }
    let text = data.join_remaining("")?;
    append_base64(data, &text)
}

/// Reads DOA: enterprise, type, location, media type, and data or `-`.
pub(super) fn doa(data: &mut RdataParser<'_, '_>) -> Result<(), ParseErrorKind> {
    for _ in 0..2 {
        let number: u32 = data.number("a number")?;
        data.out.extend_from_slice(&number.to_be_bytes());
    }
    let location = data.number("a number up to 255")?;
    data.out.push(location);
    let media_type: Vec<u8> = unescape(data.next("a media type in quotes")?.text)
        .map(|octet| octet.map(DecodedOctet::value))
        .collect::<Result<_, _>>()?;
    data.push_with_length(&media_type)?;
    match data.join_remaining("base 64 or -")?.as_str() {
        "-" => Ok(()),
        text => append_base64(data, text),
    }
}

fn append_base64(data: &mut RdataParser<'_, '_>, text: &str) -> Result<(), ParseErrorKind> {
    let octets = base64(text)
        .ok_or_else(|| ParseErrorKind::Expected("base 64", excerpt(text.as_bytes())))?;
    data.out.extend(octets);
    Ok(())
}

/// Reads the remaining tokens as bit numbers, and appends the shortest bitmap that contains them.
fn bitmap(
    data: &mut RdataParser<'_, '_>,
    expected: &'static str,
    read: impl Fn(&str) -> Option<u16>,
) -> Result<(), ParseErrorKind> {
    let start = data.out.len();
    while data.peek().is_some() {
        let bit = data.word(expected, &read)?;
        let index = start + usize::from(bit / 8);
        data.out.resize(data.out.len().max(index + 1), 0);
        if let Some(octet) = data.out.get_mut(index) {
            *octet |= 0x80 >> (bit % 8);
        }
    }
    Ok(())
}
