//! The keys of the parameters of SVCB and HTTPS records (RFC 9460 §14.3).

/// The name of a key: a known one, or `key` and the number.
pub(crate) fn name_of(key: u16) -> String {
    let known = KEYS.iter().find(|(_, known)| *known == key);
    known.map_or_else(|| format!("key{key}"), |(name, _)| (*name).to_owned())
}

/// Keys that a client must understand.
pub(crate) const MANDATORY: u16 = 0;
/// Protocols of the application.
pub(crate) const ALPN: u16 = 1;
/// The protocol that every client speaks is not there.
pub(crate) const NO_DEFAULT_ALPN: u16 = 2;
/// Port.
pub(crate) const PORT: u16 = 3;
/// IPv4 addresses.
pub(crate) const IPV4HINT: u16 = 4;
/// How to encrypt the client's first message.
pub(crate) const ECH: u16 = 5;
/// IPv6 addresses.
pub(crate) const IPV6HINT: u16 = 6;

/// Groups of keys that TLS may agree on.
pub(crate) const GROUPS: u16 = 9;

/// Names of the keys (IANA, Service Parameter Keys).
pub(crate) const KEYS: [(&str, u16); 10] = [
    ("mandatory", MANDATORY),
    ("alpn", ALPN),
    ("no-default-alpn", NO_DEFAULT_ALPN),
    ("port", PORT),
    ("ipv4hint", IPV4HINT),
    ("ech", ECH),
    ("ipv6hint", IPV6HINT),
    ("dohpath", 7),
    ("ohttp", 8),
    ("tls-supported-groups", GROUPS),
];
