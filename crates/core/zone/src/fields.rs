//! The RDATA layout of each record type.
//!
//! One table serves the master file parser, the validation of wire-format RDATA, and the canonical
//! form for signatures.

use portolan_proto::Rtype;

/// The kind of one field in the RDATA of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RdataFieldKind {
    /// An 8-bit number.
    Byte,
    /// A 16-bit number.
    Short,
    /// A 32-bit number.
    Long,
    /// A 32-bit duration in seconds, which may have units in text form.
    Time,
    /// A 32-bit timestamp.
    Date,
    /// A record type.
    Rtype,
    /// A DNSSEC algorithm number.
    Algorithm,
    /// The certificate type of a CERT record.
    Certificate,
    /// The scheme of a DSYNC record.
    Scheme,
    /// A domain name, uncompressed.
    Name,
    /// An IPv4 address.
    V4,
    /// An IPv6 address.
    V6,
    /// A character string (RFC 1035 §3.3).
    Text,
    /// An optional character string.
    OptionalText,
    /// One or more character strings, up to the end of the RDATA.
    Texts,
    /// Text without a length prefix, up to the end of the RDATA.
    LongText,
    /// The remaining octets, written in hexadecimal.
    Hex,
    /// The remaining octets, written in Base64.
    Base64,
    /// Length-prefixed octets, written in hexadecimal, or as `-` if empty.
    Salt,
    /// Length-prefixed octets, written in Base32.
    Hash,
    /// A type bitmap, up to the end of the RDATA (RFC 4034 §4.1.2).
    Types,
    /// A fixed number of octets, written as hexadecimal groups separated by `-` or `:`.
    Digits(usize),
    /// SVCB parameters, up to the end of the RDATA (RFC 9460 §2.2).
    Parameters,
    /// A type-specific format, up to the end of the RDATA.
    Special,
}

/// Returns the RDATA fields of a type, or `None` if its layout is unknown.
pub(crate) fn fields(rtype: Rtype) -> Option<&'static [RdataFieldKind]> {
    use RdataFieldKind as F;
    Some(match rtype.0 {
        1 => &[F::V4],
        // NS MD MF CNAME MB MG MR PTR NSAP-PTR DNAME
        2 | 3 | 4 | 5 | 7 | 8 | 9 | 12 | 23 | 39 => &[F::Name],
        6 => &[
            F::Name,
            F::Name,
            F::Long,
            F::Time,
            F::Time,
            F::Time,
            F::Time,
        ],
        13 => &[F::Text, F::Text],
        // MINFO RP TALINK
        14 | 17 | 58 => &[F::Name, F::Name],
        // MX AFSDB RT KX LP
        15 | 18 | 21 | 36 | 107 => &[F::Short, F::Name],
        // TXT NINFO SPF AVC RESINFO WALLET CLA
        16 | 56 | 99 | 258 | 261..=263 => &[F::Texts],
        19 => &[F::Text],
        20 => &[F::Text, F::OptionalText],
        // SIG RRSIG
        24 | 46 => &[
            F::Rtype,
            F::Algorithm,
            F::Byte,
            F::Time,
            F::Date,
            F::Date,
            F::Short,
            F::Name,
            F::Base64,
        ],
        // KEY DNSKEY RKEY CDNSKEY
        25 | 48 | 57 | 60 => &[F::Short, F::Byte, F::Algorithm, F::Base64],
        26 => &[F::Short, F::Name, F::Name],
        27 => &[F::Text, F::Text, F::Text],
        28 => &[F::V6],
        // WKS NSAP LOC NXT ATMA A6 SINK APL IPSECKEY HIP DOA AMTRELAY
        11 | 22 | 29 | 30 | 34 | 38 | 40 | 42 | 45 | 55 | 259 | 260 => &[F::Special],
        // EID NIMLOC
        31 | 32 => &[F::Hex],
        33 => &[F::Short, F::Short, F::Short, F::Name],
        35 => &[F::Short, F::Short, F::Text, F::Text, F::Text, F::Name],
        37 => &[F::Certificate, F::Short, F::Algorithm, F::Base64],
        // DS CDS TA DLV
        43 | 59 | 32768 | 32769 => &[F::Short, F::Algorithm, F::Byte, F::Hex],
        44 => &[F::Byte, F::Byte, F::Hex],
        47 => &[F::Name, F::Types],
        // DHCID OPENPGPKEY HHIT BRID
        49 | 61 | 67 | 68 => &[F::Base64],
        50 => &[F::Byte, F::Byte, F::Short, F::Salt, F::Hash, F::Types],
        51 => &[F::Byte, F::Byte, F::Short, F::Salt],
        // TLSA SMIMEA
        52 | 53 => &[F::Byte, F::Byte, F::Byte, F::Hex],
        62 => &[F::Long, F::Short, F::Types],
        63 => &[F::Long, F::Byte, F::Byte, F::Hex],
        // SVCB HTTPS
        64 | 65 => &[F::Short, F::Name, F::Parameters],
        // DSYNC
        66 => &[F::Rtype, F::Scheme, F::Short, F::Name],
        // NID L64
        104 | 106 => &[F::Short, F::Digits(8)],
        105 => &[F::Short, F::V4],
        108 => &[F::Digits(6)],
        109 => &[F::Digits(8)],
        256 => &[F::Short, F::Short, F::LongText],
        257 => &[F::Byte, F::Text, F::LongText],
        _ => return None,
    })
}

