//! What the stages of a block say, one after another.

pub(crate) mod onward;
mod signatures;

use std::ptr;
use std::sync::Arc;
use std::time::Duration;

use portolan_forward::Answer;
use portolan_forward::Known;
use portolan_forward::Question;
use portolan_forward::Resolver;
use portolan_forward::Transport as UpstreamTransport;
use portolan_proto::Class;
use portolan_proto::Ede;
use portolan_proto::Flags;
use portolan_proto::Message;
use portolan_proto::Name;
use portolan_proto::Query;
use portolan_proto::Rcode;
use portolan_proto::Rdata;
use portolan_proto::Reply;
use portolan_proto::ReplyRecord;
use portolan_proto::ResponseWriter;
use portolan_proto::Rrset;
use portolan_proto::RrsetRef;
use portolan_proto::Rtype;
use portolan_proto::Section;
use portolan_table::Snapshot;

use crate::Block;
use crate::Revert;
use crate::Said;
use crate::Stage;
use crate::Transport;
use crate::UnknownAction;
use crate::aliases::may_redirect;
use crate::awaited::Awaited;
use crate::local;
use crate::local::End;
use crate::local::Local;
use crate::local::LocalLayer;
use crate::outcome::Outcome;
use crate::pending::Pending;
use crate::received::Received;
use crate::received::Shared;
use crate::received::frame;
use crate::relay;
use crate::ttl_limit::ttl_limit;
use crate::writer;
use crate::writer::Frame;
use crate::writer::Negative;
use crate::writer::UNCUT;

/// What a stage has said for the case that no later one has the name, and which.
type Denial = Option<(&'static str, Reply)>;

/// What the stages of a block look at.
pub(crate) struct Stages<'a> {
    /// What all listeners share.
    shared: &'a Shared,
    /// The record table, as it is for all queries of a batch.
    snapshot: &'a Snapshot,
    /// The block.
    block: &'a Arc<Block>,
    /// The query.
    query: &'a Query<'a>,
    /// Where it came from.
    received: &'a Received<'a>,
    /// What the response has beyond its records.
    frame: Frame<'a>,
    /// What is done to the response once it is written.
    reverts: &'a [Arc<dyn Revert>],
    /// How another query is handled that this one leads to.
    ask: Ask,
}

/// Sends a query through a block.
pub(crate) type Ask = fn(
    &Shared,
    &Snapshot,
    &Arc<Block>,
    &Query<'_>,
    &Received<'_>,
    &mut Vec<u8>,
    &mut Option<Question>,
) -> Result<Outcome, Box<Pending>>;

// === impl Stages ===

impl<'a> Stages<'a> {
    /// The stages of a block, for a query.
    pub(crate) fn new(
        shared: &'a Shared,
        snapshot: &'a Snapshot,
        block: &'a Arc<Block>,
        query: &'a Query<'a>,
        received: &'a Received<'a>,
        ask: Ask,
    ) -> Self {
        Self {
            shared,
            snapshot,
            block,
            query,
            received,
            frame: frame(Some(block), query, received),
            reverts: &[],
            ask,
        }
    }

    /// The same for a question in place of the client's. The response is cut and changed
    /// once it is whole.
    pub(crate) fn in_place(self, reverts: &'a [Arc<dyn Revert>]) -> Self {
        let frame = Frame {
            limit: UNCUT,
            ..self.frame
        };
        Self {
            frame,
            reverts,
            ..self
        }
    }

    /// Runs the stages in order.
    pub(crate) fn run(
        &self,
        out: &mut Vec<u8>,
        missed: &mut Option<Question>,
    ) -> Result<Outcome, Box<Pending>> {
        let outcome = self.run_all(out, missed);
        if may_redirect(self.reverts) {
            // A lane passes answers on as they are.
            *missed = None;
        }
        self.redirected(outcome?, out)
    }

