//! Discovery of Designated Resolvers (RFC 9462): lets a client find this server's encrypted
//! listeners over plain DNS.

use std::net::IpAddr;
use std::sync::{Arc, LazyLock};

use portolan_certificates::ServerTls;
use portolan_corefile::key::ServerBlockScheme;
use portolan_proto::{
    Class, DecodedReply, Flags, Name, Qname, Rcode, ReplyRecord, Rtype, Section, write_option,
};

use crate::listen::address::alpn_protocols;
use crate::listen::https::request::PATH;
use crate::tls::{ClientAuth, DdrPolicy, DdrSettings, TlsDirective};
use crate::{DnsRequest, ListenAddr, QueryStage, QueryStageResult};

/// A stage that answers DDR queries (RFC 9462): names in `resolver.arpa`, and `_dns.<name>` for the
/// names of the encrypted listeners.
#[derive(Debug)]
pub struct ResolverDiscoveryStage {
    /// The advertised listeners, in order of preference.
    listeners: Vec<DesignatedResolver>,
}

/// An encrypted listener that can be advertised to clients as a designated resolver.
#[derive(Debug)]
pub struct DesignatedResolver {
    /// The address that the listener is bound to.
    pub addr: ListenAddr,
    /// The listener's TLS certificates.
    pub tls: Arc<ServerTls>,
    /// The advertised host name; `None` to use the first name in the certificate.
    pub name: Option<Name>,
    /// The advertised addresses; empty to use the address that the client queried.
    pub addresses: Vec<IpAddr>,
    /// Whether to advertise the listener even if clients cannot verify its certificate.
    pub always: bool,
}

impl DesignatedResolver {
    /// Returns the description of an encrypted listener that is advertised to plain DNS clients, or
    /// `None` if it is not advertised.
    pub fn advertised(
        directive: &TlsDirective,
        addr: ListenAddr,
        tls: &Arc<ServerTls>,
    ) -> Option<Self> {
        let DdrSettings {
            policy,
            name,
            addresses,
        } = directive.designated.clone();
        let is_advertised = match policy {
            DdrPolicy::Off => false,
            // A client that has to discover the listener has no client certificate for it.
            DdrPolicy::Verifiable => directive.client_auth != ClientAuth::Required,
            DdrPolicy::Always => true,
        };
        is_advertised.then(|| Self {
            addr,
            tls: Arc::clone(tls),
            name,
            addresses,
            always: policy == DdrPolicy::Always,
        })
    }
}

impl ResolverDiscoveryStage {
    /// Creates a stage that advertises `listeners`, ordered by protocol.
    pub fn new(mut listeners: Vec<DesignatedResolver>) -> Self {
        listeners.sort_by_key(|listener| listener.addr.scheme);
        Self { listeners }
    }

    /// Returns the SVCB and address records for `owner`. They describe the listeners with the host
    /// name `known`. If that is `None`, they describe those that the client can verify by
    /// `queried_ip`, the address that it queried.
    fn records(&self, owner: &Name, known: Option<&Name>, queried_ip: IpAddr) -> Vec<ReplyRecord> {
        let mut services = Vec::new();
        let mut records = Vec::new();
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

impl QueryStage for ResolverDiscoveryStage {
    fn plugin(&self) -> &'static str {
        "tls"
    }

    fn may_answer(&self, request: &DnsRequest<'_>) -> bool {
        is_discovery_name(&request.query.qname)
    }

    fn answer(&self, request: &DnsRequest<'_>) -> QueryStageResult {
        let query = request.query;
        if query.qclass != Class::IN || !is_discovery_name(&query.qname) {
            return QueryStageResult::Next;
        }
        let qname = query.qname.to_name();
        let mut records = Vec::new();
        if query.qtype == Rtype::SVCB && qname.as_wire().starts_with(DNS_LABEL) {
            let known = qname.parent().filter(|parent| *parent != *RESOLVER_ARPA);
            records = self.records(&qname, known.as_ref(), request.local.ip());
        }
        if records.is_empty() {
            if !qname.is_within(&RESOLVER_ARPA) {
                return QueryStageResult::Next;
            }
            // RFC 9462 §6.4: every other query in the zone gets NODATA.
            records.push(soa_record());
        }
        QueryStageResult::Reply(
            DecodedReply {
                rcode: Rcode::NOERROR,
                flags: Flags(Flags::AUTHORITATIVE),
                records,
            },
            None,
        )
    }
}

impl DesignatedResolver {
    /// Returns the addresses to advertise to a client that queried `queried_ip`.
    fn addresses(&self, queried_ip: IpAddr) -> Vec<IpAddr> {
        let listens_on_ip = self.addr.ip.is_none_or(|ip| {
            ip == queried_ip || ip.is_unspecified() && ip.is_ipv4() == queried_ip.is_ipv4()
        });
        if self.addresses.is_empty() && listens_on_ip {
            vec![queried_ip]
        } else {
            self.addresses.clone()
        }
    }

    /// Returns the listener's host name if it should be advertised to a client that knows the
    /// server by the name `known`, or otherwise by one of `addresses`.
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
        // RFC 9462 §4.2, §5: a client checks the certificate against the name or address that it
        // already knew.
        let is_verifiable = match known {
            Some(known) if *known != name => return None,
            Some(_) => certificate.has_name(&text),
            None => addresses
                .iter()
                .any(|address| certificate.has_address(*address)),
        };
        (is_verifiable || self.always).then_some(name)
    }

    /// Returns the listener's SVCB RDATA after the priority field (RFC 9461 §4, §5). Service
    /// parameters have the same wire format as EDNS options.
    fn svcb_rdata(&self, target: &Name) -> Vec<u8> {
        let protocol = alpn_protocols(self.addr.scheme)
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
        if self.addr.scheme == ServerBlockScheme::Https {
            write_option(
                &mut rdata,
                KEY_DOHPATH,
                format!("{PATH}{{?dns}}").as_bytes(),
            );
        }
        rdata
    }
}

/// Returns whether `qname` starts with `_dns` or is within `resolver.arpa`.
fn is_discovery_name(qname: &Qname) -> bool {
    qname.as_wire().starts_with(DNS_LABEL) || qname.is_within(&RESOLVER_ARPA)
}

/// Returns an additional A or AAAA record for a listener, which saves the client a query (RFC 9462
/// §4).
fn address_record(name: &Name, address: IpAddr) -> ReplyRecord {
    match address {
        IpAddr::V4(v4) => record(Section::Additional, name, Rtype::A, v4.octets().into()),
        IpAddr::V6(v6) => record(Section::Additional, name, Rtype::AAAA, v6.octets().into()),
    }
}

/// Returns the SOA record of `resolver.arpa`, a locally served zone (RFC 6303 §3).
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

/// The name that a client uses for a resolver that it knows only by address.
static RESOLVER_ARPA: LazyLock<Name> =
    LazyLock::new(|| "resolver.arpa".parse().expect("a constant name"));

/// The label before the name of a DNS server, in wire form (RFC 9461 §3).
const DNS_LABEL: &[u8] = b"\x04_dns";

const KEY_ALPN: u16 = 1;

const KEY_PORT: u16 = 3;

const KEY_DOHPATH: u16 = 7;

/// The TTL of discovery records, in seconds. It is short because clients keep retrying outdated
/// endpoints.
const TTL: u32 = 300;
