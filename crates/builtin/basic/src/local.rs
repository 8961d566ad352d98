//! The `local` directive: answers for `localhost` and for reverse zones that are never forwarded.

mod setup;

use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use portolan_corefile::position::Located;
use portolan_proto::{
    Class, DecodedReply, Flags, Name, Qname, Rcode, Rdata, ReplyRecord, Rtype, Section,
};
use portolan_server::{DnsRequest, QueryStage, QueryStageResult};

pub(crate) use self::setup::{FORM, setup};
use crate::install::{DirectiveInstallContext, ServerBlockHandlers};

/// The settings of the `local` directive, which answers queries for `localhost`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LocalhostSettings {
    /// Whether names of the form `localhost.DOMAIN` also resolve to this host. Default yes.
    pub localhost_prefix: bool,
}

pub(crate) fn note(_: &LocalhostSettings) -> String {
    "answers for localhost".to_owned()
}

pub(crate) fn install(
    local: &Located<LocalhostSettings>,
    _: &DirectiveInstallContext<'_>,
    handlers: &mut ServerBlockHandlers,
) -> anyhow::Result<()> {
    let stage = LocalhostStage::new(local.localhost_prefix);
    handlers.early_stages.push(Arc::new(stage));
    Ok(())
}

/// A stage that answers for `localhost` and for the reverse zones 0, 127 and 255 (RFC 6303).
#[derive(Debug)]
struct LocalhostStage {
    localhost: Name,
    zones: Vec<Name>,
    /// The reverse name of 127.0.0.1.
    loopback: Name,
    /// Whether `localhost.<domain>` also means this host. Stub resolvers with a search list query
    /// such names.
    has_prefix: bool,
}

/// The kind of a name in the zones of the `local` directive.
enum LocalhostNameKind {
    /// A name of this host.
    Host,
    /// The reverse name of 127.0.0.1.
    Loopback,
    /// The apex of a reverse zone.
    Apex,
    /// A nonexistent name within one of the reverse zones.
    Nonexistent,
}

impl LocalhostStage {
    /// Creates the stage. With `has_prefix`, it also answers for `localhost.<domain>`.
    fn new(has_prefix: bool) -> Self {
        let reverse = |labels: &[&str]| {
            let wire: Vec<u8> = labels
                .iter()
                .chain(&["in-addr", "arpa"])
                .flat_map(|label| {
                    let length = u8::try_from(label.len()).unwrap_or_default();
                    std::iter::once(length).chain(label.bytes())
                })
                .chain([0])
                .collect();
            Name::from_wire(&wire).unwrap_or_else(|_| Name::root())
        };
        Self {
            localhost: Name::from_wire(LOCALHOST).unwrap_or_else(|_| Name::root()),
            zones: ["0", "127", "255"].map(|net| reverse(&[net])).into(),
            loopback: reverse(&["1", "0", "0", "127"]),
            has_prefix,
        }
    }

    /// Returns the kind of `qname` and its zone, or `None` if the stage does not handle the name.
    fn look_up(&self, qname: &Qname) -> Option<(LocalhostNameKind, Name)> {
        if qname.is_within(&self.localhost) {
            return Some((LocalhostNameKind::Host, self.localhost.clone()));
        }
        if self.has_prefix && qname.as_wire().starts_with(b"\x09localhost") {
            return Some((LocalhostNameKind::Host, qname.to_name()));
        }
        let zone = self.zones.iter().find(|zone| qname.is_within(zone))?;
        let name = qname.to_name();
        let known = if name == self.loopback {
            LocalhostNameKind::Loopback
        } else if name == *zone {
            LocalhostNameKind::Apex
        } else {
            LocalhostNameKind::Nonexistent
        };
        Some((known, zone.clone()))
    }
}

