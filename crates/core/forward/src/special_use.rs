//! Local answers for special-use names and for the reverse zones of non-public addresses.
//!
//! Upstreams cannot answer queries for such names, and would learn from them what happens in this
//! network. Names that no server can have are always answered here (RFC 6761, RFC 7686, RFC 9462).
//! Names that a private network may have are answered here unless an upstream may know them: one of
//! a stanza or server block for their special-use zone, or one at a private address, such as a
//! router (RFC 6303 §3, RFC 8375, RFC 6762 §22.1).
//!
//! The properties `local_zones` and `private_zones` add further zones of these two kinds.
//!
//! Names from local sources are answered before a query gets here.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::LazyLock;

use portolan_proto::{Class, Flags, Message, Name, Qname, Rcode, Rtype, SuffixMap};

use crate::{ForwardAnswer, ForwardConfig, Question, single_label};

/// The purpose of a special-use zone, which determines how its names are answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SpecialUseZoneKind {
    /// This host (RFC 6761 §6.3).
    Localhost,
    /// The reverse zone of this host's own addresses (RFC 6303 §4.2).
    Loopback,
    /// No names exist in the zone.
    Never,
    /// The zone exists and has no records (RFC 9462 §6.4).
    Resolver,
    /// A private network may have names in the zone.
    Private,
}

/// The special-use zone that contains a query name.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SpecialUseZone<'q> {
    /// The zone's apex, in wire form.
    apex: &'q [u8],
    pub(crate) kind: SpecialUseZoneKind,
    /// Whether `local_zones` or `private_zones` covers the query name.
    pub(crate) is_configured: bool,
}

/// The zones in the properties `local_zones` and `private_zones` of some `forward` directives.
#[derive(Debug, Default)]
pub(crate) struct WithheldZones {
    /// The length of each zone's apex in wire form, and its kind.
    zones: SuffixMap<(usize, SpecialUseZoneKind)>,
    /// The kind of the names without a dot, if they are withheld.
    single_labels: Option<SpecialUseZoneKind>,
}

impl WithheldZones {
    /// Adds the zones of a directive. One that is in both properties is local.
    pub(crate) fn add(&mut self, config: &ForwardConfig) {
        for (zones, kind) in [
            (&config.local_zones, SpecialUseZoneKind::Never),
            (&config.private_zones, SpecialUseZoneKind::Private),
        ] {
            for zone in zones {
                if single_label::is_zone(zone) {
                    self.single_labels.get_or_insert(kind);
                } else {
                    self.zones
                        .get_or_insert_with(zone, || (zone.as_wire().len(), kind));
                }
            }
        }
    }

    /// Returns the closest of these zones that contains a name, or else the special-use zone.
    ///
    /// A name whose answer an RFC prescribes, such as `localhost`, keeps that answer.
    #[inline]
    pub(crate) fn find<'q>(&self, qname: &'q Qname, qtype: Rtype) -> Option<SpecialUseZone<'q>> {
        let special = zone(qname);
        let Some(configured) = self.find_configured(qname, qtype) else {
            return special;
        };
        let prescribed = special.filter(|zone| zone.kind != SpecialUseZoneKind::Private);
        Some(SpecialUseZone {
            is_configured: true,
            ..prescribed.unwrap_or(configured)
        })
    }

    /// Returns the closest of these zones that contains a name.
    #[inline]
    pub(crate) fn find_configured<'q>(
        &self,
        qname: &'q Qname,
        qtype: Rtype,
    ) -> Option<SpecialUseZone<'q>> {
        let name = qname.as_wire();
        // A single label lies in the root zone, whose name takes one octet.
        let in_root = || {
            let kind = self.single_labels?;
            single_label::matches(name, qtype).then_some((1, kind))
        };
        let (apex_length, kind) = self
            .zones
            .enclosing(name)
            .next()
            .copied()
            .or_else(in_root)?;
        Some(SpecialUseZone {
            apex: name.get(name.len() - apex_length..)?,
            kind,
            is_configured: true,
        })
    }
}

impl SpecialUseZone<'_> {
    /// Returns whether this zone contains `ancestor`, which is an ancestor of the query name.
    pub(crate) fn encloses(&self, ancestor: &Name) -> bool {
        ancestor.as_wire().len() >= self.apex.len()
    }
}

