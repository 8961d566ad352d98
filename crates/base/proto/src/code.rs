//! Numeric DNS codes (type, class, RCODE, opcode, extended error) and their mnemonics.

use std::fmt;
use std::str::FromStr;

/// Type of a record or of a question.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Rtype(pub u16);

/// Class of a record or of a question.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Class(pub u16);

/// Response code, extended ones included (RFC 6895 §2.3).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Rcode(pub u16);

/// The operation code in a message header (RFC 6895 §2.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Opcode(pub u8);

/// Extended DNS error (RFC 8914).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ExtendedDnsError(pub u16);

/// Defines the constants of a code type, with `mnemonic`, `Display` and `FromStr`.
macro_rules! mnemonics {
    ($type:ident, $unknown:literal, $($name:ident = $value:literal => $text:literal,)+) => {
        impl $type {
            $(#[doc = concat!("`", $text, "`")]
            pub const $name: Self = Self($value);)+

            /// Returns the mnemonic, or `None` for an unknown code.
            pub fn mnemonic(self) -> Option<&'static str> {
                match self.0 {
                    $($value => Some($text),)+
                    _ => None,
                }
            }
        }

        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self.mnemonic() {
                    Some(text) => f.write_str(text),
                    None => write!(f, concat!($unknown, "{}"), self.0),
                }
            }
        }

        impl FromStr for $type {
            type Err = UnknownMnemonicError;

            fn from_str(text: &str) -> Result<Self, UnknownMnemonicError> {
                $(if text.eq_ignore_ascii_case($text) {
                    return Ok(Self($value));
                })+
                text.split_at_checked($unknown.len())
                    .filter(|(prefix, _)| prefix.eq_ignore_ascii_case($unknown))
                    // Rust's integer parser would also accept a sign.
                    .filter(|(_, digits)| digits.bytes().all(|octet| octet.is_ascii_digit()))
                    .and_then(|(_, digits)| digits.parse().ok())
                    .map(Self)
                    .ok_or(UnknownMnemonicError)
            }
        }
    };
}

/// The error for text that is neither a known mnemonic nor a generic form such as `TYPE123`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown mnemonic")]
pub struct UnknownMnemonicError;

mnemonics! { Rtype, "TYPE",
    A = 1 => "A", NS = 2 => "NS", CNAME = 5 => "CNAME", SOA = 6 => "SOA", PTR = 12 => "PTR",
    HINFO = 13 => "HINFO", MX = 15 => "MX", TXT = 16 => "TXT", AAAA = 28 => "AAAA",
    LOC = 29 => "LOC", SRV = 33 => "SRV", NAPTR = 35 => "NAPTR", DNAME = 39 => "DNAME",
    OPT = 41 => "OPT", DS = 43 => "DS", SSHFP = 44 => "SSHFP", RRSIG = 46 => "RRSIG",
    NSEC = 47 => "NSEC", DNSKEY = 48 => "DNSKEY", NSEC3 = 50 => "NSEC3",
    NSEC3PARAM = 51 => "NSEC3PARAM", TLSA = 52 => "TLSA", CDS = 59 => "CDS",
    CDNSKEY = 60 => "CDNSKEY", OPENPGPKEY = 61 => "OPENPGPKEY", SVCB = 64 => "SVCB",
    HTTPS = 65 => "HTTPS", SPF = 99 => "SPF", TKEY = 249 => "TKEY", TSIG = 250 => "TSIG",
    IXFR = 251 => "IXFR", AXFR = 252 => "AXFR", ANY = 255 => "ANY", URI = 256 => "URI",
    CAA = 257 => "CAA",
}

mnemonics! { Class, "CLASS",
    IN = 1 => "IN", CH = 3 => "CH", HS = 4 => "HS", NONE = 254 => "NONE", ANY = 255 => "ANY",
}

mnemonics! { Rcode, "RCODE",
    NOERROR = 0 => "NOERROR", FORMERR = 1 => "FORMERR", SERVFAIL = 2 => "SERVFAIL",
    NXDOMAIN = 3 => "NXDOMAIN", NOTIMP = 4 => "NOTIMP", REFUSED = 5 => "REFUSED",
    YXDOMAIN = 6 => "YXDOMAIN", YXRRSET = 7 => "YXRRSET", NXRRSET = 8 => "NXRRSET",
    NOTAUTH = 9 => "NOTAUTH", NOTZONE = 10 => "NOTZONE", BADVERS = 16 => "BADVERS",
    BADKEY = 17 => "BADKEY", BADTIME = 18 => "BADTIME", BADMODE = 19 => "BADMODE",
    BADNAME = 20 => "BADNAME", BADALG = 21 => "BADALG", BADTRUNC = 22 => "BADTRUNC",
    BADCOOKIE = 23 => "BADCOOKIE",
}

mnemonics! { Opcode, "OPCODE",
    QUERY = 0 => "QUERY", IQUERY = 1 => "IQUERY", STATUS = 2 => "STATUS", NOTIFY = 4 => "NOTIFY",
    UPDATE = 5 => "UPDATE", DSO = 6 => "DSO",
}

impl ExtendedDnsError {
    /// An error that has no code of its own, which the text explains (RFC 8914 §4.1).
    pub const OTHER: Self = Self(0);
    /// The answer is older than its TTL allows.
    pub const STALE_ANSWER: Self = Self(3);
    /// A cached failure is returned.
    pub const CACHED_ERROR: Self = Self(13);
    /// The server cannot answer yet.
    pub const NOT_READY: Self = Self(14);
    /// The operator of the server blocks the name (RFC 8914 §4.16).
    pub const BLOCKED: Self = Self(15);
    /// The name is blocked at the client's request (RFC 8914 §4.18).
    pub const FILTERED: Self = Self(17);
    /// The client is not authorized to send this query.
    pub const PROHIBITED: Self = Self(18);
    /// The server is not authoritative for the zone (RFC 8914 §4.21).
    pub const NOT_AUTHORITATIVE: Self = Self(20);
    /// The requested operation is not supported (RFC 8914 §4.22).
    pub const NOT_SUPPORTED: Self = Self(21);
    /// No upstream could be reached.
    pub const NO_REACHABLE_AUTHORITY: Self = Self(22);
    /// A network error occurred while contacting an upstream.
    pub const NETWORK_ERROR: Self = Self(23);
    /// The type is not valid in a query (RFC 9824 §3.5).
    pub const INVALID_QUERY_TYPE: Self = Self(30);

    /// Returns whether the error says that DNSSEC validation has failed: the codes from "DNSSEC
    /// Bogus" to "NSEC Missing" (RFC 8914 §4.7 to §4.13).
    pub fn is_validation_failure(self) -> bool {
        (6..=12).contains(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_codes_use_the_rfc_3597_format() {
        assert_eq!(Rtype(65280).to_string(), "TYPE65280");
        assert_eq!(Class(255).to_string(), "ANY");
        assert_eq!(Class(77).to_string(), "CLASS77");
        assert_eq!("TYPE65280".parse(), Ok(Rtype(65280)));
        assert_eq!("aaaa".parse(), Ok(Rtype::AAAA));
        assert_eq!("FOO".parse::<Rcode>(), Err(UnknownMnemonicError));
        for text in ["TYPE", "TYPE+5", "TYPE-5", "TYPE65536", "TYPE 5"] {
            assert_eq!(text.parse::<Rtype>(), Err(UnknownMnemonicError), "{text}");
        }
    }
}
