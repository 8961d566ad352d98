//! Explains why special-use names are not forwarded.

/// The special-use zones, each with whether a local network may serve it and the RFC that reserves
/// it.
const ZONES: [(&str, bool, &str); 10] = [
    ("local", true, "RFC 6762"),
    ("home.arpa", true, "RFC 8375"),
    ("localhost", false, "RFC 6761"),
    ("invalid", false, "RFC 6761"),
    ("onion", false, "RFC 7686"),
    ("resolver.arpa", false, "RFC 9462"),
    ("ipv4only.arpa", false, "RFC 8880"),
    ("127.in-addr.arpa", false, "RFC 6303"),
    ("in-addr.arpa", true, "RFC 6303"),
    ("ip6.arpa", true, "RFC 6303"),
];

/// Returns a title and a text that explain why `name` is not forwarded.
pub(crate) fn reason(name: &str) -> (String, String) {
    let is_within = |zone: &str| {
        let above = name.strip_suffix(zone);
        above.is_some_and(|above| above.is_empty() || above.ends_with('.'))
    };
    let unknown = format!("No container or record has the name {name}.");
    let Some(&(_, is_local, source)) = ZONES.iter().find(|(zone, ..)| is_within(zone)) else {
        return (
            unknown,
            "It is not forwarded, because it is in local_zones or private_zones of forward. By \
             default, those are domains such as lan and internal, top-level domains that only local \
             names have, and the names without a dot. If a server at a public address has the \
             domain, add \"forward DOMAIN ADDRESS\" above \"forward .\"."
                .to_owned(),
        );
    };
    if is_local {
        return (
            unknown,
            format!("It is not forwarded to public upstreams ({source})."),
        );
    }
    (
        format!("{name} is a special-use name."),
        format!("This server answers it without forwarding ({source})."),
    )
}
