//! What the stages of a block say, one after another.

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
use crate::aliases::may_redirect;
use crate::local;
use crate::local::ChainEnd;
use crate::local::LocalLayer;
use crate::local::LocalLookup;
use crate::outcome::QueryOutcome;
use crate::pending::PendingQuery;
use crate::received::ReceivedMessage;
use crate::received::ServerState;
use crate::received::response_params;
use crate::relay;
use crate::ttl_limit::ttl_limit;
use crate::wait_condition::WaitCondition;
use crate::writer;
use crate::writer::NO_SIZE_LIMIT;
use crate::writer::NegativeSoaParams;
use crate::writer::ResponseParams;

/// What a stage has said for the case that no later one has the name, and which.
type FallbackDenial = Option<(&'static str, DecodedReply)>;

/// What the stages of a block look at.
pub(crate) struct StageRunner<'a> {
    /// What all listeners share.
    shared: &'a ServerState,
    /// The record table, as it is for all queries of a batch.
    snapshot: &'a TableSnapshot,
    /// The block.
    block: &'a Arc<RuntimeBlock>,
    /// The query.
    query: &'a Query<'a>,
    /// Where it came from.
    received: &'a ReceivedMessage<'a>,
    /// What the response has beyond its records.
    params: ResponseParams<'a>,
    /// What is done to the response once it is written.
    reverts: &'a [Arc<dyn ResponseRewriter>],
    /// How another query is handled that this one leads to.
    run_subquery: RunQueryFn,
}

/// Sends a query through a block.
pub(crate) type RunQueryFn = fn(
    &ServerState,
    &TableSnapshot,
    &Arc<RuntimeBlock>,
    &Query<'_>,
    &ReceivedMessage<'_>,
    &mut Vec<u8>,
    &mut Option<Question>,
) -> Result<QueryOutcome, Box<PendingQuery>>;

// === impl Stages ===

impl<'a> StageRunner<'a> {
    /// The stages of a block, for a query.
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

    /// The same for a question in place of the client's. The response is cut and changed
    /// once it is whole.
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

    /// Runs the stages in order.
    pub(crate) fn run(
        &self,
        out: &mut Vec<u8>,
        missed: &mut Option<Question>,
    ) -> Result<QueryOutcome, Box<PendingQuery>> {
        let outcome = self.run_all(out, missed);
        if may_redirect(self.reverts) {
            // A lane passes answers on as they are.
            *missed = None;
        }
        self.redirect_response(outcome?, out)
    }

    /// Asks one stage after the other.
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
            // Whoever asks what the server says of itself is at the right one.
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
        // Whoever asks a server for a name outside of its zones is at the wrong one.
        if !self.block.zones().is_empty() {
            return Ok(self.empty(out, "", Rcode::REFUSED));
        }
        let outcome = self.empty(out, "", Rcode::SERVFAIL);
        Ok(outcome.with_error(NO_NEXT_PLUGIN))
    }

    /// Asks stages one after the other; `None` if none has anything to say.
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
                    // Zones have the names of the local layers in them.
                    if let Some(networks) = self.block.networks() {
                        networks.retain_for_client(self.received.client.ip(), &mut reply);
                    }
                    if are_zones && !self.reverts.is_empty() {
                        // Under another name the servers of a zone would tell of a cut that is none.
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

    /// Answers with what a stage has said, after a while.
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

    /// Asks the zones, which have the names of the local layers that lie in them.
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

    /// Puts another address first each time.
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

    /// Answers with what a stage has said.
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

    /// Writes what a stage has said.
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

    /// Follows the aliases that a stage has answered with, as those of local names
    /// are followed.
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

    /// Answers from the record table; `None` goes on to the next stage. What is unknown
    /// is denied as a stage before has said, if one did.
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
            // Where an alias leads is asked of upstreams whatever `fallthrough` says.
            LocalLookup::Unknown { .. } if self.received.aliases > 0 => None,
            LocalLookup::Unknown { layer, exists } => Some(Ok(match denial {
                Some((plugin, reply)) => self.write(plugin, reply, None, out),
                None => self.answer_unknown(layer, exists, out),
            })),
            LocalLookup::Next => None,
        }
    }

    /// Whether a source that has not reported may have a name that nobody has yet.
    fn may_appear_later(&self, found: &LocalLookup<'_>) -> bool {
        let is_known = match found {
            LocalLookup::Known { end, .. } => !matches!(end, ChainEnd::External(_)),
            LocalLookup::Unknown { .. } | LocalLookup::Next => false,
        };
        let Query { qname, qtype, .. } = self.query;
        let mut layers = self.block.local().iter();
        !is_known && layers.any(|layer| layer.serves(qname, *qtype))
    }

    /// Answers about a known name. `layer` says how long absence is believed.
    fn answer_known(
        &self,
        plugin: &'static str,
        layer: Option<&LocalLayer>,
        chain: &[RrsetRef<'_>],
        end: ChainEnd<'_>,
        out: &mut Vec<u8>,
    ) -> Result<QueryOutcome, Box<PendingQuery>> {
        let (query, params) = (self.query, &self.params);
        // Where there are zones, they may have the target of an alias.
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

    /// Answers about an unknown name that goes no further.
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

    /// Answers from the cache, or has an upstream asked what it `missed`.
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

    /// The query as something that waits for an upstream.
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

/// The aliases that a reply consists of, if its question is not about them.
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

/// The question of a block to ask upstreams.
pub(crate) fn question(block: &RuntimeBlock, query: &Query<'_>, transport: Transport) -> Question {
    let mut question = Question::from_query(query, upstream_transport(transport));
    pass_options(&mut question, query, block);
    question
}

/// Adds the options that a block passes on.
fn pass_options(question: &mut Question, query: &Query<'_>, block: &RuntimeBlock) {
    let codes = block.passed_options();
    if !codes.is_empty() {
        question.pass_options(query, codes);
    }
}

/// How a question travels that came in this way.
fn upstream_transport(transport: Transport) -> UpstreamTransport {
    match transport {
        Transport::Udp => UpstreamTransport::Udp,
        Transport::Tcp | Transport::Tls | Transport::Https | Transport::Quic => {
            UpstreamTransport::Tcp
        }
    }
}

/// Why a question fails that no stage answers, in the words of CoreDNS.
const NO_NEXT_PLUGIN: &str = "no next plugin found";

/// What a client is told that may not use the upstreams.
const RECURSION_NOT_ALLOWED: &str = "recursion is not allowed for this client";
