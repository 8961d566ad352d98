//! Parsers for record types that have their own presentation format.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use portolan_proto::Rtype;
use portolan_text::base64;

use super::cursor::{RdataParser, hex};
use super::entry::excerpt;
use super::{ParseErrorKind, rare, time};

/// Parses the RDATA of a type that has its own presentation format.
pub(crate) fn read(rtype: Rtype, data: &mut RdataParser<'_, '_>) -> Result<(), ParseErrorKind> {
    match rtype.0 {
        11 => rare::wks(data),
        22 => nsap(data),
        29 => location(data),
        30 => rare::nxt(data),
        34 => rare::atma(data),
        38 => rare::a6(data),
        40 => rare::sink(data),
        42 => prefixes(data),
        45 => ipsec_key(data),
        55 => host_identity(data),
        259 => rare::doa(data),
        260 => relay(data),
        _ => Err(ParseErrorKind::UnknownForm(rtype)),
    }
}

/// Parses NSAP: `0x` followed by hexadecimal digits, with dots anywhere (RFC 1706 §6).
fn nsap(data: &mut RdataParser<'_, '_>) -> Result<(), ParseErrorKind> {
    let octets = data.word("0x and hexadecimal digits", |text| {
        let digits = text
            .strip_prefix("0x")
            .or_else(|| text.strip_prefix("0X"))?;
        hex(&digits.replace('.', ""))
    })?;
    data.out.extend_from_slice(&octets);
    Ok(())
}

/// Parses LOC: latitude, longitude, altitude, size and precisions (RFC 1876 §3).
fn location(data: &mut RdataParser<'_, '_>) -> Result<(), ParseErrorKind> {
    let latitude = angle(data, "a latitude such as 52 22 23 N", ["N", "S"], 90)?;
    let longitude = angle(data, "a longitude such as 4 53 32 E", ["E", "W"], 180)?;
    let metres = |text: &str| decimal(text.trim_suffix(['m', 'M']), 2);
    let altitude = data.word("an altitude such as 10m", |text| {
        // The altitude is measured from 100 km below the reference spheroid.
        u32::try_from(metres(text)? + 10_000_000).ok()
    })?;
    // The defaults of RFC 1876 §3: 1 m, 10 km and 10 m.
    let mut sizes = [0x12, 0x16, 0x13];
    for size in &mut sizes {
        if data.peek().is_some() {
            *size = data.word("a size such as 10m", |text| power(metres(text)?))?;
        }
    }
    data.out.push(0);
    data.out.extend_from_slice(&sizes);
    for number in [latitude, longitude, altitude] {
        data.out.extend_from_slice(&number.to_be_bytes());
    }
    Ok(())
}

/// Parses degrees, minutes, seconds and one of `directions` (`[positive, negative]`). Returns
/// thousandths of an arcsecond, offset by 2^31.
fn angle(
    data: &mut RdataParser<'_, '_>,
    expected: &'static str,
    directions: [&str; 2],
    max_degrees: i64,
) -> Result<u32, ParseErrorKind> {
    let mut total = 0;
    for (unit, decimals, limit) in [
        (3_600_000, 0, max_degrees + 1),
        (60_000, 0, 60),
        (1, 3, 60_000),
    ] {
        if directions
            .iter()
            .any(|d| data.peek().is_some_and(|token| token.is(d)))
        {
            break;
        }
        total += unit
            * data.word(expected, |text| {
                decimal(text, decimals).filter(|number| (0..limit).contains(number))
            })?;
    }
    let is_negative = data.word(expected, |text| {
        directions.iter().position(|d| d.eq_ignore_ascii_case(text))
    })? == 1;
    if total > max_degrees * 3_600_000 {
        return Err(ParseErrorKind::Missing(expected));
    }
    let offset = if is_negative { -total } else { total };
    u32::try_from((1 << 31) + offset).map_err(|_| ParseErrorKind::Missing(expected))
}

/// Parses a fixed-point number with up to `decimals` fractional digits, scaled to an integer.
fn decimal(text: &str, decimals: u32) -> Option<i64> {
    let (sign, text) = match text.strip_prefix('-') {
        Some(text) => (-1, text),
        None => (1, text),
    };
    let (whole, part) = text.split_once('.').unwrap_or((text, ""));
    let length = u32::try_from(part.len())
        .ok()
        .filter(|length| *length <= decimals)?;
    let part = if part.is_empty() {
        0
    } else {
        time::number::<i64>(part)?
    };
    let whole = i64::from(time::number::<u32>(whole)?);
    Some(sign * (whole * 10_i64.pow(decimals) + part * 10_i64.pow(decimals - length)))
}

