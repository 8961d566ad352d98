//! Local answers for special-use names and for the reverse zones of non-public addresses.
//!
//! Upstreams cannot answer queries for such names, and would learn from them what happens in this
//! network. Names that no server can have are always answered here (RFC 6761, RFC 7686, RFC 9462).
//! Names that a private network may have are answered here unless an upstream may know them: one of
//! a stanza or server block for their special-use zone, or one in a local network, such as a
//! router (RFC 6303 §3, RFC 8375, RFC 6762 §22.1).
//!
//! The properties `local_zones` and `private_zones` add further zones of these two kinds. The
//! default zones of `private_zones`, such as `lan`, follow the rules of `home.arpa`.
//!
//! Names from local sources are answered before a query gets here.

use std::collections::BTreeMap;
use std::iter::successors;
use std::sync::{Arc, LazyLock};

use portolan_namespace::OwnTopLevelDomains;
use portolan_proto::{Class, Flags, Message, Name, Qname, Rcode, Rtype, SuffixMap};

use crate::private_zones::private_zone;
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
    /// The names exist and have no records, as in `resolver.arpa` (RFC 9462 §6.4).
    NoRecords,
    /// The name from whose addresses clients learn the NAT64 prefix (RFC 8880).
    Ipv4Only,
    /// A private network may have names in the zone.
    Private,
}

/// The special-use zone that contains a query name.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SpecialUseZone<'q> {
    /// The zone's apex, in wire form.
    apex: &'q [u8],
    pub(crate) kind: SpecialUseZoneKind,
    pub(crate) origin: ZoneOrigin,
}

/// The reason why a zone is treated specially.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ZoneOrigin {
    /// An RFC reserves it.
    Reserved,
    /// It is a default of `private_zones`.
    Default,
    /// `local_zones` or `private_zones` lists a zone that covers the query name.
    Configured,
}

/// The zones in the properties `local_zones` and `private_zones` of some `forward` directives.
#[derive(Debug)]
pub(crate) struct WithheldZones {
    /// The length of each zone's apex in wire form, and its kind.
    zones: SuffixMap<(usize, SpecialUseZoneKind)>,
    /// The kind of the names without a dot, if they are withheld.
    single_labels: Option<SpecialUseZoneKind>,
    /// Whether the default zones of `private_zones` apply.
    has_defaults: bool,
    /// Whether the server block has `dns64`.
    has_dns64: bool,
    /// The top-level domains that count as default zones.
    own_domains: Arc<OwnTopLevelDomains>,
}

impl WithheldZones {
    pub(crate) fn new(own_domains: Arc<OwnTopLevelDomains>) -> Self {
        Self {
            zones: SuffixMap::default(),
            single_labels: None,
            has_defaults: false,
            has_dns64: false,
            own_domains,
        }
    }

    /// Adds the zones of a directive. One that is in both properties is local.
    pub(crate) fn add(&mut self, config: &ForwardConfig) {
        self.has_defaults |= config.has_default_private_zones();
        self.has_dns64 |= config.has_dns64;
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

    /// Returns the closest listed zone that contains a name, or else the special-use zone, or else
    /// the default one.
    ///
    /// A name whose answer an RFC prescribes, such as `localhost`, keeps that answer.
    #[inline]
    pub(crate) fn find<'q>(&self, qname: &'q Qname, qtype: Rtype) -> Option<SpecialUseZone<'q>> {
        let special = zone(qname).filter(|zone| match zone.kind {
            // RFC 8880 §7.1: a server without DNS64 forwards the name, because its upstream may have it.
            SpecialUseZoneKind::Ipv4Only => {
                self.has_dns64 && !is_for_parent(qname, qtype, zone.apex)
            }
            _ => true,
        });
        let Some(configured) = self.find_configured(qname, qtype) else {
            return special.or_else(|| self.find_default(qname, qtype));
        };
        let prescribed = special.filter(|zone| zone.kind != SpecialUseZoneKind::Private);
        Some(SpecialUseZone {
            origin: ZoneOrigin::Configured,
            ..prescribed.unwrap_or(configured)
        })
    }

    /// Returns the default zone of `private_zones` that contains a name.
    #[inline]
    fn find_default<'q>(&self, qname: &'q Qname, qtype: Rtype) -> Option<SpecialUseZone<'q>> {
        if !self.has_defaults {
            return None;
        }
        let is_own_domain = |label: &[u8]| self.own_domains.contains(label);
        let apex = private_zone(qname.as_wire(), qtype, is_own_domain)?;
        if is_for_parent(qname, qtype, apex) {
            return None;
        }
        Some(SpecialUseZone {
            apex,
            kind: SpecialUseZoneKind::Private,
            origin: ZoneOrigin::Default,
        })
    }

    /// Returns the closest listed zone that contains a name.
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
            origin: ZoneOrigin::Configured,
        })
    }
}

