//! Mnemonics for the numeric values in records.

use portolan_proto::{Class, Rtype};

use super::time;

/// Parses a record type from its mnemonic or from the form `TYPE123`.
pub fn rtype_of(text: &str) -> Option<Rtype> {
    text.parse()
        .ok()
        .or_else(|| look_up(&RARE_TYPES, text).map(Rtype))
}

/// Returns the name of a type as it is written in zone files.
pub fn type_name(rtype: Rtype) -> String {
    RARE_TYPES
        .iter()
        .find(|(_, number)| *number == rtype.0)
        .map_or_else(|| rtype.to_string(), |(name, _)| (*name).to_owned())
}

/// Parses a record class. The query classes ANY and NONE are rejected.
pub(super) fn class_of(text: &str) -> Option<Class> {
    let class = text.parse().ok()?;
    (!matches!(class, Class::ANY | Class::NONE)).then_some(class)
}

/// Parses a DNSSEC algorithm from its mnemonic or number.
pub(super) fn algorithm(text: &str) -> Option<u8> {
    look_up(&ALGORITHMS, text).or_else(|| time::number(text))
}

/// Parses a certificate type from its mnemonic or number.
pub(super) fn certificate(text: &str) -> Option<u16> {
    look_up(&CERTIFICATES, text).or_else(|| time::number(text))
}

/// Parses the scheme of a DSYNC record into its number (RFC 9859 §2.2), or returns `None` if it is
/// unknown.
pub(super) fn scheme(text: &str) -> Option<u8> {
    look_up(&[("NOTIFY", 1)], text).or_else(|| time::number(text))
}

/// Parses an IP protocol into its number, or returns `None` if it is unknown.
pub(super) fn protocol(text: &str) -> Option<u8> {
    look_up(&[("tcp", 6), ("udp", 17)], text).or_else(|| time::number(text))
}

/// Parses a service of a WKS record into its port number, or returns `None` if it is unknown.
pub(super) fn port(text: &str) -> Option<u16> {
    look_up(&SERVICES, text).or_else(|| time::number(text))
}

/// Looks up a mnemonic in `list`, ignoring case.
fn look_up<T: Copy>(list: &[(&str, T)], text: &str) -> Option<T> {
    list.iter()
        .find(|(name, _)| text.eq_ignore_ascii_case(name))
        .map(|(_, number)| *number)
}

/// Types of IANA's registry that [`Rtype`] has no mnemonic for.
const RARE_TYPES: [(&str, u16); 62] = [
    ("MD", 3),
    ("MF", 4),
    ("MB", 7),
    ("MG", 8),
    ("MR", 9),
    ("NULL", 10),
    ("WKS", 11),
    ("MINFO", 14),
    ("RP", 17),
    ("AFSDB", 18),
    ("X25", 19),
    ("ISDN", 20),
    ("RT", 21),
    ("NSAP", 22),
    ("NSAP-PTR", 23),
    ("SIG", 24),
    ("KEY", 25),
    ("PX", 26),
    ("GPOS", 27),
    ("NXT", 30),
    ("EID", 31),
    ("NIMLOC", 32),
    ("ATMA", 34),
    ("KX", 36),
    ("CERT", 37),
    ("A6", 38),
    ("SINK", 40),
    ("APL", 42),
    ("IPSECKEY", 45),
    ("DHCID", 49),
    ("SMIMEA", 53),
    ("HIP", 55),
    ("NINFO", 56),
    ("RKEY", 57),
    ("TALINK", 58),
    ("CSYNC", 62),
    ("ZONEMD", 63),
    ("DSYNC", 66),
    ("HHIT", 67),
    ("BRID", 68),
    ("UINFO", 100),
    ("UID", 101),
    ("GID", 102),
    ("UNSPEC", 103),
    ("NID", 104),
    ("L32", 105),
    ("L64", 106),
    ("LP", 107),
    ("EUI48", 108),
    ("EUI64", 109),
    ("NXNAME", 128),
    ("MAILB", 253),
    ("MAILA", 254),
    ("AVC", 258),
    ("DOA", 259),
    ("AMTRELAY", 260),
    ("RESINFO", 261),
    ("WALLET", 262),
    ("CLA", 263),
    ("IPN", 264),
    ("TA", 32768),
    ("DLV", 32769),
];

/// Mnemonics of algorithms (RFC 4034 appendix A.1 and its successors).
const ALGORITHMS: [(&str, u8); 16] = [
    ("RSAMD5", 1),
    ("DH", 2),
    ("DSA", 3),
    ("RSASHA1", 5),
    ("NSEC3DSA", 6),
    ("DSA-NSEC3-SHA1", 6),
    ("NSEC3RSASHA1", 7),
    ("RSASHA1-NSEC3-SHA1", 7),
    ("RSASHA256", 8),
    ("RSASHA512", 10),
    ("ECDSAP256SHA256", 13),
    ("ECDSAP384SHA384", 14),
    ("ED25519", 15),
    ("ED448", 16),
    ("PRIVATEDNS", 253),
    ("PRIVATEOID", 254),
];

/// Mnemonics of types of certificates (RFC 4398 §2.1).
const CERTIFICATES: [(&str, u16); 10] = [
    ("PKIX", 1),
    ("SPKI", 2),
    ("PGP", 3),
    ("IPKIX", 4),
    ("ISPKI", 5),
    ("IPGP", 6),
    ("ACPKIX", 7),
    ("IACPKIX", 8),
    ("URI", 253),
    ("OID", 254),
];

/// The services that WKS records commonly name. Others are written as port numbers.
const SERVICES: [(&str, u16); 24] = [
    ("echo", 7),
    ("discard", 9),
    ("daytime", 13),
    ("chargen", 19),
    ("ftp-data", 20),
    ("ftp", 21),
    ("ssh", 22),
    ("telnet", 23),
    ("smtp", 25),
    ("time", 37),
    ("whois", 43),
    ("domain", 53),
    ("tftp", 69),
    ("gopher", 70),
    ("finger", 79),
    ("http", 80),
    ("www", 80),
    ("pop3", 110),
    ("sunrpc", 111),
    ("nntp", 119),
    ("ntp", 123),
    ("imap", 143),
    ("snmp", 161),
    ("https", 443),
];