/// Returns the special-use zone that contains `qname`, if any.
pub(crate) fn zone(qname: &Qname) -> Option<SpecialUseZone<'_>> {
    let mut rest = qname.as_wire();
    // The last label rules out nearly all names.
    if !TOP_LEVEL_LABELS.contains(last_label(rest)) {
        return None;
    }
    while let Some((&length, tail)) = rest.split_first() {
        if length == 0 {
            break;
        }
        if let Some(&kind) = ZONES.get(rest) {
            return Some(SpecialUseZone {
                apex: rest,
                kind,
                is_configured: false,
            });
        }
        rest = tail.get(usize::from(length)..).unwrap_or_default();
    }
    None
}

/// Returns the last label of a wire-form name, including its length and the root label.
fn last_label(name: &[u8]) -> &[u8] {
    let mut last = name;
    let mut rest = name;
    while let Some((&length, tail)) = rest.split_first()
        && length > 0
    {
        last = rest;
        rest = tail.get(usize::from(length)..).unwrap_or_default();
    }
    last
}

/// Returns whether an upstream at this address may know the names of private networks.
pub(crate) fn is_private(address: IpAddr) -> bool {
    portolan_proto::is_private(address)
}

/// Synthesizes the answer for a name in a special-use zone. Returns `None` for classes other than
/// IN.
pub(crate) fn answer(question: &Question, zone: SpecialUseZone<'_>) -> Option<ForwardAnswer> {
    if question.qclass != Class::IN {
        return None;
    }
    let ttl = if zone.is_configured {
        CONFIGURED_TTL
    } else {
        TTL
    };
    let is_apex = question.qname.as_wire() == zone.apex;
    let data: Option<Vec<u8>> = match (zone.kind, question.qtype) {
        (SpecialUseZoneKind::Localhost, Rtype::A) => Some(vec![127, 0, 0, 1]),
        (SpecialUseZoneKind::Localhost, Rtype::AAAA) => {
            Some(vec![0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1])
        }
        (SpecialUseZoneKind::Loopback, Rtype::PTR) if is_own_address(&question.qname) => {
            Some(LOCALHOST.to_vec())
        }
        (_, Rtype::SOA) if is_apex => Some(soa(zone.apex, ttl)),
        _ => None,
    };
    let exists = is_apex
        || match zone.kind {
            SpecialUseZoneKind::Localhost | SpecialUseZoneKind::Resolver => true,
            SpecialUseZoneKind::Loopback => is_own_address(&question.qname),
            SpecialUseZoneKind::Never | SpecialUseZoneKind::Private => false,
        };
    let rcode = if exists {
        Rcode::NOERROR
    } else {
        Rcode::NXDOMAIN
    };
    let flags = Flags::RESPONSE | Flags::AUTHORITATIVE | Flags::RECURSION_AVAILABLE | rcode.0;
    let mut wire = vec![0, 0];
    wire.extend_from_slice(&flags.to_be_bytes());
    let (answers, authorities) = if data.is_some() { (1, 0) } else { (0, 1) };
    wire.extend_from_slice(&[0, 1, 0, answers, 0, authorities, 0, 0]);
    wire.extend_from_slice(question.octets());
    match data {
        Some(data) => record(&mut wire, &[0xc0, 12], question.qtype, ttl, &data),
        None => record(&mut wire, zone.apex, Rtype::SOA, ttl, &soa(zone.apex, ttl)),
    }
    Some(ForwardAnswer {
        message: Message::parse(wire).ok()?,
        ede: None,
        upstream: None,
    })
}

fn record(wire: &mut Vec<u8>, owner: &[u8], rtype: Rtype, ttl: u32, data: &[u8]) {
    wire.extend_from_slice(owner);
    wire.extend_from_slice(&rtype.0.to_be_bytes());
    wire.extend_from_slice(&Class::IN.0.to_be_bytes());
    wire.extend_from_slice(&ttl.to_be_bytes());
    let length = u16::try_from(data.len()).expect("these records are short");
    wire.extend_from_slice(&length.to_be_bytes());
    wire.extend_from_slice(data);
}

/// Builds the SOA data of an empty zone (RFC 6303 §3).
fn soa(apex: &[u8], ttl: u32) -> Vec<u8> {
    let mut data = apex.to_vec();
    data.extend_from_slice(b"\x06nobody\x07invalid\0");
    for field in [1, 3600, 1200, 604_800, ttl] {
        data.extend_from_slice(&field.to_be_bytes());
    }
    data
}