impl SpecialUseZone<'_> {
    /// Returns this zone with NODATA for its names. NXDOMAIN would deny their other types too (RFC 8020).
    pub(crate) fn without_records(self) -> Self {
        Self {
            kind: SpecialUseZoneKind::NoRecords,
            ..self
        }
    }

    /// Returns whether the names in this reserved zone say something about a private network.
    /// Addresses for documentation are in no network.
    pub(crate) fn has_private_names(self) -> bool {
        match self.kind {
            SpecialUseZoneKind::Private => !DOCUMENTATION_ZONES
                .iter()
                .any(|zone| zone.as_wire() == self.apex),
            SpecialUseZoneKind::Loopback => true,
            _ => false,
        }
    }

    /// Returns whether `other` contains `qname`, and is this zone or a part of it.
    pub(crate) fn is_named_by(&self, other: &Name, qname: &Qname) -> bool {
        // The names without a dot have the root as their apex, but `forward .` does not name them.
        !other.is_root() && other.as_wire().len() >= self.apex.len() && qname.is_within(other)
    }
}

/// Returns the special-use zone that contains `qname`, if any.
pub(crate) fn zone(qname: &Qname) -> Option<SpecialUseZone<'_>> {
    let name = qname.as_wire();
    // The last label rules out nearly all names.
    if !has_special_use_zones(ancestors(name).last()?) {
        return None;
    }
    ancestors(name).find_map(|apex| {
        Some(SpecialUseZone {
            apex,
            kind: *ZONES.get(apex)?,
            origin: ZoneOrigin::Reserved,
        })
    })
}

/// Returns whether any of [`ZONES`] is within a top-level domain, which is in wire form.
#[inline]
fn has_special_use_zones(top_level: &[u8]) -> bool {
    matches!(
        top_level,
        b"\x04arpa\0" | b"\x07invalid\0" | b"\x05local\0" | b"\x09localhost\0" | b"\x05onion\0"
    )
}

/// Returns whether a question is for the DS record at `apex`, which belongs to the parent zone. A
/// validator needs the parent's signed response to accept unsigned answers (RFC 4035 §5.2).
fn is_for_parent(qname: &Qname, qtype: Rtype, apex: &[u8]) -> bool {
    qtype == Rtype::DS && qname.as_wire() == apex
}

/// Iterates over a name in wire form and its ancestors, without the root.
#[inline]
pub(crate) fn ancestors(name: &[u8]) -> impl Iterator<Item = &[u8]> {
    successors(Some(name), |name| {
        name.get(1 + usize::from(*name.first()?)..)
    })
    .take_while(|name| name.len() > 1)
}

