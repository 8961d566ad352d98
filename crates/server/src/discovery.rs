//! Discovery of designated resolvers (RFC 9462): a client learns over plain DNS where this
//! server speaks encrypted.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::LazyLock;

use portolan_certificates::ServerTls;
use portolan_proto::Class;
use portolan_proto::DecodedReply;
use portolan_proto::Flags;
use portolan_proto::Name;
use portolan_proto::Qname;
use portolan_proto::Rcode;
use portolan_proto::ReplyRecord;
use portolan_proto::Rtype;
use portolan_proto::Section;
use portolan_proto::write_option;

use crate::DnsRequest;
use crate::ListenAddr;
use crate::ListenScheme;
use crate::Stage;
use crate::StageResult;
use crate::https::request::PATH;

/// Answers for `resolver.arpa`, and for `_dns` before the names of the listeners.
#[derive(Debug)]
pub struct DiscoveryStage {
    /// The listeners, the best first.
    listeners: Vec<DesignatedResolver>,
}

/// An encrypted listener that clients may be told of.
#[derive(Debug)]
pub struct DesignatedResolver {
    /// Where it listens.
    pub addr: ListenAddr,
    /// Its certificates.
    pub tls: Arc<ServerTls>,
    /// Its name; `None` for the first in its certificate.
    pub name: Option<Name>,
    /// Where clients reach it; empty for the address that they have asked.
    pub addresses: Vec<IpAddr>,
    /// Whether it is told although clients cannot verify it.
    pub always: bool,
}

// === impl Discovery ===

impl DiscoveryStage {
    /// Tells of some listeners.
    pub fn new(mut listeners: Vec<DesignatedResolver>) -> Self {
        listeners.sort_by_key(|listener| listener.addr.scheme);
        Self { listeners }
    }

    /// The records of `owner` for a client that has `asked` an address: of the listeners with
    /// the name `known`, or else of those that it can verify by that address.
    fn records(&self, owner: &Name, known: Option<&Name>, queried_ip: IpAddr) -> Vec<ReplyRecord> {
        let (mut services, mut records) = (Vec::new(), Vec::new());
        for listener in &self.listeners {
            let addresses = listener.addresses(queried_ip);
            let Some(target) = listener.target(&addresses, known) else {
                continue;
            };
            let service = listener.svcb_rdata(&target);
            if !services.contains(&service) {
                services.push(service);
            }
            for record in addresses.iter().map(|it| address_record(&target, *it)) {
                if !records.contains(&record) {
                    records.push(record);
                }
            }
        }
        records.extend((1_u16..).zip(services).map(|(priority, service)| {
            let rdata = [&priority.to_be_bytes()[..], &service].concat();
            record(Section::Answer, owner, Rtype::SVCB, rdata)
        }));
        records
    }
}

impl Stage for DiscoveryStage {
    fn plugin(&self) -> &'static str {
        "tls"
    }

    fn allows_fast_path(&self) -> bool {
        true
    }

    fn fast_path_exception(&self) -> Option<fn(&Qname) -> bool> {
        Some(is_discovery_name)
    }

    fn answer(&self, request: &DnsRequest<'_>) -> StageResult {
        let query = request.query;
        if query.qclass != Class::IN || !is_discovery_name(&query.qname) {
            return StageResult::Next;
        }
        let qname = query.qname.to_name();
        let mut records = Vec::new();
        if query.qtype == Rtype::SVCB && qname.as_wire().starts_with(DNS_LABEL) {
            let known = qname.parent().filter(|parent| *parent != *RESOLVER_ARPA);
            records = self.records(&qname, known.as_ref(), request.local.ip());
        }
        if records.is_empty() {
            if !qname.is_within(&RESOLVER_ARPA) {
                return StageResult::Next;
            }
            // RFC 9462 §6.4: all else in the zone is NODATA.
            records.push(soa_record());
        }
        StageResult::Reply(
            DecodedReply {
                rcode: Rcode::NOERROR,
                flags: Flags(Flags::AUTHORITATIVE),
                records,
            },
            None,
        )
    }
}

// === impl Designated ===

