//! Runs the stages of a server block on a query, in order.

pub(crate) mod chase;
mod signatures;

use std::ptr;
use std::sync::Arc;
use std::time::Duration;

use portolan_forward::ForwardAnswer;
use portolan_forward::ImmediateAnswer;
use portolan_forward::Question;
use portolan_forward::Resolver;
use portolan_forward::Transport as UpstreamTransport;
use portolan_proto::Class;
use portolan_proto::DecodedReply;
use portolan_proto::Ede;
use portolan_proto::Flags;
use portolan_proto::Message;
use portolan_proto::Name;
use portolan_proto::Query;
use portolan_proto::Rcode;
use portolan_proto::Rdata;
use portolan_proto::ReplyRecord;
use portolan_proto::ResponseWriter;
use portolan_proto::Rrset;
use portolan_proto::RrsetRef;
use portolan_proto::Rtype;
use portolan_proto::Section;
use portolan_table::TableSnapshot;

use crate::ResponseRewriter;
use crate::RuntimeBlock;
use crate::Stage;
use crate::StageResult;
use crate::Transport;
use crate::UnknownNameAction;
use crate::local;
use crate::local::ChainEnd;
use crate::local::LocalLayer;
use crate::local::LocalLookup;
use crate::local::ttl_limit::ttl_limit;
use crate::pipeline::aliases::may_redirect;
use crate::pipeline::outcome::QueryOutcome;
use crate::pipeline::pending::PendingQuery;
use crate::pipeline::received::ReceivedMessage;
use crate::pipeline::received::ServerState;
use crate::pipeline::received::response_params;
use crate::pipeline::relay;
use crate::pipeline::wait_condition::WaitCondition;
use crate::pipeline::writer;
use crate::pipeline::writer::NO_SIZE_LIMIT;
use crate::pipeline::writer::NegativeSoaParams;
use crate::pipeline::writer::ResponseParams;

/// A negative response that is used if no later stage has the name, with the directive that
/// produced it.
type FallbackDenial = Option<(&'static str, DecodedReply)>;

/// Runs the stages of a server block for one query, and writes the response.
pub(crate) struct StageRunner<'a> {
    shared: &'a ServerState,
    /// The snapshot of the record table, shared by all queries of a batch.
    snapshot: &'a TableSnapshot,
    block: &'a Arc<RuntimeBlock>,
    query: &'a Query<'a>,
    received: &'a ReceivedMessage<'a>,
    /// The size limit, flags and EDNS options of the response.
    params: ResponseParams<'a>,
    /// The rewriters that are applied to the response after it is written.
    reverts: &'a [Arc<dyn ResponseRewriter>],
    /// The function that runs a subquery, such as one for a CNAME target.
    run_subquery: RunQueryFn,
}

/// A function that runs a query through a server block.
pub(crate) type RunQueryFn = fn(
    &ServerState,
    &TableSnapshot,
    &Arc<RuntimeBlock>,
    &Query<'_>,
    &ReceivedMessage<'_>,
    &mut Vec<u8>,
    &mut Option<Question>,
) -> Result<QueryOutcome, Box<PendingQuery>>;

impl<'a> StageRunner<'a> {
    pub(crate) fn new(
        shared: &'a ServerState,
        snapshot: &'a TableSnapshot,
        block: &'a Arc<RuntimeBlock>,
        query: &'a Query<'a>,
        received: &'a ReceivedMessage<'a>,
        run_subquery: RunQueryFn,
    ) -> Self {
        Self {
            shared,
            snapshot,
            block,
            query,
            received,
            params: response_params(Some(block), query, received),
            reverts: &[],
            run_subquery,
        }
    }

    /// Prepares for a response that is post-processed with `reverts`. It is written without a size
    /// limit and truncated afterwards.
    pub(crate) fn with_rewriters(self, reverts: &'a [Arc<dyn ResponseRewriter>]) -> Self {
        let params = ResponseParams {
            limit: NO_SIZE_LIMIT,
            ..self.params
        };
        Self {
            params,
            reverts,
            ..self
        }
    }