impl QueryStage for LocalhostStage {
    fn plugin(&self) -> &'static str {
        "local"
    }

    fn may_answer(&self, request: &DnsRequest<'_>) -> bool {
        self.look_up(&request.query.qname).is_some()
    }

    fn answer(&self, request: &DnsRequest<'_>) -> QueryStageResult {
        let query = request.query;
        if query.qclass != Class::IN {
            return QueryStageResult::Next;
        }
        let Some((known, zone)) = self.look_up(&query.qname) else {
            return QueryStageResult::Next;
        };
        let rdata = match (&known, query.qtype) {
            (LocalhostNameKind::Host, Rtype::A) => Some(wire(&Rdata::A(Ipv4Addr::LOCALHOST))),
            (LocalhostNameKind::Host, Rtype::AAAA) => Some(wire(&Rdata::Aaaa(Ipv6Addr::LOCALHOST))),
            (LocalhostNameKind::Loopback, Rtype::PTR)
            | (LocalhostNameKind::Host | LocalhostNameKind::Apex, Rtype::NS) => {
                Some(LOCALHOST.to_vec())
            }
            (LocalhostNameKind::Host | LocalhostNameKind::Apex, Rtype::SOA)
                if query.qname.to_name() == zone =>
            {
                Some(soa())
            }
            _ => None,
        };
        let (section, owner, rtype, rdata) = match rdata {
            Some(rdata) => (Section::Answer, query.qname.to_name(), query.qtype, rdata),
            None => (Section::Authority, zone, Rtype::SOA, soa()),
        };
        let reply = DecodedReply {
            rcode: match known {
                LocalhostNameKind::Nonexistent => Rcode::NXDOMAIN,
                LocalhostNameKind::Host | LocalhostNameKind::Loopback | LocalhostNameKind::Apex => {
                    Rcode::NOERROR
                }
            },
            flags: Flags::default(),
            records: vec![ReplyRecord {
                section,
                owner,
                rtype,
                class: Class::IN,
                ttl: TTL,
                rdata,
            }],
        };
        QueryStageResult::Reply(reply, None)
    }
}

fn wire(rdata: &Rdata) -> Vec<u8> {
    let mut octets = Vec::new();
    rdata.write_to(&mut octets);
    octets
}

/// Returns the SOA RDATA that all of these zones share (RFC 6303 §3).
fn soa() -> Vec<u8> {
    let mut octets = [LOCALHOST, b"\x04root", LOCALHOST].concat();
    for field in [1, 0, 0, 0, TTL] {
        octets.extend_from_slice(&field.to_be_bytes());
    }
    octets
}

/// `localhost.` in wire form.
const LOCALHOST: &[u8] = b"\x09localhost\0";

/// The TTL of the `localhost` records in seconds: one week, because these names never change.
const TTL: u32 = 604_800;

#[cfg(test)]
mod tests {
    use portolan_proto::Query;

    use super::*;
    use crate::testing::{query, request};

    /// Returns the response code and the section, type and owner of the only record, or `None` if
    /// the query is passed on.
    fn query_stage(
        name: &str,
        qtype: Rtype,
        has_prefix: bool,
    ) -> Option<(Rcode, Section, Rtype, String)> {
        let octets = query(name, qtype);
        let query = Query::read(&octets).unwrap();
        match LocalhostStage::new(has_prefix).answer(&request(&query)) {
            QueryStageResult::Reply(reply, None) => {
                let [record] = &reply.records[..] else {
                    panic!("{reply:?}");
                };
                let owner = record.owner.to_string();
                Some((reply.rcode, record.section, record.rtype, owner))
            }
            QueryStageResult::Next => None,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn names_of_this_host_are_answered_and_no_others() {
        use Section::{Answer, Authority};
        let found = Rcode::NOERROR;
        let missing = Rcode::NXDOMAIN;
        let nets = "127.in-addr.arpa.";
        for (name, qtype, expected) in [
            ("localhost", Rtype::A, (found, Answer, "localhost.")),
            (
                "www.localhost",
                Rtype::AAAA,
                (found, Answer, "www.localhost."),
            ),
            ("localhost", Rtype::MX, (found, Authority, "localhost.")),
            ("localhost.lan", Rtype::A, (found, Answer, "localhost.lan.")),
            (
                "localhost.lan",
                Rtype::TXT,
                (found, Authority, "localhost.lan."),
            ),
            (
                "1.0.0.127.in-addr.arpa",
                Rtype::PTR,
                (found, Answer, "1.0.0.127.in-addr.arpa."),
            ),
            ("127.in-addr.arpa", Rtype::SOA, (found, Answer, nets)),
            ("127.in-addr.arpa", Rtype::PTR, (found, Authority, nets)),
            (
                "2.0.0.127.in-addr.arpa",
                Rtype::PTR,
                (missing, Authority, nets),
            ),
            (
                "0.in-addr.arpa",
                Rtype::NS,
                (found, Answer, "0.in-addr.arpa."),
            ),
        ] {
            let (rcode, section, _, owner) = query_stage(name, qtype, true).expect(name);
            assert_eq!((rcode, section, &*owner), expected, "{name} {qtype}");
        }
        assert_eq!(query_stage("mylocalhost", Rtype::A, true), None);
        assert_eq!(query_stage("128.in-addr.arpa", Rtype::PTR, true), None);
        assert_eq!(query_stage("localhost.lan", Rtype::A, false), None);
    }
}
