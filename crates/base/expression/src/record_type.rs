//! The names of record types in a configuration.

use portolan_proto::Rtype;

/// Reads a record type, including those that the server itself writes as `TYPEn`.
pub fn record_type(text: &str) -> Option<Rtype> {
    text.parse().ok().or_else(|| {
        let upper = text.to_ascii_uppercase();
        let (_, number) = RARE_TYPES
            .iter()
            .find(|(name, _)| *name == text || *name == upper)?;
        Some(Rtype(*number))
    })
}

/// The types of the IANA registry for which [`Rtype`] has no mnemonic.
#[rustfmt::skip]
const RARE_TYPES: &[(&str, u16)] = &[
    ("MD", 3), ("MF", 4), ("MB", 7), ("MG", 8), ("MR", 9), ("NULL", 10), ("WKS", 11),
    ("MINFO", 14), ("RP", 17), ("AFSDB", 18), ("X25", 19), ("ISDN", 20), ("RT", 21),
    ("NSAP", 22), ("NSAP-PTR", 23), ("SIG", 24), ("KEY", 25), ("PX", 26), ("GPOS", 27),
    ("NXT", 30), ("EID", 31), ("NIMLOC", 32), ("ATMA", 34), ("KX", 36), ("CERT", 37),
    ("A6", 38), ("SINK", 40), ("APL", 42), ("IPSECKEY", 45), ("DHCID", 49), ("SMIMEA", 53),
    ("HIP", 55), ("NINFO", 56), ("RKEY", 57), ("TALINK", 58), ("CSYNC", 62), ("ZONEMD", 63),
    ("DSYNC", 66), ("UINFO", 100), ("UID", 101), ("GID", 102), ("UNSPEC", 103), ("NID", 104),
    ("L32", 105), ("L64", 106), ("LP", 107), ("EUI48", 108), ("EUI64", 109), ("NXNAME", 128),
    ("MAILB", 253), ("MAILA", 254), ("AVC", 258), ("DOA", 259), ("AMTRELAY", 260),
    ("RESINFO", 261), ("TA", 32768), ("DLV", 32769),
    // CoreDNS also has names for the two reserved numbers. Only this spelling is accepted:
    // `none` is more likely meant as "no type".
    ("None", 0), ("Reserved", 65535),
];