    /// Asks one stage after the other.
    fn run_all(
        &self,
        out: &mut Vec<u8>,
        missed: &mut Option<Question>,
    ) -> Result<Outcome, Box<Pending>> {
        let query = self.query;
        if !self.block.has_handler() || matches!(query.qtype, Rtype::AXFR | Rtype::IXFR) {
            return Ok(self.empty(out, "", Rcode::REFUSED));
        }
        let mut denial = None;
        if let Some(done) = self.ask(self.block.first(), &mut denial, out) {
            return done;
        }
        let internet = query.qclass == Class::IN;
        if internet {
            let zones = self.zones(&mut denial, out);
            if let Some(done) = zones.or_else(|| self.local(denial.as_ref(), out)) {
                return done;
            }
        }
        if let Some(resolver) = self.block.resolver()
            && resolver.claims(&query.qname)
        {
            if self.received.aliases > 0 && !self.may_use(resolver, &query.qname.to_name()) {
                // Only upstreams know whether the target exists, so the client gets the aliases
                // alone and follows them itself (RFC 1034 §4.3.1).
                return Ok(self.empty(out, "forward", Rcode::NOERROR));
            }
            return self.forward(resolver, out, missed);
        }
        if !internet {
            // Whoever asks what the server says of itself is at the right one.
            let tells = |stage: &Arc<dyn Stage>| stage.plugin() == "chaos";
            let is_chaos = query.qclass == Class::CH && self.block.first().iter().any(tells);
            if is_chaos && self.block.zones().is_empty() {
                let outcome = self.empty(out, "", Rcode::SERVFAIL);
                return Ok(outcome.because(NOTHING_NEXT));
            }
            return Ok(self.empty(out, "", Rcode::REFUSED));
        }
        if let Some(done) = self.ask(self.block.last(), &mut denial, out) {
            return done;
        }
        if let Some((plugin, reply)) = &denial {
            return Ok(self.write(plugin, reply, None, out));
        }
        let Query { qname, qtype, .. } = query;
        let stranded = local::stranded(self.block.local(), self.snapshot, qname, *qtype);
        if let Some((layer, exists)) = stranded {
            return Ok(self.unknown(layer, exists, out));
        }
        // Whoever asks a server for a name outside of its zones is at the wrong one.
        if !self.block.zones().is_empty() {
            return Ok(self.empty(out, "", Rcode::REFUSED));
        }
        let outcome = self.empty(out, "", Rcode::SERVFAIL);
        Ok(outcome.because(NOTHING_NEXT))
    }

    /// Asks stages one after the other; `None` if none has anything to say.
    fn ask(
        &self,
        stages: &[Arc<dyn Stage>],
        denial: &mut Denial,
        out: &mut Vec<u8>,
    ) -> Option<Result<Outcome, Box<Pending>>> {
        let request = self.received.request(self.query);
        let are_zones = ptr::eq(stages, self.block.zones());
        stages.iter().find_map(|stage| {
            let plugin = stage.plugin();
            match stage.answer(&request) {
                Said::Next => None,
                Said::Reply(mut reply, ede) => {
                    // Zones have the names of the local layers in them.
                    if let Some(networks) = self.block.networks() {
                        networks.keep_own(self.received.client.ip(), &mut reply);
                    }
                    if are_zones && !self.reverts.is_empty() {
                        // Under another name the servers of a zone would tell of a cut that is none.
                        reply
                            .records
                            .retain(|it| it.section != Section::Authority || it.rtype != Rtype::NS);
                    }
                    if stage.turns_addresses() && self.block.turns_addresses() {
                        self.turn(&mut reply);
                    }
                    Some(self.reply(plugin, &reply, ede, out))
                }
                Said::Late(reply, after) => Some(self.late(plugin, &reply, after, out)),
                Said::Silent => Some(Ok(Outcome {
                    rcode: None,
                    ..Outcome::answered(plugin, Rcode::NOERROR)
                })),
                Said::Denied(reply) => {
                    denial.get_or_insert((plugin, reply));
                    None
                }
                Said::Onward(onward) => Some(self.onward(plugin, onward, out)),
                Said::Unsigned(job) => Some(self.await_signatures(job, out)),
                Said::Failed(why) => {
                    let outcome = self.empty(out, plugin, Rcode::SERVFAIL);
                    Some(Ok(outcome.because(why)))
                }
            }
        })
    }