    /// Runs the stages in order, then applies any rules for CNAME targets.
    pub(crate) fn run(
        &self,
        out: &mut Vec<u8>,
        missed: &mut Option<Question>,
    ) -> Result<QueryOutcome, Box<PendingQuery>> {
        let outcome = self.run_all(out, missed);
        if may_redirect(self.reverts) {
            // Keep the query from the inline forwarder, which relays answers unchanged.
            *missed = None;
        }
        self.redirect_response(outcome?, out)
    }

    /// Runs the early stages, zones, local layers, resolver and late stages until one answers.
    fn run_all(
        &self,
        out: &mut Vec<u8>,
        missed: &mut Option<Question>,
    ) -> Result<QueryOutcome, Box<PendingQuery>> {
        let query = self.query;
        if !self.block.has_handler() || matches!(query.qtype, Rtype::AXFR | Rtype::IXFR) {
            return Ok(self.empty(out, "", Rcode::REFUSED));
        }
        let mut denial = None;
        if let Some(done) = self.run_stages(self.block.early_stages(), &mut denial, out) {
            return done;
        }
        let internet = query.qclass == Class::IN;
        if internet {
            let zones = self.run_zones(&mut denial, out);
            if let Some(done) = zones.or_else(|| self.run_local(denial.as_ref(), out)) {
                return done;
            }
        }
        if let Some(resolver) = self.block.resolver()
            && resolver.claims(&query.qname)
        {
            if self.received.aliases > 0 && !self.may_recurse(resolver, &query.qname.to_name()) {
                // Only upstreams know whether the target exists, so the client gets the aliases
                // alone and follows them itself (RFC 1034 §4.3.1).
                return Ok(self.empty(out, "forward", Rcode::NOERROR));
            }
            return self.forward(resolver, out, missed);
        }
        if !internet {
            // An unknown CH name in a block with `chaos` is a failure rather than a refusal,
            // because the client reached the right server.
            let is_chaos_stage = |stage: &Arc<dyn Stage>| stage.plugin() == "chaos";
            let is_chaos =
                query.qclass == Class::CH && self.block.early_stages().iter().any(is_chaos_stage);
            if is_chaos && self.block.zones().is_empty() {
                let outcome = self.empty(out, "", Rcode::SERVFAIL);
                return Ok(outcome.with_error(NO_NEXT_PLUGIN));
            }
            return Ok(self.empty(out, "", Rcode::REFUSED));
        }
        if let Some(done) = self.run_stages(self.block.late_stages(), &mut denial, out) {
            return done;
        }
        if let Some((plugin, reply)) = &denial {
            return Ok(self.write(plugin, reply, None, out));
        }
        let Query { qname, qtype, .. } = query;
        let fallthrough =
            local::unhandled_fallthrough(self.block.local(), self.snapshot, qname, *qtype);
        if let Some((layer, exists)) = fallthrough {
            return Ok(self.answer_unknown(layer, exists, out));
        }
        // An authoritative server refuses names outside its zones.
        if !self.block.zones().is_empty() {
            return Ok(self.empty(out, "", Rcode::REFUSED));
        }
        let outcome = self.empty(out, "", Rcode::SERVFAIL);
        Ok(outcome.with_error(NO_NEXT_PLUGIN))
    }

