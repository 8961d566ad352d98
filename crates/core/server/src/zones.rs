//! The stage that answers from zones.

pub(crate) mod feed;
pub(crate) mod implied;
pub(crate) mod served;
pub(crate) mod signing;
mod simple;
pub(crate) mod transfer;

use std::sync::Arc;

use portolan_corefile::fallthrough::Fallthrough;
use portolan_proto::{
    Class, DecodedReply, ExtendedDnsError, Name, Qname, Query, Rcode, ReplyRecord, Rtype, Section,
};
use portolan_zone::dnssec::{UnsignedRrset, add_signatures};
use portolan_zone::{LookupOutcome, SimpleZoneLookup, ZoneAnswer};
use prometheus::IntCounter;

use self::implied::{ImpliedNames, has_no_records};
use self::simple::{AuthorityRrset, GUARANTEED_SPACE, may_have_name_servers};
use crate::clock::signature_time;
use crate::{
    ClientNetworks, DnsRequest, PartialResponse, PartialResponseKind, QueryStage, QueryStageResult,
    ResponseFilter, ServedZones, SigningJob, SigningQueue, SimpleStageQuery, SimpleStageResult,
};

/// A stage that answers from a set of zones, which may be updated while it serves them.
#[derive(Debug)]
pub struct ZoneQueryStage {
    /// The directive that the zones belong to.
    plugin: &'static str,
    /// The filter that chooses which addresses of a health-checked `pool` are answered, if any.
    selector: Option<Arc<dyn ResponseFilter>>,
    zones: ServedZones,
    /// For each zone apex, the nonexistent names that are passed to the next stage instead of
    /// getting NXDOMAIN.
    fallthrough: Vec<(Name, Option<Fallthrough>)>,
    /// The resources for online signing, if any zone is signed here.
    signing: Option<ZoneSigningContext>,
    /// Whether answers come with the NS records of their zone.
    adds_name_servers: bool,
    implied: Option<ImpliedNames>,
}

/// The queue, settings and metrics that a zone stage needs for online DNSSEC signing.
#[derive(Debug)]
pub struct ZoneSigningContext {
    /// The queue of the signing thread.
    pub queue: SigningQueue,
    /// The networks used to answer each client with the addresses in its own network, or `None` if
    /// the server block does not do that.
    pub networks: Option<ClientNetworks>,
    /// Counts RRsets whose signatures were cached.
    pub hits: IntCounter,
    /// Counts RRsets whose signatures were not cached.
    pub misses: IntCounter,
}

impl ZoneQueryStage {
    /// Creates a stage that answers from `zones` for the directive `plugin`. `fallthrough` lists,
    /// for each apex, the nonexistent names that go on to the next stage. The first entry for an
    /// apex applies.
    pub fn new(
        plugin: &'static str,
        zones: ServedZones,
        fallthrough: Vec<(Name, Option<Fallthrough>)>,
    ) -> Self {
        Self {
            plugin,
            selector: None,
            zones,
            fallthrough,
            signing: None,
            adds_name_servers: false,
            implied: None,
        }
    }

    /// Sets whether answers come with the NS records of their zone, as they do from CoreDNS.
    #[must_use]
    pub fn with_name_servers(self, adds_name_servers: bool) -> Self {
        Self {
            adds_name_servers,
            ..self
        }
    }

    /// Sets the names that do not block a wildcard.
    #[must_use]
    pub fn with_implied_names(self, implied: ImpliedNames) -> Self {
        Self {
            implied: (!implied.layers.is_empty()).then_some(implied),
            ..self
        }
    }

    /// Sets the resources for online signing.
    #[must_use]
    pub fn with_signing(self, signing: Option<ZoneSigningContext>) -> Self {
        Self { signing, ..self }
    }

    /// Returns whether a query with the negative response `reply` is passed on to the next stage
    /// instead.
    fn falls_through(&self, reply: &DecodedReply, request: &DnsRequest<'_>) -> bool {
        // A negative response contains the SOA of its zone (RFC 2308 §3).
        reply
            .records
            .iter()
            .find(|record| record.rtype == Rtype::SOA)
            .is_some_and(|soa| self.falls_through_from(&soa.owner, &request.query.qname))
    }