    /// Answers with what a stage has said, after a while.
    fn late(
        &self,
        plugin: &'static str,
        reply: &Reply,
        after: Duration,
        out: &mut Vec<u8>,
    ) -> Result<Outcome, Box<Pending>> {
        match reply.to_message(self.query.question) {
            Some(message) => Err(self.pending(plugin, Vec::new(), None).late(message, after)),
            None => Ok(self.write(plugin, reply, None, out)),
        }
    }

    /// Asks the zones, which have the names of the local layers that lie in them.
    fn zones(
        &self,
        denial: &mut Denial,
        out: &mut Vec<u8>,
    ) -> Option<Result<Outcome, Box<Pending>>> {
        let zones = self.block.zones();
        let done = self.ask(zones, denial, out)?;
        let is_denied = matches!(&done, Ok(outcome) if outcome.rcode == Some(Rcode::NXDOMAIN));
        let startup = self.block.startup();
        let Query { qname, qtype, .. } = self.query;
        if !is_denied || startup.is_over() {
            return Some(done);
        }
        let mut layers = self.block.local().iter();
        if startup.was_waiting(self.received.looked_at)
            && layers.any(|layer| layer.serves(qname, *qtype))
        {
            let pending = self.pending("", Vec::new(), None);
            return Some(Err(pending.early(Awaited::Sources(startup.clone()))));
        }
        startup.shorten_ttls(out);
        Some(done)
    }

    /// Puts another address first each time.
    fn turn(&self, reply: &mut Reply) {
        let Query { qname, qtype, .. } = self.query;
        let is_answer = |r: &ReplyRecord| r.section == Section::Answer && r.rtype == *qtype;
        let mut sets = reply
            .records
            .chunk_by_mut(|a, b| is_answer(a) == is_answer(b));
        let addresses = sets.find(|set| set.first().is_some_and(&is_answer));
        if let Some(addresses) = addresses.filter(|set| set.len() > 1)
            && matches!(*qtype, Rtype::A | Rtype::AAAA)
        {
            let turn = self.shared.rotation.turn(qname, *qtype);
            addresses.rotate_left(turn % addresses.len());
        }
    }

    /// Answers with what a stage has said.
    fn reply(
        &self,
        plugin: &'static str,
        reply: &Reply,
        ede: Option<(Ede, String)>,
        out: &mut Vec<u8>,
    ) -> Result<Outcome, Box<Pending>> {
        if let Some(aliases) = aliases(reply, self.query.qtype) {
            return self.follow(plugin, &aliases, out);
        }
        Ok(self.write(plugin, reply, ede, out))
    }

    /// Writes what a stage has said.
    fn write(
        &self,
        plugin: &'static str,
        reply: &Reply,
        ede: Option<(Ede, String)>,
        out: &mut Vec<u8>,
    ) -> Outcome {
        let Some(message) = reply.to_message(self.query.question) else {
            let outcome = self.empty(out, plugin, Rcode::SERVFAIL);
            return outcome.because("the records do not fit in a DNS message");
        };
        let frame = self.frame.with_any_ede(ede.as_ref());
        let head = frame.head(reply.rcode, reply.flags.has(Flags::AUTHORITATIVE));
        let (limit, edns) = (frame.limit, frame.edns());
        ResponseWriter::relay(out, self.query, head, &message, limit, &edns);
        Outcome {
            ede: ede.map(|(ede, text)| (ede, text.into())),
            ..Outcome::answered(plugin, reply.rcode)
        }
    }

    /// Follows the aliases that a stage has answered with, as those of local names
    /// are followed.
    fn follow(
        &self,
        plugin: &'static str,
        aliases: &[Rrset],
        out: &mut Vec<u8>,
    ) -> Result<Outcome, Box<Pending>> {
        let Some((last, before)) = aliases.split_last() else {
            return Ok(self.empty(out, plugin, Rcode::SERVFAIL));
        };
        let layers = self.block.local();
        let (rest, end) = local::chase(layers, self.snapshot, last.borrowed(), self.query.qtype);
        let chain: Vec<_> = before.iter().map(Rrset::borrowed).chain(rest).collect();
        self.known(plugin, layers.first(), &chain, end, out)
    }

