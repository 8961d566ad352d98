//! The keys of the parameters of SVCB and HTTPS records (RFC 9460 §14.3).

/// Returns the name of an SVCB parameter key, or the form `key123` if it has none.
pub(crate) fn name_of(key: u16) -> String {
    KEYS.iter()
        .find(|(_, known)| *known == key)
        .map_or_else(|| format!("key{key}"), |(name, _)| (*name).to_owned())
}

/// The SVCB parameter that lists the keys that a client must support.
pub(crate) const MANDATORY: u16 = 0;
/// The SVCB parameter that lists the supported application protocols.
pub(crate) const ALPN: u16 = 1;
/// The SVCB parameter that states that the default protocol is not supported.
pub(crate) const NO_DEFAULT_ALPN: u16 = 2;
pub(crate) const PORT: u16 = 3;
pub(crate) const IPV4HINT: u16 = 4;
/// The SVCB parameter with the Encrypted Client Hello configuration.
pub(crate) const ECH: u16 = 5;
pub(crate) const IPV6HINT: u16 = 6;

/// The SVCB parameter that lists the supported TLS key exchange groups.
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
