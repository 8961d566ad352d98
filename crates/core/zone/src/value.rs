//! Formats RDATA in presentation format (RFC 9499 §5).

use std::net::{Ipv4Addr, Ipv6Addr};
use std::time::{Duration, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use data_encoding::{BASE32HEX_NOPAD, HEXLOWER, HEXUPPER};
use portolan_proto::Rtype;

use crate::fields::RdataFieldKind;
use crate::{fields, parameters};

/// Formats RDATA for display, as `dig` does. RDATA without a supported text form is shown in the
/// generic form (RFC 3597 §5).
pub fn value_text(rtype: Rtype, rdata: &[u8]) -> String {
    let word = |field, part: &[u8]| match (field, part) {
        // RFC 8659 §4.1.1: a tag has no quotes.
        (RdataFieldKind::Text, [_, tag @ ..]) if rtype == Rtype::CAA => Some(escaped(tag)),
        _ => exact_word(field, part).or_else(|| readable_word(field, part)),
    };
    format_fields(rtype, rdata, word).unwrap_or_else(|| generic(rdata))
}

/// Formats each field with `word` and joins the results. Returns `None` if a field has no text form
/// or the result is empty.
pub(crate) fn format_fields(
    rtype: Rtype,
    rdata: &[u8],
    word: impl Fn(RdataFieldKind, &[u8]) -> Option<String>,
) -> Option<String> {
    let mut words: Vec<String> = fields::parts(rtype, rdata)
        .map(|(field, part)| word(field, part))
        .collect::<Option<_>>()?;
    words.retain(|word| !word.is_empty());
    (!words.is_empty()).then(|| words.join(" "))
}

/// Formats a field whose text form every parser converts back to the same octets. Returns `None`
/// for other fields.
pub(crate) fn exact_word(field: RdataFieldKind, part: &[u8]) -> Option<String> {
    Some(match field {
        RdataFieldKind::Byte
        | RdataFieldKind::Short
        | RdataFieldKind::Long
        | RdataFieldKind::Time => number(part).to_string(),
        RdataFieldKind::Name => name(part),
        RdataFieldKind::Text | RdataFieldKind::Texts => strings(part)?
            .into_iter()
            .map(quoted)
            .collect::<Vec<_>>()
            .join(" "),
        RdataFieldKind::V4 => Ipv4Addr::from(<[u8; 4]>::try_from(part).ok()?).to_string(),
        RdataFieldKind::V6 => Ipv6Addr::from(<[u8; 16]>::try_from(part).ok()?).to_string(),
        _ => return None,
    })
}

/// Formats RDATA in the generic `\#` form (RFC 3597 §5).
pub(crate) fn generic(rdata: &[u8]) -> String {
    let text = format!("\\# {} {}", rdata.len(), HEXLOWER.encode(rdata));
    text.trim_end().to_owned()
}

/// Formats a wire-format name as an absolute name, preserving its case.
pub(crate) fn name(wire: &[u8]) -> String {
    let mut text = String::new();
    let mut rest = wire;
    while let Some((length @ 1.., tail)) = rest.split_first() {
        let (label, after) = tail.split_at(usize::from(*length).min(tail.len()));
        for octet in label {
            match octet {
                b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_' | b'*' | b'/' => {
                    text.push(char::from(*octet));
                }
                _ => text.push_str(&format!("\\{octet:03}")),
            }
        }
        text.push('.');
        rest = after;
    }
    if text.is_empty() {
        ".".to_owned()
    } else {
        text
    }
}

/// Formats, for display only, a field that `exact_word` does not support.
fn readable_word(field: RdataFieldKind, part: &[u8]) -> Option<String> {
    Some(match field {
        RdataFieldKind::Algorithm | RdataFieldKind::Certificate | RdataFieldKind::Scheme => {
            number(part).to_string()
        }
        RdataFieldKind::Rtype => Rtype(u16::from_be_bytes(part.try_into().ok()?)).to_string(),
        RdataFieldKind::Date => {
            let time = UNIX_EPOCH + Duration::from_secs(number(part));
            let text = humantime::format_rfc3339_seconds(time).to_string();
            text.chars().filter(char::is_ascii_digit).collect()
        }
        RdataFieldKind::LongText => quoted(part),
        RdataFieldKind::Hex => HEXUPPER.encode(part),
        RdataFieldKind::Base64 => STANDARD.encode(part),
        RdataFieldKind::Salt if part == [0] => "-".to_owned(),
        RdataFieldKind::Salt => HEXUPPER.encode(part.get(1..)?),
        RdataFieldKind::Hash => BASE32HEX_NOPAD.encode(part.get(1..)?),
        RdataFieldKind::Types => types(part)?,
        RdataFieldKind::Parameters => service_parameters(part)?,
        _ => return None,
    })
}