    /// Returns whether `fallthrough` of the zone `apex` covers `qname`.
    fn falls_through_from(&self, apex: &Name, qname: &Qname) -> bool {
        self.fallthrough
            .iter()
            .find(|(zone, _)| zone == apex)
            .and_then(|(_, fallthrough)| fallthrough.as_ref())
            .is_some_and(|fallthrough| fallthrough.covers_qname(qname))
    }

    /// Sets the filter that chooses which addresses of a health-checked `pool` are answered.
    #[must_use]
    pub fn with_selector(self, selector: Option<Arc<dyn ResponseFilter>>) -> Self {
        Self { selector, ..self }
    }
}

impl QueryStage for ZoneQueryStage {
    fn plugin(&self) -> &'static str {
        self.plugin
    }

    fn may_answer(&self, request: &DnsRequest<'_>) -> bool {
        let name = request.query.qname.to_name();
        self.zones.current().apex_of(&name).is_some()
    }

    fn answer_simple(&self, simple: &SimpleStageQuery<'_>, out: &mut Vec<u8>) -> SimpleStageResult {
        let SimpleStageQuery { query, qname, .. } = *simple;
        let zones = self.zones.current();
        match zones.simple_answer(qname, query.qtype, query.dnssec_ok()) {
            SimpleZoneLookup::Outside => SimpleStageResult::Next,
            SimpleZoneLookup::Found {
                apex,
                set,
                name_servers,
            } if self.selector.is_none() => {
                let is_wanted = self.adds_name_servers
                    && !query.dnssec_ok()
                    && may_have_name_servers(query.qtype);
                let servers = match name_servers {
                    Some(set) if is_wanted => Some(AuthorityRrset {
                        apex,
                        set,
                        ttl: set.ttl(),
                    }),
                    _ => None,
                };
                simple::write_answer(simple, set, servers, out)
            }
            SimpleZoneLookup::Denied {
                apex,
                rcode,
                soa: set,
                ttl,
                passes: may_fall_through,
            } => {
                // Only the general path tries wildcards above implied names, and later stages.
                if may_fall_through
                    && (self.implied.is_some() || self.falls_through_from(apex, qname))
                {
                    return SimpleStageResult::Fallback;
                }
                simple::write_denial(simple, rcode, AuthorityRrset { apex, set, ttl }, out)
            }
            _ => SimpleStageResult::Fallback,
        }
    }

    fn rotates_addresses(&self) -> bool {
        true
    }

    fn denies_compactly(&self, qname: &Qname) -> bool {
        let zones = self.zones.current();
        let zone = zones
            .apex_of(&qname.to_name())
            .and_then(|apex| zones.zone(apex));
        zone.and_then(|zone| zone.signer())
            .is_some_and(|signer| signer.is_compact())
    }

    fn answer(&self, request: &DnsRequest<'_>) -> QueryStageResult {
        let query = request.query;
        if query.qclass != Class::IN {
            return QueryStageResult::Next;
        }
        let zones = self.zones.current();
        let qname = query.qname.to_name();
        let mut answer = zones.answer(&qname, query.qtype, query.dnssec_ok());
        let implied_answer = |name: &Name| {
            self.implied
                .as_ref()?
                .wildcard_answer(&zones, name, query.qtype)
        };
        if answer.as_ref().is_some_and(has_no_records) {
            answer = implied_answer(&qname).or(answer);
        }
        if let (Some(selector), Some(answer)) = (&self.selector, &mut answer) {
            // In a signed zone, select only among the addresses that the client may get.
            if let Some(networks) = self.signing.as_ref().and_then(|it| it.networks.as_ref()) {
                networks.retain_for_client(request.client.ip(), &mut answer.reply);
            }
            selector.select_records(request, answer);
        }
        let Some(ZoneAnswer {
            mut reply,
            outcome,
            unsigned,
        }) = answer
        else {
            return QueryStageResult::Next;
        };
        if let Some(signing) = &self.signing
            && !unsigned.is_empty()
            && let Some(result) = signing.sign(&mut reply, unsigned, request)
        {
            return result;
        }
        // A query with DO would need the signatures of the NS records, too.
        let adds_name_servers = self.adds_name_servers && !query.dnssec_ok();
        let (target, kind) = match outcome {
            LookupOutcome::Found if adds_name_servers && reply.rcode == Rcode::NOERROR => {
                add_name_servers(&mut reply, query, zones.name_servers(&qname));
                return QueryStageResult::Reply(reply, None);
            }
            LookupOutcome::CompactDenial if !query.compact_ok() => {
                reply.rcode = Rcode::NOERROR;
                return QueryStageResult::Reply(reply, None);
            }
            LookupOutcome::InvalidType => {
                return QueryStageResult::Reply(
                    reply,
                    Some((ExtendedDnsError::INVALID_QUERY_TYPE, String::new())),
                );
            }
            // Another stage may have the CNAME's target.
            LookupOutcome::Denied { .. }
                if let Some(target) =
                    missing_target(&reply, |target| implied_answer(target).is_some()) =>
            {
                (target, PartialResponseKind::Alias)
            }
            LookupOutcome::Denied { passes: true } if self.falls_through(&reply, request) => {
                return QueryStageResult::Denied(reply);
            }
            LookupOutcome::Outside { target } => (target, PartialResponseKind::Alias),
            LookupOutcome::Referral { target } => (target, PartialResponseKind::Referral),
            LookupOutcome::Loop => {
                return QueryStageResult::Failed("the CNAME chain loops or is too long".to_owned());
            }
            LookupOutcome::Absent(reason) => {
                return QueryStageResult::Reply(reply, Some((reason.into(), String::new())));
            }
            _ => return QueryStageResult::Reply(reply, None),
        };
        QueryStageResult::Chase(PartialResponse {
            reply,
            target,
            kind,
        })
    }
}

