//! The names of types, classes and response codes that CoreDNS accepts.

pub use portolan_expression::record_type;
use portolan_proto::{Class, Rcode};

/// Parses the mnemonic of a DNS class, such as `IN`.
pub fn class(text: &str) -> Option<Class> {
    // RFC 1035 §3.2.4: CSNET.
    let obsolete = text.eq_ignore_ascii_case("CS").then_some(Class(2));
    obsolete.or_else(|| text.parse().ok())
}

/// Parses the mnemonic of a response code, such as `NXDOMAIN`.
pub fn rcode(text: &str) -> Option<Rcode> {
    match text.to_ascii_uppercase().as_str() {
        "NOTIMPL" => Some(Rcode::NOTIMP),
        // RFC 6895 §2.3: the code 16 has two names.
        "BADSIG" => Some(Rcode::BADVERS),
        other => other.parse().ok(),
    }
}