/// Formats the types of a type bitmap (RFC 4034 §4.1.2).
fn types(mut bitmap: &[u8]) -> Option<String> {
    let mut types = Vec::new();
    while !bitmap.is_empty() {
        let ([window, length], rest) = bitmap.split_first_chunk()?;
        let (bits, rest) = rest.split_at_checked(usize::from(*length))?;
        let has = |low: &u8| {
            let octet = bits.get(usize::from(low / 8));
            octet.is_some_and(|octet| octet & (0x80 >> (low % 8)) != 0)
        };
        let numbers = (0..=u8::MAX).filter(has);
        types.extend(numbers.map(|low| Rtype(u16::from_be_bytes([*window, low])).to_string()));
        bitmap = rest;
    }
    Some(types.join(" "))
}

/// Formats SVCB parameters (RFC 9460 §2.1).
fn service_parameters(mut octets: &[u8]) -> Option<String> {
    let mut words = Vec::new();
    while !octets.is_empty() {
        let ([k0, k1, l0, l1], rest) = octets.split_first_chunk()?;
        let (value, rest) = rest.split_at_checked(usize::from(u16::from_be_bytes([*l0, *l1])))?;
        let key = u16::from_be_bytes([*k0, *k1]);
        words.push(match value {
            [] => parameters::name_of(key),
            _ => format!("{}={}", parameters::name_of(key), parameter(key, value)?),
        });
        octets = rest;
    }
    Some(words.join(" "))
}

/// Formats the value of one SVCB parameter.
fn parameter(key: u16, value: &[u8]) -> Option<String> {
    let list = |size: usize, word: &dyn Fn(&[u8]) -> Option<String>| {
        let words = value.chunks(size).map(word);
        Some(words.collect::<Option<Vec<_>>>()?.join(","))
    };
    match key {
        parameters::MANDATORY => list(2, &|key| {
            Some(parameters::name_of(u16::from_be_bytes(
                key.try_into().ok()?,
            )))
        }),
        parameters::ALPN => Some(quoted(&strings(value)?.join(&b','))),
        parameters::PORT | parameters::GROUPS => {
            list(2, &|it| exact_word(RdataFieldKind::Short, it))
        }
        parameters::IPV4HINT => list(4, &|it| exact_word(RdataFieldKind::V4, it)),
        parameters::IPV6HINT => list(16, &|it| exact_word(RdataFieldKind::V6, it)),
        parameters::ECH => Some(STANDARD.encode(value)),
        _ => Some(quoted(value)),
    }
}

/// Decodes a big-endian number.
fn number(octets: &[u8]) -> u64 {
    octets
        .iter()
        .fold(0, |number, octet| number << 8 | u64::from(*octet))
}

/// Splits length-prefixed character strings. Returns `None` if the last one is truncated.
fn strings(mut octets: &[u8]) -> Option<Vec<&[u8]>> {
    let mut strings = Vec::new();
    while let Some((length, rest)) = octets.split_first() {
        let (string, rest) = rest.split_at_checked(usize::from(*length))?;
        strings.push(string);
        octets = rest;
    }
    Some(strings)
}

fn quoted(octets: &[u8]) -> String {
    format!("\"{}\"", escaped(octets))
}

/// Escapes octets for use in a quoted string (RFC 1035 §5.1).
fn escaped(octets: &[u8]) -> String {
    let escaped = octets.iter().map(|octet| match octet {
        b'"' | b'\\' => format!("\\{}", char::from(*octet)),
        b' '..=b'~' => char::from(*octet).to_string(),
        _ => format!("\\{octet:03}"),
    });
    escaped.collect()
}

#[cfg(test)]
mod tests {
    use portolan_proto::{Class, Section};
    use proptest::prelude::*;

    use super::*;
    use crate::read_record;

    #[test]
    fn data_is_shown_as_it_was_written() {
        for (rtype, value) in [
            ("MX", "10 Mail.example.org."),
            ("TXT", r#""a\"b" "" "\200""#),
            ("CAA", r#"0 issue "ca.example.net""#),
            ("DS", "1 13 2 ABCDEF"),
            ("RRSIG", "A 13 2 60 20300131000000 20291231235959 7 a. AQID"),
            ("NSEC", "b. A RRSIG CAA TYPE65280"),
            ("NSEC3", "1 0 0 - 04106105 A"),
            ("NSEC3PARAM", "1 0 5 AB"),
            ("HTTPS", "0 a."),
            (
                "HTTPS",
                r#"1 . mandatory=port alpn="h2,h3" no-default-alpn port=8 ipv4hint=192.0.2.1,192.0.2.2"#,
            ),
            ("SVCB", r#"1 . ech=AQID ipv6hint=2001:db8::1 key99="x""#),
            ("TYPE65280", r"\# 2 abcd"),
            ("TYPE65280", r"\# 0"),
        ] {
            let text = format!("a. {rtype} {value}");
            let record = read_record(&text, Section::Answer, Class::IN).unwrap();
            assert_eq!(value_text(record.rtype, &record.rdata), value);
        }
    }

    proptest! {
        #[test]
        fn any_octets_are_shown_as_printable_text(rtype in 0..260_u16, rdata: Vec<u8>) {
            let text = value_text(Rtype(rtype), &rdata);
            prop_assert!(!text.is_empty());
            prop_assert!(text.bytes().all(|octet| (b' '..=b'~').contains(&octet)), "{}", text);
        }
    }
}