/// Returns whether `qname` is the reverse name of 127.0.0.1 or `::1`.
fn is_own_address(qname: &Qname) -> bool {
    LOOPBACK_REVERSE_NAMES
        .iter()
        .any(|name| qname.as_wire() == name.as_wire())
}

/// The TTL of synthesized answers, in seconds (RFC 6303 §3).
const TTL: u32 = 10_800;

/// The TTL in a zone of the configuration, to which people add names at any time.
const CONFIGURED_TTL: u32 = 10;

/// `localhost`, in wire form.
const LOCALHOST: &[u8] = b"\x09localhost\0";

/// The reverse names of 127.0.0.1 and `::1`.
static LOOPBACK_REVERSE_NAMES: LazyLock<[Name; 2]> = LazyLock::new(|| {
    ["127.0.0.1", "::1"].map(|text| Name::reverse(text.parse().expect("a constant address")))
});

/// The special-use zones, by their apex in wire form.
static ZONES: LazyLock<BTreeMap<Box<[u8]>, SpecialUseZoneKind>> = LazyLock::new(|| {
    let reverse = |prefix: String| format!("{prefix}.in-addr.arpa");
    let mut zones: Vec<(String, SpecialUseZoneKind)> = [
        ("localhost", SpecialUseZoneKind::Localhost),
        ("127.in-addr.arpa", SpecialUseZoneKind::Loopback),
        (LOOPBACK_6, SpecialUseZoneKind::Loopback),
        // RFC 6761 §6.4, RFC 7686, RFC 9462 §6.4.
        ("invalid", SpecialUseZoneKind::Never),
        ("onion", SpecialUseZoneKind::Never),
        ("resolver.arpa", SpecialUseZoneKind::Resolver),
        // RFC 6303 §4.2, §4.3: addresses that no host has.
        ("0.in-addr.arpa", SpecialUseZoneKind::Never),
        ("255.255.255.255.in-addr.arpa", SpecialUseZoneKind::Never),
        (UNSPECIFIED_6, SpecialUseZoneKind::Never),
        // RFC 6762 §22.1, RFC 8375.
        ("local", SpecialUseZoneKind::Private),
        ("home.arpa", SpecialUseZoneKind::Private),
        // RFC 6303 §4.1, §4.2: private, link-local and documentation.
        ("10.in-addr.arpa", SpecialUseZoneKind::Private),
        ("168.192.in-addr.arpa", SpecialUseZoneKind::Private),
        ("254.169.in-addr.arpa", SpecialUseZoneKind::Private),
        ("2.0.192.in-addr.arpa", SpecialUseZoneKind::Private),
        ("100.51.198.in-addr.arpa", SpecialUseZoneKind::Private),
        ("113.0.203.in-addr.arpa", SpecialUseZoneKind::Private),
        // RFC 6303 §4.4 to §4.6.
        ("d.f.ip6.arpa", SpecialUseZoneKind::Private),
        ("8.e.f.ip6.arpa", SpecialUseZoneKind::Private),
        ("9.e.f.ip6.arpa", SpecialUseZoneKind::Private),
        ("a.e.f.ip6.arpa", SpecialUseZoneKind::Private),
        ("b.e.f.ip6.arpa", SpecialUseZoneKind::Private),
        ("8.b.d.0.1.0.0.2.ip6.arpa", SpecialUseZoneKind::Private),
    ]
    .map(|(zone, kind)| (zone.to_owned(), kind))
    .to_vec();
    zones.extend(
        (16..32).map(|octet| (reverse(format!("{octet}.172")), SpecialUseZoneKind::Private)),
    );
    // RFC 7793: shared addresses.
    zones.extend(
        (64..128).map(|octet| (reverse(format!("{octet}.100")), SpecialUseZoneKind::Private)),
    );
    zones
        .into_iter()
        .map(|(zone, kind)| {
            let name: Name = zone.parse().expect("a constant name");
            (name.as_wire().into(), kind)
        })
        .collect()
});

/// The last labels of the special-use zones.
static TOP_LEVEL_LABELS: LazyLock<BTreeSet<&'static [u8]>> =
    LazyLock::new(|| ZONES.keys().map(|apex| last_label(apex)).collect());

/// The reverse name of `::1`.
const LOOPBACK_6: &str = "1.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.ip6.arpa";