    /// Runs `stages` in order until one answers. Returns `None` if none does.
    fn run_stages(
        &self,
        stages: &[Arc<dyn Stage>],
        denial: &mut FallbackDenial,
        out: &mut Vec<u8>,
    ) -> Option<Result<QueryOutcome, Box<PendingQuery>>> {
        let request = self.received.request(self.query);
        let are_zones = ptr::eq(stages, self.block.zones());
        stages.iter().find_map(|stage| {
            let plugin = stage.plugin();
            match stage.answer(&request) {
                StageResult::Next => None,
                StageResult::Reply(mut reply, ede) => {
                    // Zones include the names of the local layers, so select their addresses by
                    // network too.
                    if let Some(networks) = self.block.networks() {
                        networks.retain_for_client(self.received.client.ip(), &mut reply);
                    }
                    if are_zones && !self.reverts.is_empty() {
                        // Under a rewritten name, the zone's NS records would announce a zone cut
                        // that does not exist.
                        reply
                            .records
                            .retain(|it| it.section != Section::Authority || it.rtype != Rtype::NS);
                    }
                    if stage.rotates_addresses() && self.block.rotates_addresses() {
                        self.rotate_addresses(&mut reply);
                    }
                    Some(self.reply(plugin, &reply, ede, out))
                }
                StageResult::Delayed(reply, after) => {
                    Some(self.delay_reply(plugin, &reply, after, out))
                }
                StageResult::NoResponse => Some(Ok(QueryOutcome {
                    rcode: None,
                    ..QueryOutcome::answered(plugin, Rcode::NOERROR)
                })),
                StageResult::Denied(reply) => {
                    denial.get_or_insert((plugin, reply));
                    None
                }
                StageResult::Chase(chase) => Some(self.redirect_and_chase(plugin, chase, out)),
                StageResult::Unsigned(job) => Some(self.await_signatures(job, out)),
                StageResult::Failed(why) => {
                    let outcome = self.empty(out, plugin, Rcode::SERVFAIL);
                    Some(Ok(outcome.with_error(why)))
                }
            }
        })
    }

    /// Returns a pending query that sends a stage's reply after a delay.
    fn delay_reply(
        &self,
        plugin: &'static str,
        reply: &DecodedReply,
        after: Duration,
        out: &mut Vec<u8>,
    ) -> Result<QueryOutcome, Box<PendingQuery>> {
        match reply.to_message(self.query.question) {
            Some(message) => Err(self
                .pending(plugin, Vec::new(), None)
                .with_delayed_response(message, after)),
            None => Ok(self.write(plugin, reply, None, out)),
        }
    }

    /// Runs the zone stages, whose zones include the local names within them. During startup, an
    /// NXDOMAIN is delayed or gets a short TTL.
    fn run_zones(
        &self,
        denial: &mut FallbackDenial,
        out: &mut Vec<u8>,
    ) -> Option<Result<QueryOutcome, Box<PendingQuery>>> {
        let zones = self.block.zones();
        let done = self.run_stages(zones, denial, out)?;
        let is_denied = matches!(&done, Ok(outcome) if outcome.rcode == Some(Rcode::NXDOMAIN));
        let startup = self.block.startup();
        let Query { qname, qtype, .. } = self.query;
        if !is_denied || startup.is_over() {
            return Some(done);
        }
        let mut layers = self.block.local().iter();
        if startup.was_waiting(self.received.snapshot_time)
            && layers.any(|layer| layer.serves(qname, *qtype))
        {
            let pending = self.pending("", Vec::new(), None);
            return Some(Err(
                pending.retry_after(WaitCondition::Sources(startup.clone()))
            ));
        }
        startup.shorten_ttls(out);
        Some(done)
    }

    /// Rotates the addresses in the answer round-robin.
    fn rotate_addresses(&self, reply: &mut DecodedReply) {
        let Query { qname, qtype, .. } = self.query;
        let is_answer = |r: &ReplyRecord| r.section == Section::Answer && r.rtype == *qtype;
        let mut sets = reply
            .records
            .chunk_by_mut(|a, b| is_answer(a) == is_answer(b));
        let addresses = sets.find(|set| set.first().is_some_and(&is_answer));
        if let Some(addresses) = addresses.filter(|set| set.len() > 1)
            && matches!(*qtype, Rtype::A | Rtype::AAAA)
        {
            let turn = self.shared.rotation.next_offset(qname, *qtype);
            addresses.rotate_left(turn % addresses.len());
        }
    }

    /// Writes a stage's reply, following it first if it consists only of CNAMEs.
    fn reply(
        &self,
        plugin: &'static str,
        reply: &DecodedReply,
        ede: Option<(Ede, String)>,
        out: &mut Vec<u8>,
    ) -> Result<QueryOutcome, Box<PendingQuery>> {
        if let Some(aliases) = cnames_to_follow(reply, self.query.qtype) {
            return self.follow_cnames(plugin, &aliases, out);
        }
        Ok(self.write(plugin, reply, ede, out))
    }

