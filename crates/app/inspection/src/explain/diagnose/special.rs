//! Explains why special-use names are not forwarded.

use crate::explain::facts::ForwardingFacts;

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
pub(super) fn reason(name: &str, forwarding: &ForwardingFacts) -> (String, String) {
    let unknown = format!("No container or record has the name {name}.");
    let Some((_, is_local, source)) = reserved_zone(name) else {
        let step = if forwarding.takes_settings {
            "run portolan upstreams set ADDRESS --zone DOMAIN"
        } else {
            "add \"forward DOMAIN ADDRESS\" above \"forward .\""
        };
        let text = format!(
            "It is not forwarded, because it is in local_zones or private_zones of forward. By \
             default, those are domains such as lan and internal, top-level domains that only local \
             names have, and the names without a dot. If a server at a public address has the \
             domain, {step}."
        );
        return (unknown, text);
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

/// Offers the router for the kinds of names that routers give to their DHCP clients.
pub(super) fn router_remedy(name: &str, forwarding: &ForwardingFacts) -> Option<String> {
    let address = forwarding.offered_router.as_ref()?;
    let may_be_device = match reserved_zone(name) {
        Some((zone, ..)) => matches!(zone, "in-addr.arpa" | "ip6.arpa"),
        None => true,
    };
    may_be_device.then(|| {
        format!(
            "If your router knows the names of its devices, run portolan upstreams router {address}"
        )
    })
}

fn reserved_zone(name: &str) -> Option<(&'static str, bool, &'static str)> {
    ZONES.into_iter().find(|(zone, ..)| {
        let above = name.strip_suffix(zone);
        above.is_some_and(|above| above.is_empty() || above.ends_with('.'))
    })
}
