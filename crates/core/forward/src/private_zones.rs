//! The rule that says which names are private.
//!
//! Such a name is given only to our own clients, and asked only of upstreams in a local network.

use portolan_namespace::is_public_suffix;
use portolan_proto::{Qname, Rtype};

use crate::special_use::{SpecialUseZone, ancestors};
use crate::{Resolver, single_label, special_use};

/// The length of the longest name for which [`is_default_private_zone`] holds.
pub const LONGEST_DEFAULT_PRIVATE_ZONE: usize = b"\x0blocaldomain\0".len();

/// The root, in wire form.
const ROOT: &[u8] = b"\0";

/// Returns whether a local name is private.
///
/// The name itself shows that its top-level domain has a local name, so any domain that is not public counts.
/// `resolvers` add the zones that their `private_zones` lists.
pub fn is_private_local_name<'r>(
    resolvers: impl IntoIterator<Item = &'r Resolver>,
    qname: &Qname,
    qtype: Rtype,
) -> bool {
    special_use::zone(qname).is_some_and(SpecialUseZone::has_private_names)
        || private_zone(qname.as_wire(), qtype, |label| !is_public_suffix(&[label])).is_some()
        || resolvers
            .into_iter()
            .any(|resolver| resolver.is_in_private_zone(qname, qtype))
}

/// Returns the apex of the private zone that contains a name, apart from the zones that an RFC
/// reserves. Both are in lower-case wire form, and the names without a dot have the root.
/// `is_own_domain` says whether the top-level domain with a label is one of this network's own.
#[inline]
pub(crate) fn private_zone(
    name: &[u8],
    qtype: Rtype,
    is_own_domain: impl FnOnce(&[u8]) -> bool,
) -> Option<&[u8]> {
    let mut top_level = ROOT;
    for zone in ancestors(name) {
        if is_default_private_zone(zone) {
            return Some(zone);
        }
        top_level = zone;
    }
    if let [_length, label @ .., 0] = top_level
        && is_own_domain(label)
    {
        return Some(top_level);
    }
    single_label::matches(name, qtype).then_some(ROOT)
}

/// Returns whether a name in lower-case wire form is the apex of a zone that is private even without
/// local names.
///
/// They are `test` (RFC 6761 §6.2), the domains of RFC 6762, appendix G, and the defaults of many
/// hosts and routers.
#[inline]
pub fn is_default_private_zone(name: &[u8]) -> bool {
    matches!(
        name,
        b"\x08internal\0"
            | b"\x08intranet\0"
            | b"\x07private\0"
            | b"\x04corp\0"
            | b"\x04home\0"
            | b"\x03lan\0"
            | b"\x04test\0"
            | b"\x0blocaldomain\0"
            | b"\x05fritz\x03box\0"
    )
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use portolan_namespace::OwnTopLevelDomains;
    use portolan_proto::Name;

    use super::*;
    use crate::ForwardConfig;
    use crate::special_use::WithheldZones;

    const PRIVATE: &str = "home.arpa nas.home.arpa nas.lan a.b.c.d.e.f.internal web.docker printer.local \
                           nas media nas.fritz.box web.test 10.in-addr.arpa 5.0.16.172.in-addr.arpa \
                           1.168.192.in-addr.arpa 1.0.64.100.in-addr.arpa 2.0.0.127.in-addr.arpa \
                           1.0.c.f.ip6.arpa 1.0.d.f.ip6.arpa 0.8.e.f.ip6.arpa";

    #[test]
    fn private_names_are_those_that_the_public_dns_cannot_have() {
        let public = ". example.org a.b.c.d.e.example.co.uk home.example.org lan.org ipv4only.arpa \
                      _dns.resolver.arpa 172.in-addr.arpa 5.0.32.172.in-addr.arpa in-addr.arpa \
                      10.113.0.203.in-addr.arpa x.in-addr.arpa 8.b.d.0.1.0.0.2.ip6.arpa a.xn--p1ai";
        for (names, expected) in [(PRIVATE, true), (public, false)] {
            for text in names.split_whitespace() {
                let is_private = is_private_local_name(None, &qname(text), Rtype::A);
                assert_eq!(is_private, expected, "{text}");
            }
        }
    }

    #[test]
    fn the_delegation_of_a_top_level_domain_is_public() {
        assert!(!is_private_local_name(None, &qname("media"), Rtype::NS));
        assert!(is_private_local_name(None, &qname("lan"), Rtype::SOA));
    }

    #[test]
    fn a_name_that_strangers_do_not_get_is_withheld_from_public_upstreams() {
        for text in PRIVATE.split_whitespace() {
            let name: Name = text.parse().unwrap();
            let domains = Arc::new(OwnTopLevelDomains::default());
            domains.record_name(&name);
            let mut zones = WithheldZones::new(domains);
            zones.add(&ForwardConfig::default());
            assert!(zones.find(&qname(text), Rtype::A).is_some(), "{text}");
        }
    }

    fn qname(text: &str) -> Qname {
        Qname::from(&text.parse::<Name>().unwrap())
    }
}