    /// Writes a stage's reply as it is.
    fn write(
        &self,
        plugin: &'static str,
        reply: &DecodedReply,
        ede: Option<(Ede, String)>,
        out: &mut Vec<u8>,
    ) -> QueryOutcome {
        let Some(message) = reply.to_message(self.query.question) else {
            let outcome = self.empty(out, plugin, Rcode::SERVFAIL);
            return outcome.with_error("the records do not fit in a DNS message");
        };
        let params = self.params.with_optional_ede(ede.as_ref());
        let head = params.head(reply.rcode, reply.flags.has(Flags::AUTHORITATIVE));
        let (limit, edns) = (params.limit, params.edns());
        ResponseWriter::relay(out, self.query, head, &message, limit, &edns);
        QueryOutcome {
            ede: ede.map(|(ede, text)| (ede, text.into())),
            ..QueryOutcome::answered(plugin, reply.rcode)
        }
    }

    /// Follows the CNAMEs of a stage's reply in the same way as those of local names.
    fn follow_cnames(
        &self,
        plugin: &'static str,
        aliases: &[Rrset],
        out: &mut Vec<u8>,
    ) -> Result<QueryOutcome, Box<PendingQuery>> {
        let Some((last, before)) = aliases.split_last() else {
            return Ok(self.empty(out, plugin, Rcode::SERVFAIL));
        };
        let layers = self.block.local();
        let (rest, end) = local::chase(layers, self.snapshot, last.borrowed(), self.query.qtype);
        let chain: Vec<_> = before.iter().map(Rrset::borrowed).chain(rest).collect();
        self.answer_known(plugin, layers.first(), &chain, end, out)
    }