/// The reverse name of `::`.
const UNSPECIFIED_6: &str =
    "0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.ip6.arpa";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn special_use_names_are_recognized() {
        for (name, kind) in [
            ("localhost", Some(SpecialUseZoneKind::Localhost)),
            ("a.b.localhost", Some(SpecialUseZoneKind::Localhost)),
            ("x.invalid", Some(SpecialUseZoneKind::Never)),
            ("x.onion", Some(SpecialUseZoneKind::Never)),
            ("_dns.resolver.arpa", Some(SpecialUseZoneKind::Resolver)),
            ("printer.local", Some(SpecialUseZoneKind::Private)),
            ("nas.home.arpa", Some(SpecialUseZoneKind::Private)),
            (
                "1.1.168.192.in-addr.arpa",
                Some(SpecialUseZoneKind::Private),
            ),
            ("1.1.31.172.in-addr.arpa", Some(SpecialUseZoneKind::Private)),
            (
                "1.1.100.100.in-addr.arpa",
                Some(SpecialUseZoneKind::Private),
            ),
            ("1.0.0.127.in-addr.arpa", Some(SpecialUseZoneKind::Loopback)),
            ("1.1.32.172.in-addr.arpa", None),
            ("1.1.63.100.in-addr.arpa", None),
            ("8.8.8.8.in-addr.arpa", None),
            ("in-addr.arpa", None),
            ("arpa", None),
            ("localhost.example", None),
            ("mylocalhost", None),
            ("example.test", None),
            (".", None),
        ] {
            let name: Name = name.parse().unwrap();
            let found = zone(&Qname::from(&name)).map(|zone| zone.kind);
            assert_eq!(found, kind, "{name}");
        }
    }

    #[test]
    fn answers_are_those_of_the_rfcs() {
        for (name, qtype, rcode, rtype) in [
            ("localhost", Rtype::A, Rcode::NOERROR, Rtype::A),
            ("x.localhost", Rtype::AAAA, Rcode::NOERROR, Rtype::AAAA),
            ("localhost", Rtype::MX, Rcode::NOERROR, Rtype::SOA),
            (
                "1.0.0.127.in-addr.arpa",
                Rtype::PTR,
                Rcode::NOERROR,
                Rtype::PTR,
            ),
            (
                "2.0.0.127.in-addr.arpa",
                Rtype::PTR,
                Rcode::NXDOMAIN,
                Rtype::SOA,
            ),
            (LOOPBACK_6, Rtype::PTR, Rcode::NOERROR, Rtype::PTR),
            ("onion", Rtype::A, Rcode::NOERROR, Rtype::SOA),
            ("x.onion", Rtype::A, Rcode::NXDOMAIN, Rtype::SOA),
            ("10.in-addr.arpa", Rtype::SOA, Rcode::NOERROR, Rtype::SOA),
            ("_dns.resolver.arpa", Rtype(64), Rcode::NOERROR, Rtype::SOA),
        ] {
            let question = Question::new(&name.parse().unwrap(), qtype, Class::IN);
            let zone = zone(&question.qname).unwrap();
            let answer = answer(&question, zone).unwrap();
            assert_eq!(answer.message.rcode(), rcode, "{name}");
            assert!(answer.message.flags().has(Flags::AUTHORITATIVE), "{name}");
            let record = answer.message.records().next().unwrap();
            assert_eq!(record.rtype, rtype, "{name}");
            assert_eq!(record.ttl, TTL);
            if rtype == Rtype::SOA {
                assert_eq!(record.soa_minimum(), Some(TTL), "{name}");
            }
        }
    }

    #[test]
    fn another_class_has_no_special_names() {
        let question = Question::new(&"localhost".parse().unwrap(), Rtype::A, Class::CH);
        assert!(answer(&question, zone(&question.qname).unwrap()).is_none());
    }

    #[test]
    fn private_upstream_addresses_are_recognized() {
        for (address, expected) in [
            ("192.168.1.1", true),
            ("127.0.0.53", true),
            ("100.64.0.1", true),
            ("fd00::1", true),
            ("fe80::1", true),
            ("::ffff:10.0.0.1", true),
            ("9.9.9.9", false),
            ("100.128.0.1", false),
            ("2620:fe::fe", false),
        ] {
            assert_eq!(is_private(address.parse().unwrap()), expected, "{address}");
        }
    }
}