/// Encodes centimetres as a mantissa and a power of ten (RFC 1876 §2).
fn power(centimetres: i64) -> Option<u8> {
    let mut digit = u64::try_from(centimetres).ok()?;
    let mut exponent = 0;
    while digit > 9 {
        digit /= 10;
        exponent += 1;
    }
    if exponent > 9 {
        return None;
    }
    u8::try_from(digit << 4 | exponent).ok()
}

/// Parses APL: prefixes such as `!1:192.0.2.0/24` (RFC 3123 §5).
fn prefixes(data: &mut RdataParser<'_, '_>) -> Result<(), ParseErrorKind> {
    while data.peek().is_some() {
        let octets = data.word("a prefix such as 1:192.0.2.0/24", prefix)?;
        data.out.extend_from_slice(&octets);
    }
    Ok(())
}

/// Converts one APL prefix to wire format.
fn prefix(text: &str) -> Option<Vec<u8>> {
    let (negation, text) = match text.strip_prefix('!') {
        Some(text) => (0x80, text),
        None => (0, text),
    };
    let (family, text) = text.split_once(':')?;
    let (address, length) = text.split_once('/')?;
    let length: u8 = time::number(length)?;
    let (number, max_length, mut octets) = match (family, address.parse().ok()?) {
        ("1", IpAddr::V4(v4)) => (1, 32, v4.octets().to_vec()),
        ("2", IpAddr::V6(v6)) => (2, 128, v6.octets().to_vec()),
        _ => return None,
    };
    // RFC 3123 §4: trailing zero octets are omitted.
    while octets.last() == Some(&0) {
        octets.pop();
    }
    let count = u8::try_from(octets.len()).ok()?;
    let head = [0, number, length, negation | count];
    (length <= max_length).then(|| [&head[..], &octets].concat())
}

/// Parses IPSECKEY: precedence, gateway type, algorithm, gateway and key (RFC 4025 §3.1).
fn ipsec_key(data: &mut RdataParser<'_, '_>) -> Result<(), ParseErrorKind> {
    let precedence: u8 = data.number("a precedence")?;
    let kind: u8 = data.number("the type of the gateway")?;
    let algorithm: u8 = data.number("the number of an algorithm")?;
    data.out.extend_from_slice(&[precedence, kind, algorithm]);
    gateway(kind, data)?;
    let key = data.join_remaining("")?;
    let octets =
        base64(&key).ok_or_else(|| ParseErrorKind::Expected("base 64", excerpt(key.as_bytes())))?;
    data.out.extend(octets);
    Ok(())
}

/// Parses AMTRELAY: precedence, the discovery-optional bit, relay type and relay (RFC 8777 §4.3).
fn relay(data: &mut RdataParser<'_, '_>) -> Result<(), ParseErrorKind> {
    let precedence: u8 = data.number("a precedence")?;
    let optional = data.word("0 or 1", |text| {
        time::number::<u8>(text).filter(|bit| *bit < 2)
    })?;
    let kind = data.word("the type of the relay", |text| {
        time::number::<u8>(text).filter(|kind| *kind < 128)
    })?;
    data.out
        .extend_from_slice(&[precedence, optional << 7 | kind]);
    gateway(kind, data)
}

/// Parses a gateway of type `kind`: none, an IPv4 address, an IPv6 address or a name.
fn gateway(kind: u8, data: &mut RdataParser<'_, '_>) -> Result<(), ParseErrorKind> {
    let expected = "a gateway of that type";
    match kind {
        0 => data.word(expected, |text| (text == ".").then_some(())),
        1 => {
            let address: Ipv4Addr = data.word(expected, |text| text.parse().ok())?;
            data.out.extend_from_slice(&address.octets());
            Ok(())
        }
        2 => {
            let address: Ipv6Addr = data.word(expected, |text| text.parse().ok())?;
            data.out.extend_from_slice(&address.octets());
            Ok(())
        }
        3 => data.name(),
        _ => Err(ParseErrorKind::Missing("a gateway of type 0 to 3")),
    }
}

/// Parses HIP: algorithm, tag, key and rendezvous servers (RFC 8005 §6).
fn host_identity(data: &mut RdataParser<'_, '_>) -> Result<(), ParseErrorKind> {
    let algorithm: u8 = data.number("the number of an algorithm")?;
    let tag = data.word("hexadecimal digits", hex)?;
    let key = data.word("base 64", base64)?;
    let tag_length = u8::try_from(tag.len()).map_err(|_| ParseErrorKind::TooMuchData)?;
    let key_length = u16::try_from(key.len()).map_err(|_| ParseErrorKind::TooMuchData)?;
    data.out.extend_from_slice(&[tag_length, algorithm]);
    data.out.extend_from_slice(&key_length.to_be_bytes());
    data.out.extend_from_slice(&tag);
    data.out.extend_from_slice(&key);
    while data.peek().is_some() {
        data.name()?;
    }
    Ok(())
}