    /// Answers from the record table. Returns `None` to fall through to the next stage. An unknown
    /// name gets the `denial` of an earlier stage, if there is one.
    fn run_local(
        &self,
        denial: Option<&(&'static str, DecodedReply)>,
        out: &mut Vec<u8>,
    ) -> Option<Result<QueryOutcome, Box<PendingQuery>>> {
        let snapshot = self.snapshot;
        let Query { qname, qtype, .. } = self.query;
        let find = || snapshot.find(qname.as_wire());
        let found = local::look_up(self.block.local(), snapshot, find, qname, *qtype);
        let startup = self.block.startup();
        if startup.was_waiting(self.received.snapshot_time) && self.may_appear_later(&found) {
            return Some(Err(self
                .pending("", Vec::new(), None)
                .retry_after(WaitCondition::Sources(startup.clone()))));
        }
        if let Some(lookups) = &self.block.hooks().lookups {
            lookups.record_lookup(*qtype, found.plugin());
        }
        match found {
            LocalLookup::Known { layer, chain, end } => {
                Some(self.answer_known(layer.plugin, Some(layer), &chain, end, out))
            }
            // A CNAME target is resolved upstream regardless of `fallthrough`.
            LocalLookup::Unknown { .. } if self.received.aliases > 0 => None,
            LocalLookup::Unknown { layer, exists } => Some(Ok(match denial {
                Some((plugin, reply)) => self.write(plugin, reply, None, out),
                None => self.answer_unknown(layer, exists, out),
            })),
            LocalLookup::Next => None,
        }
    }

    /// Returns whether a source that is still loading might provide the name that was not found.
    fn may_appear_later(&self, found: &LocalLookup<'_>) -> bool {
        let is_known = match found {
            LocalLookup::Known { end, .. } => !matches!(end, ChainEnd::External(_)),
            LocalLookup::Unknown { .. } | LocalLookup::Next => false,
        };
        let Query { qname, qtype, .. } = self.query;
        let mut layers = self.block.local().iter();
        !is_known && layers.any(|layer| layer.serves(qname, *qtype))
    }

    /// Answers for a name that was found locally. `layer` provides the negative-caching TTL.
    fn answer_known(
        &self,
        plugin: &'static str,
        layer: Option<&LocalLayer>,
        chain: &[RrsetRef<'_>],
        end: ChainEnd<'_>,
        out: &mut Vec<u8>,
    ) -> Result<QueryOutcome, Box<PendingQuery>> {
        let (query, params) = (self.query, &self.params);
        // If the block has zones, one of them may contain the CNAME's target.
        if (!self.block.zones().is_empty() || may_redirect(self.reverts))
            && !matches!(end, ChainEnd::Loop)
            && let Some(chase) = chain.first().and_then(|alias| self.cname_chase(*alias))
        {
            return self.redirect_and_chase(plugin, chase, out);
        }
        match end {
            ChainEnd::Answer(set) => {
                let own = layer
                    .and_then(|layer| layer.addresses_for_client(self.received.client.ip(), set));
                let set = own.as_ref().map_or(set, Rrset::borrowed);
                let turn = if set.len() > 1 && self.block.rotates_addresses() {
                    self.shared.rotation.next_offset(&query.qname, query.qtype)
                } else {
                    0
                };
                writer::positive(out, query, params, chain, Some(set), turn);
            }
            ChainEnd::NoData => match layer {
                Some(layer) => {
                    let absent = chain.last().and_then(|set| set.target());
                    let absent = absent.unwrap_or(query.qname);
                    let negative =
                        NegativeSoaParams::for_name(&absent, layer, self.snapshot.serial());
                    writer::negative(out, query, params, Rcode::NOERROR, chain, negative);
                }
                None => writer::positive(out, query, params, chain, None, 0),
            },
            ChainEnd::Any => writer::any(out, query, params),
            ChainEnd::External(target) => {
                let resolver = self.block.resolver().filter(|resolver| {
                    let qname = (&target).into();
                    resolver.claims(&qname) && resolver.allows(&qname, self.received.client.ip())
                });
                // RFC 1034 §4.3.1: without RD, the client follows the alias itself. CoreDNS
                // completes the aliases of `template` regardless.
                let recurses = query.flags.has(Flags::RECURSION_DESIRED) || plugin == "template";
                if resolver.is_some() && recurses {
                    let chain = chain.iter().map(|set| set.to_rrset()).collect();
                    return Err(self.pending(plugin, chain, Some(&target)));
                }
                writer::positive(out, query, params, chain, None, 0);
            }
            ChainEnd::Loop => return Ok(self.fail_cname_loop(plugin, out)),
        }
        Ok(QueryOutcome::answered(plugin, Rcode::NOERROR))
    }

    /// Answers for an unknown name that does not fall through.
    fn answer_unknown(&self, layer: &LocalLayer, exists: bool, out: &mut Vec<u8>) -> QueryOutcome {
        let rcode = match (layer.negative_rcode(exists), layer.unknown) {
            (Some(rcode), _) => rcode,
            (None, UnknownNameAction::Drop) => {
                return QueryOutcome {
                    rcode: None,
                    ..QueryOutcome::answered(layer.plugin, Rcode::NOERROR)
                };
            }
            (None, UnknownNameAction::ServFail) => {
                let outcome = self.empty(out, layer.plugin, Rcode::SERVFAIL);
                return outcome.with_error(
                    "the name is unknown, and there is no next directive to handle it",
                );
            }
            (None, _) => return self.empty(out, layer.plugin, Rcode::REFUSED),
        };
        let negative =
            NegativeSoaParams::for_name(&self.query.qname, layer, self.snapshot.serial());
        writer::negative(out, self.query, &self.params, rcode, &[], negative);
        self.block.startup().shorten_ttls(out);
        QueryOutcome::answered(layer.plugin, rcode)
    }

    /// Answers from the cache, or returns a pending query for the upstreams and leaves its question
    /// in `missed`.
    pub(crate) fn forward(
        &self,
        resolver: &Resolver,
        out: &mut Vec<u8>,
        missed: &mut Option<Question>,
    ) -> Result<QueryOutcome, Box<PendingQuery>> {
        let query = self.query;
        let client = self.received.client.ip();
        if !resolver.allows(&query.qname, client) {
            let refused = &self.block.hooks().refused_clients;
            refused.log(resolver, &query.qname, client, self.received.now);
            let params = self.params.with_ede(Ede::PROHIBITED, RECURSION_NOT_ALLOWED);
            writer::empty(out, query, &params, Rcode::REFUSED, false);
            return Ok(QueryOutcome {
                ede: Some((Ede::PROHIBITED, RECURSION_NOT_ALLOWED.into())),
                ..QueryOutcome::answered("forward", Rcode::REFUSED)
            });
        }
        let question = missed.get_or_insert_default();
        question.refill(query, upstream_transport(self.received.transport));
        pass_options(question, query, self.block);
        let Some(known) = resolver.immediate_answer(question, self.received.now) else {
            return Err(self.pending("forward", Vec::new(), None));
        };
        let name_and_type = (&query.qname, query.qtype);
        let limit = |message: &Message| {
            ttl_limit(self.block.local(), self.snapshot, name_and_type, message)
        };
        let rcode = match known {
            ImmediateAnswer::Cached(kept) => {
                relay::write_cached(out, query, &self.params, &kept, limit(kept.message()))
            }
            made @ ImmediateAnswer::Synthesized(_) => {
                let ForwardAnswer {
                    mut message, ede, ..
                } = made.into_answer();
                let max_ttl = limit(&message);
                message.map_ttls(|ttl| ttl.min(max_ttl));
                relay::write(out, query, &self.params, &message, ede)
            }
        };
        self.block.startup().shorten_ttls(out);
        Ok(QueryOutcome::answered("cache", rcode))
    }

    /// Copies the query into a `PendingQuery`.
    fn pending(
        &self,
        plugin: &'static str,
        chain: Vec<Rrset>,
        target: Option<&Name>,
    ) -> Box<PendingQuery> {
        let block = Arc::clone(self.block);
        let (query, received) = (self.query, self.received);
        Box::new(PendingQuery::new(
            block, query, received, plugin, chain, target,
        ))
    }

    /// Writes a response without records.
    fn empty(&self, out: &mut Vec<u8>, plugin: &'static str, rcode: Rcode) -> QueryOutcome {
        writer::empty(out, self.query, &self.params, rcode, false);
        QueryOutcome::answered(plugin, rcode)
    }
}

/// Returns the reply's records if all are CNAMEs that should be followed for a query of type
/// `qtype`.
fn cnames_to_follow(reply: &DecodedReply, qtype: Rtype) -> Option<Vec<Rrset>> {
    if reply.rcode != Rcode::NOERROR || matches!(qtype, Rtype::CNAME | Rtype::ANY) {
        return None;
    }
    let aliases = reply.records.iter().map(|record| {
        let is_alias = record.section == Section::Answer && record.rtype == Rtype::CNAME;
        let target = Name::from_wire(&record.rdata).ok().filter(|_| is_alias)?;
        Rrset::encode([&Rdata::Cname(target)], record.ttl)
    });
    let aliases: Vec<Rrset> = aliases.collect::<Option<_>>()?;
    (!aliases.is_empty()).then_some(aliases)
}

/// Builds the question that `block` sends to its upstreams for `query`.
pub(crate) fn question(block: &RuntimeBlock, query: &Query<'_>, transport: Transport) -> Question {
    let mut question = Question::from_query(query, upstream_transport(transport));
    pass_options(&mut question, query, block);
    question
}

/// Copies the EDNS options that `block` passes on from `query` to `question`.
fn pass_options(question: &mut Question, query: &Query<'_>, block: &RuntimeBlock) {
    let codes = block.passed_options();
    if !codes.is_empty() {
        question.pass_options(query, codes);
    }
}

/// Returns the upstream transport for a query that arrived over `transport`.
fn upstream_transport(transport: Transport) -> UpstreamTransport {
    match transport {
        Transport::Udp => UpstreamTransport::Udp,
        Transport::Tcp | Transport::Tls | Transport::Https | Transport::Quic => {
            UpstreamTransport::Tcp
        }
    }
}

/// The error for a query that no stage answers, worded as in CoreDNS.
const NO_NEXT_PLUGIN: &str = "no next plugin found";

/// The extended error text for a client that may not use the upstreams.
const RECURSION_NOT_ALLOWED: &str = "recursion is not allowed for this client";