/// Returns whether `rdata` matches the layout of `rtype`. Any RDATA is valid for an unknown type.
pub fn matches_layout(rtype: Rtype, rdata: &[u8]) -> bool {
    let Some(fields) = fields(rtype) else {
        return true;
    };
    let mut rest = Some(rdata);
    for field in fields {
        rest = rest.and_then(|rest| skip_field(*field, rest));
    }
    rest.is_some_and(<[u8]>::is_empty)
}

/// Returns the RDATA with its names in lowercase. Two records are duplicates if this form is equal
/// (RFC 4034 §6.2, RFC 6840 §5.1).
pub fn canonical(rtype: Rtype, rdata: &[u8]) -> Vec<u8> {
    let mut octets = Vec::with_capacity(rdata.len());
    for (field, part) in parts(rtype, rdata) {
        if field == RdataFieldKind::Name && rtype != Rtype::NSEC {
            // A length octet is at most 63, below the letters.
            octets.extend(part.iter().map(u8::to_ascii_lowercase));
        } else {
            octets.extend_from_slice(part);
        }
    }
    octets
}

/// Splits RDATA into its fields. Any remainder that does not match the layout is returned as a
/// final `Special` field.
pub(crate) fn parts(rtype: Rtype, rdata: &[u8]) -> impl Iterator<Item = (RdataFieldKind, &[u8])> {
    let mut fields = fields(rtype).unwrap_or_default().iter();
    let mut rest = rdata;
    std::iter::from_fn(move || {
        let next = fields.next().and_then(|field| {
            let after = skip_field(*field, rest)?;
            let (part, after) = rest.split_at_checked(rest.len() - after.len())?;
            rest = after;
            Some((*field, part))
        });
        let last = std::mem::take(&mut rest);
        match next {
            Some(part) => {
                rest = last;
                Some(part)
            }
            None => (!last.is_empty()).then_some((RdataFieldKind::Special, last)),
        }
    })
}