impl ZoneSigningContext {
    /// Adds the signatures to `reply`. If some are missing or signing fails, returns the result to
    /// use instead.
    fn sign(
        &self,
        reply: &mut DecodedReply,
        unsigned: Vec<UnsignedRrset>,
        request: &DnsRequest<'_>,
    ) -> Option<QueryStageResult> {
        // A signature covers exactly the addresses that the client gets.
        if let Some(networks) = &self.networks {
            networks.retain_for_client(request.client.ip(), reply);
        }
        let count = unsigned.len();
        match add_signatures(reply, unsigned, signature_time()) {
            Ok(missing) if missing.is_empty() => {
                self.hits.inc_by(count as u64);
                None
            }
            Ok(missing) => {
                self.misses.inc_by(missing.len() as u64);
                let queue = self.queue.clone();
                Some(QueryStageResult::Unsigned(SigningJob { missing, queue }))
            }
            Err(error) => Some(QueryStageResult::Failed(format!("cannot sign: {error}"))),
        }
    }
}

/// Completes an answer as CoreDNS does: removes additional records of the queried type, and adds
/// the zone's NS records (RFC 1034 §6.2) if they cannot cause truncation.
fn add_name_servers(
    reply: &mut DecodedReply,
    query: &Query<'_>,
    servers: impl Iterator<Item = ReplyRecord>,
) {
    let records = &mut reply.records;
    records.retain(|it| it.section != Section::Additional || it.rtype != query.qtype);
    if !may_have_name_servers(query.qtype) {
        return;
    }
    // The NS records are optional, so they are left out rather than risk truncation.
    let count_without_servers = records.len();
    records.extend(servers);
    let octets: usize = records.iter().map(ReplyRecord::wire_len).sum();
    if query.question.len() + octets > GUARANTEED_SPACE {
        records.truncate(count_without_servers);
    }
}

/// Returns the target of the last CNAME in a negative response, if the target does not exist or
/// `is_implied`. Returns `None` for a signed response, because a signed zone has only its own names.
fn missing_target(reply: &DecodedReply, is_implied: impl Fn(&Name) -> bool) -> Option<Name> {
    let is_signed = reply.records.iter().any(|r| r.rtype == Rtype::RRSIG);
    if is_signed {
        return None;
    }
    let last = reply
        .records
        .iter()
        .rfind(|record| record.section == Section::Answer)
        .filter(|last| last.rtype == Rtype::CNAME)?;
    Name::from_wire(&last.rdata)
        .ok()
        .filter(|target| reply.rcode == Rcode::NXDOMAIN || is_implied(target))
}