impl DesignatedResolver {
    /// Where a client reaches it that has `asked` an address.
    fn addresses(&self, queried_ip: IpAddr) -> Vec<IpAddr> {
        let listens_on_ip = self.addr.ip.is_none_or(|ip| {
            ip == queried_ip || ip.is_unspecified() && ip.is_ipv4() == queried_ip.is_ipv4()
        });
        match self.addresses.is_empty() && listens_on_ip {
            true => vec![queried_ip],
            false => self.addresses.clone(),
        }
    }

    /// Its name, if it is for a client that has the name `known`, or else one of `addresses`.
    fn target(&self, addresses: &[IpAddr], known: Option<&Name>) -> Option<Name> {
        let address = Some(*addresses.first()?);
        let name = match &self.name {
            Some(name) => name.clone(),
            None => self
                .tls
                .certificate(None, address)?
                .host_name()?
                .parse()
                .ok()?,
        };
        let text = name.to_string();
        let certificate = self.tls.certificate(Some(&text), address)?;
        // RFC 9462 §4.2, §5: a client checks the certificate for what it knew before.
        let is_verifiable = match known {
            Some(known) if *known != name => return None,
            Some(_) => certificate.has_name(&text),
            None => addresses
                .iter()
                .any(|address| certificate.has_address(*address)),
        };
        (is_verifiable || self.always).then_some(name)
    }

    /// The data of its SVCB record behind the priority (RFC 9461 §4, §5). Parameters have the
    /// form of EDNS options.
    fn svcb_rdata(&self, target: &Name) -> Vec<u8> {
        let protocol = self
            .addr
            .scheme
            .alpn_protocols()
            .first()
            .copied()
            .unwrap_or_default();
        let length = u8::try_from(protocol.len()).unwrap_or_default();
        let mut rdata = target.as_wire().to_vec();
        write_option(
            &mut rdata,
            KEY_ALPN,
            &[&[length], protocol.as_bytes()].concat(),
        );
        write_option(&mut rdata, KEY_PORT, &self.addr.port.to_be_bytes());
        if self.addr.scheme == ListenScheme::Https {
            write_option(
                &mut rdata,
                KEY_DOHPATH,
                format!("{PATH}{{?dns}}").as_bytes(),
            );
        }
        rdata
    }
}

/// Whether the stage may have something to say about a name.
fn is_discovery_name(qname: &Qname) -> bool {
    qname.as_wire().starts_with(DNS_LABEL) || qname.is_within(&RESOLVER_ARPA)
}

/// An address of a listener, which spares the client a query (RFC 9462 §4).
fn address_record(name: &Name, address: IpAddr) -> ReplyRecord {
    match address {
        IpAddr::V4(v4) => record(Section::Additional, name, Rtype::A, v4.octets().into()),
        IpAddr::V6(v6) => record(Section::Additional, name, Rtype::AAAA, v6.octets().into()),
    }
}

/// The SOA of `resolver.arpa`, a zone that is served locally (RFC 6303 §3).
fn soa_record() -> ReplyRecord {
    let numbers = [1, 3600, 1200, 604_800, TTL].map(u32::to_be_bytes);
    let rdata = [
        RESOLVER_ARPA.as_wire(),
        b"\x06nobody\x07invalid\0",
        numbers.as_flattened(),
    ];
    record(
        Section::Authority,
        &RESOLVER_ARPA,
        Rtype::SOA,
        rdata.concat(),
    )
}

/// A record of this stage.
fn record(section: Section, owner: &Name, rtype: Rtype, rdata: Vec<u8>) -> ReplyRecord {
    ReplyRecord {
        section,
        owner: owner.clone(),
        rtype,
        class: Class::IN,
        ttl: TTL,
        rdata,
    }
}

/// What a client calls the resolver that it knows by address alone.
static RESOLVER_ARPA: LazyLock<Name> =
    LazyLock::new(|| "resolver.arpa".parse().expect("a constant name"));

/// The label before the name of a DNS server, in wire form (RFC 9461 §3).
const DNS_LABEL: &[u8] = b"\x04_dns";

/// `alpn`
const KEY_ALPN: u16 = 1;

/// `port`
const KEY_PORT: u16 = 3;

/// `dohpath`
const KEY_DOHPATH: u16 = 7;

/// Seconds for which clients believe it: short, for they keep trying what is wrong.
const TTL: u32 = 300;