/// Skips one field at the start of `octets` and returns the rest, or `None` if the field is
/// malformed.
fn skip_field(field: RdataFieldKind, octets: &[u8]) -> Option<&[u8]> {
    match field {
        RdataFieldKind::Byte | RdataFieldKind::Algorithm | RdataFieldKind::Scheme => {
            octets.get(1..)
        }
        RdataFieldKind::Short | RdataFieldKind::Rtype | RdataFieldKind::Certificate => {
            octets.get(2..)
        }
        RdataFieldKind::Long | RdataFieldKind::Time | RdataFieldKind::Date | RdataFieldKind::V4 => {
            octets.get(4..)
        }
        RdataFieldKind::V6 => octets.get(16..),
        RdataFieldKind::Digits(length) => octets.get(length..),
        RdataFieldKind::Text | RdataFieldKind::Salt | RdataFieldKind::Hash => {
            skip_character_string(octets)
        }
        RdataFieldKind::OptionalText if octets.is_empty() => Some(octets),
        RdataFieldKind::OptionalText => skip_character_string(octets),
        RdataFieldKind::Texts => {
            let mut rest = skip_character_string(octets)?;
            while !rest.is_empty() {
                rest = skip_character_string(rest)?;
            }
            Some(rest)
        }
        RdataFieldKind::Name => name_length(octets).and_then(|length| octets.get(length..)),
        RdataFieldKind::LongText
        | RdataFieldKind::Hex
        | RdataFieldKind::Base64
        | RdataFieldKind::Types
        | RdataFieldKind::Parameters
        | RdataFieldKind::Special => Some(&[]),
    }
}

/// Skips a character string and returns the rest.
fn skip_character_string(octets: &[u8]) -> Option<&[u8]> {
    let (length, rest) = octets.split_first()?;
    rest.get(usize::from(*length)..)
}

/// Returns the length of the uncompressed name at the start of `octets`, or `None` if it is
/// malformed.
pub(crate) fn name_length(octets: &[u8]) -> Option<usize> {
    let mut at = 0;
    loop {
        let length = usize::from(*octets.get(at)?);
        at += 1 + length;
        if length > portolan_proto::MAX_LABEL || at > portolan_proto::MAX_NAME {
            return None;
        }
        if length == 0 {
            return Some(at);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rdata_is_validated_against_its_type() {
        for (rtype, rdata, expected) in [
            (Rtype::A, &[192, 0, 2, 1][..], true),
            (Rtype::A, &[192, 0, 2], false),
            (Rtype::A, &[192, 0, 2, 1, 0], false),
            (Rtype::MX, b"\0\x0a\x01a\0", true),
            (Rtype::MX, b"\0\x0a\xc0\x0c", false),
            (Rtype::MX, b"\0\x0a\x01a\0\0", false),
            (Rtype::TXT, b"\x01a\x01b", true),
            (Rtype::TXT, b"\x01a\x02b", false),
            (Rtype::TXT, b"", false),
            (Rtype(65280), b"", true),
        ] {
            assert_eq!(matches_layout(rtype, rdata), expected, "{rtype} {rdata:?}");
        }
    }

    #[test]
    fn only_names_are_lowercased() {
        let rdata = b"AB\x01A\0";
        assert_eq!(canonical(Rtype::MX, rdata), b"AB\x01a\0");
        assert_eq!(canonical(Rtype::TXT, b"\x01A"), b"\x01A");
        assert_eq!(
            canonical(Rtype::NSEC, b"\x01A\0\0\x01\x40"),
            b"\x01A\0\0\x01\x40"
        );
    }

    #[test]
    fn rdata_is_split_into_fields() {
        let parts = |rtype, rdata| parts(rtype, rdata).collect::<Vec<_>>();
        let name = (RdataFieldKind::Name, &b"\x01a\0"[..]);
        let expected = [(RdataFieldKind::Short, &b"\0\x0a"[..]), name];
        assert_eq!(parts(Rtype::MX, b"\0\x0a\x01a\0"), expected);
        let expected = [name, (RdataFieldKind::Special, b"b")];
        assert_eq!(parts(Rtype::NS, b"\x01a\0b"), expected);
        assert_eq!(
            parts(Rtype(65280), b"b"),
            [(RdataFieldKind::Special, &b"b"[..])]
        );
        assert_eq!(parts(Rtype(65280), b""), []);
    }
}