    /// Answers from the record table; `None` goes on to the next stage. What is unknown
    /// is denied as a stage before has said, if one did.
    fn local(
        &self,
        denial: Option<&(&'static str, Reply)>,
        out: &mut Vec<u8>,
    ) -> Option<Result<Outcome, Box<Pending>>> {
        let snapshot = self.snapshot;
        let Query { qname, qtype, .. } = self.query;
        let find = || snapshot.find(qname.as_wire());
        let found = local::look_up(self.block.local(), snapshot, find, qname, *qtype);
        let startup = self.block.startup();
        if startup.was_waiting(self.received.looked_at) && self.may_turn_up(&found) {
            return Some(Err(self
                .pending("", Vec::new(), None)
                .early(Awaited::Sources(startup.clone()))));
        }
        if let Some(lookups) = &self.block.hooks().lookups {
            lookups.looked_up(*qtype, found.plugin());
        }
        match found {
            Local::Known { layer, chain, end } => {
                Some(self.known(layer.plugin, Some(layer), &chain, end, out))
            }
            // Where an alias leads is asked of upstreams whatever `fallthrough` says.
            Local::Unknown { .. } if self.received.aliases > 0 => None,
            Local::Unknown { layer, exists } => Some(Ok(match denial {
                Some((plugin, reply)) => self.write(plugin, reply, None, out),
                None => self.unknown(layer, exists, out),
            })),
            Local::Next => None,
        }
    }

    /// Whether a source that has not reported may have a name that nobody has yet.
    fn may_turn_up(&self, found: &Local<'_>) -> bool {
        let is_known = match found {
            Local::Known { end, .. } => !matches!(end, End::Outside(_)),
            Local::Unknown { .. } | Local::Next => false,
        };
        let Query { qname, qtype, .. } = self.query;
        let mut layers = self.block.local().iter();
        !is_known && layers.any(|layer| layer.serves(qname, *qtype))
    }

    /// Answers about a known name. `layer` says how long absence is believed.
    fn known(
        &self,
        plugin: &'static str,
        layer: Option<&LocalLayer>,
        chain: &[RrsetRef<'_>],
        end: End<'_>,
        out: &mut Vec<u8>,
    ) -> Result<Outcome, Box<Pending>> {
        let (query, frame) = (self.query, &self.frame);
        // Where there are zones, they may have the target of an alias.
        if (!self.block.zones().is_empty() || may_redirect(self.reverts))
            && !matches!(end, End::Loop)
            && let Some(onward) = chain.first().and_then(|alias| self.behind(*alias))
        {
            return self.onward(plugin, onward, out);
        }
        match end {
            End::Answer(set) => {
                let own = layer.and_then(|layer| layer.own(self.received.client.ip(), set));
                let set = own.as_ref().map_or(set, Rrset::borrowed);
                let turn = if set.len() > 1 && self.block.turns_addresses() {
                    self.shared.rotation.turn(&query.qname, query.qtype)
                } else {
                    0
                };
                writer::positive(out, query, frame, chain, Some(set), turn);
            }
            End::NoData => match layer {
                Some(layer) => {
                    let absent = chain.last().and_then(|set| set.target());
                    let absent = absent.unwrap_or(query.qname);
                    let negative = Negative::about(&absent, layer, self.snapshot.serial());
                    writer::negative(out, query, frame, Rcode::NOERROR, chain, negative);
                }
                None => writer::positive(out, query, frame, chain, None, 0),
            },
            End::Any => writer::any(out, query, frame),
            End::Outside(target) => {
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
                writer::positive(out, query, frame, chain, None, 0);
            }
            End::Loop => return Ok(self.circle(plugin, out)),
        }
        Ok(Outcome::answered(plugin, Rcode::NOERROR))
    }

    /// Answers about an unknown name that goes no further.
    fn unknown(&self, layer: &LocalLayer, exists: bool, out: &mut Vec<u8>) -> Outcome {
        let rcode = match (layer.denial(exists), layer.unknown) {
            (Some(rcode), _) => rcode,
            (None, UnknownAction::Drop) => {
                return Outcome {
                    rcode: None,
                    ..Outcome::answered(layer.plugin, Rcode::NOERROR)
                };
            }
            (None, UnknownAction::ServFail) => {
                let outcome = self.empty(out, layer.plugin, Rcode::SERVFAIL);
                return outcome
                    .because("the name is unknown, and there is no next directive to handle it");
            }
            (None, _) => return self.empty(out, layer.plugin, Rcode::REFUSED),
        };
        let negative = Negative::about(&self.query.qname, layer, self.snapshot.serial());
        writer::negative(out, self.query, &self.frame, rcode, &[], negative);
        self.block.startup().shorten_ttls(out);
        Outcome::answered(layer.plugin, rcode)
    }

    /// Answers from the cache, or has an upstream asked what it `missed`.
    pub(crate) fn forward(
        &self,
        resolver: &Resolver,
        out: &mut Vec<u8>,
        missed: &mut Option<Question>,
    ) -> Result<Outcome, Box<Pending>> {
        let query = self.query;
        let client = self.received.client.ip();
        if !resolver.allows(&query.qname, client) {
            let refused = &self.block.hooks().refused_clients;
            refused.log(resolver, &query.qname, client, self.received.now);
            let frame = self.frame.with_ede(Ede::PROHIBITED, NOT_FOR_YOU);
            writer::empty(out, query, &frame, Rcode::REFUSED, false);
            return Ok(Outcome {
                ede: Some((Ede::PROHIBITED, NOT_FOR_YOU.into())),
                ..Outcome::answered("forward", Rcode::REFUSED)
            });
        }
        let question = missed.get_or_insert_default();
        question.refill(query, upstream_transport(self.received.transport));
        pass_options(question, query, self.block);
        let Some(known) = resolver.known(question, self.received.now) else {
            return Err(self.pending("forward", Vec::new(), None));
        };
        let asked = (&query.qname, query.qtype);
        let limit =
            |message: &Message| ttl_limit(self.block.local(), self.snapshot, asked, message);
        let rcode = match known {
            Known::Kept(kept) => {
                relay::write_kept(out, query, &self.frame, &kept, limit(kept.message()))
            }
            made @ Known::Made(_) => {
                let Answer {
                    mut message, ede, ..
                } = made.into_answer();
                let max_ttl = limit(&message);
                message.map_ttls(|ttl| ttl.min(max_ttl));
                relay::write(out, query, &self.frame, &message, ede)
            }
        };
        self.block.startup().shorten_ttls(out);
        Ok(Outcome::answered("cache", rcode))
    }

    /// The query as something that waits for an upstream.
    fn pending(
        &self,
        plugin: &'static str,
        chain: Vec<Rrset>,
        target: Option<&Name>,
    ) -> Box<Pending> {
        let block = Arc::clone(self.block);
        let (query, received) = (self.query, self.received);
        Box::new(Pending::new(block, query, received, plugin, chain, target))
    }

    /// Writes a response without records.
    fn empty(&self, out: &mut Vec<u8>, plugin: &'static str, rcode: Rcode) -> Outcome {
        writer::empty(out, self.query, &self.frame, rcode, false);
        Outcome::answered(plugin, rcode)
    }
}

/// The aliases that a reply consists of, if its question is not about them.
fn aliases(reply: &Reply, qtype: Rtype) -> Option<Vec<Rrset>> {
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
pub(crate) fn question(block: &Block, query: &Query<'_>, transport: Transport) -> Question {
    let mut question = Question::from_query(query, upstream_transport(transport));
    pass_options(&mut question, query, block);
    question
}

/// Adds the options that a block passes on.
fn pass_options(question: &mut Question, query: &Query<'_>, block: &Block) {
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
const NOTHING_NEXT: &str = "no next plugin found";

/// What a client is told that may not use the upstreams.
const NOT_FOR_YOU: &str = "recursion is not allowed for this client";