/// Synthesizes the answer for a name in a special-use zone. Returns `None` for classes other than
/// IN.
pub(crate) fn answer(question: &Question, zone: SpecialUseZone<'_>) -> Option<ForwardAnswer> {
    if question.qclass != Class::IN {
        return None;
    }
    let ttl = match zone.origin {
        ZoneOrigin::Reserved => TTL,
        ZoneOrigin::Default | ZoneOrigin::Configured => CONFIGURED_TTL,
    };
    let is_apex = question.qname.as_wire() == zone.apex;
    let soa = soa(zone.apex, ttl);
    let answers: &[&[u8]] = match (zone.kind, question.qtype) {
        (SpecialUseZoneKind::Localhost, Rtype::A) => &[&[127, 0, 0, 1]],
        (SpecialUseZoneKind::Localhost, Rtype::AAAA) => {
            &[&[0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1]]
        }
        (SpecialUseZoneKind::Loopback, Rtype::PTR) if is_own_address(&question.qname) => {
            &[LOCALHOST]
        }
        (SpecialUseZoneKind::Ipv4Only, Rtype::A) if is_apex => {
            &[&[192, 0, 0, 170], &[192, 0, 0, 171]]
        }
        (_, Rtype::SOA) if is_apex => &[&soa],
        _ => &[],
    };
    let exists = is_apex
        || match zone.kind {
            SpecialUseZoneKind::Localhost | SpecialUseZoneKind::NoRecords => true,
            SpecialUseZoneKind::Loopback => is_own_address(&question.qname),
            SpecialUseZoneKind::Never
            | SpecialUseZoneKind::Ipv4Only
            | SpecialUseZoneKind::Private => false,
        };
    let rcode = if exists {
        Rcode::NOERROR
    } else {
        Rcode::NXDOMAIN
    };
    let flags = Flags::RESPONSE | Flags::AUTHORITATIVE | Flags::RECURSION_AVAILABLE | rcode.0;
    let mut wire = vec![0, 0];
    wire.extend_from_slice(&flags.to_be_bytes());
    let answer_count = u8::try_from(answers.len()).ok()?;
    let authority_count = u8::from(answers.is_empty());
    wire.extend_from_slice(&[0, 1, 0, answer_count, 0, authority_count, 0, 0]);
    wire.extend_from_slice(question.octets());
    for data in answers {
        record(&mut wire, &[0xc0, 12], question.qtype, ttl, data);
    }
    if answers.is_empty() {
        record(&mut wire, zone.apex, Rtype::SOA, ttl, &soa);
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

/// The reverse zones of the addresses for documentation (RFC 6303 §4.2, §4.6).
static DOCUMENTATION_ZONES: LazyLock<[Name; 4]> = LazyLock::new(|| {
    [
        "2.0.192.in-addr.arpa",
        "100.51.198.in-addr.arpa",
        "113.0.203.in-addr.arpa",
        "8.b.d.0.1.0.0.2.ip6.arpa",
    ]
    .map(|zone| zone.parse().expect("a constant name"))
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
        ("resolver.arpa", SpecialUseZoneKind::NoRecords),
        ("ipv4only.arpa", SpecialUseZoneKind::Ipv4Only),
        // RFC 6303 §4.2, §4.3: addresses that no host has.
        ("0.in-addr.arpa", SpecialUseZoneKind::Never),
        ("255.255.255.255.in-addr.arpa", SpecialUseZoneKind::Never),
        (UNSPECIFIED_6, SpecialUseZoneKind::Never),
        // RFC 6762 §22.1, RFC 8375.
        ("local", SpecialUseZoneKind::Private),
        ("home.arpa", SpecialUseZoneKind::Private),
        // RFC 6303 §4.1, §4.2: private and link-local.
        ("10.in-addr.arpa", SpecialUseZoneKind::Private),
        ("168.192.in-addr.arpa", SpecialUseZoneKind::Private),
        ("254.169.in-addr.arpa", SpecialUseZoneKind::Private),
        // RFC 4193, RFC 6303 §4.4, §4.5: unique local and link-local.
        ("c.f.ip6.arpa", SpecialUseZoneKind::Private),
        ("d.f.ip6.arpa", SpecialUseZoneKind::Private),
        ("8.e.f.ip6.arpa", SpecialUseZoneKind::Private),
        ("9.e.f.ip6.arpa", SpecialUseZoneKind::Private),
        ("a.e.f.ip6.arpa", SpecialUseZoneKind::Private),
        ("b.e.f.ip6.arpa", SpecialUseZoneKind::Private),
    ]
    .map(|(zone, kind)| (zone.to_owned(), kind))
    .to_vec();
    zones.extend(
        (16..32).map(|octet| (reverse(format!("{octet}.172")), SpecialUseZoneKind::Private)),
    );
    zones.extend(
        DOCUMENTATION_ZONES
            .iter()
            .map(|zone| (zone.to_string(), SpecialUseZoneKind::Private)),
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
            ("_dns.resolver.arpa", Some(SpecialUseZoneKind::NoRecords)),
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
    fn the_last_label_rules_out_no_special_use_zone() {
        for apex in ZONES.keys() {
            assert!(has_special_use_zones(ancestors(apex).last().unwrap()));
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
}
