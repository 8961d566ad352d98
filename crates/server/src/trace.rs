//! How a question would be answered, and who has a say in it.
//!
//! The question goes the way of every query, [`pipeline::run`], through copies of the
//! blocks at work: with the same guards, stages and finishers, and without what counts,
//! logs or keeps. Each guard and stage tells what it says. So
//! the answer is the one that a client gets, and queries pay nothing for it.

mod answers;
mod blocks;
mod local;
mod probe;

use std::net::IpAddr;
use std::net::Ipv4Addr;
use std::net::SocketAddr;
use std::sync::Arc;

use portolan_forward::ForwardPreview;
use portolan_forward::PeekedAnswer;
use portolan_proto::Class;
use portolan_proto::Ede;
use portolan_proto::Flags;
use portolan_proto::Message;
use portolan_proto::Name;
use portolan_proto::Query;
use portolan_proto::Rcode;
use portolan_proto::ResponseWriter;
use portolan_proto::Rtype;
use portolan_table::RecordTable;
use prometheus::Registry;

use crate::Families;
use crate::ListenAddr;
use crate::ListenerRouting;
use crate::RuntimeBlock;
use crate::Transport;
use crate::clock::now;
use crate::outcome::QueryOutcome;
use crate::pending::PendingQuery;
use crate::pipeline;
use crate::received::ReceivedMessage;
use crate::received::ServerState;
use crate::rotation::RotationCounters;
use crate::stages;
use crate::top_names::TopNames;

use blocks::TraceRecorder;
use blocks::TracedBlocks;

pub use answers::AnswerRecord;
pub use blocks::StepOutcome;
pub use blocks::TraceStep;
pub use local::LayerTrace;
pub use local::LocalTrace;
pub use local::LocalTraceResult;

/// A question that no client asks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TraceRequest {
    /// The name.
    pub qname: Name,
    /// The type.
    pub qtype: Rtype,
    /// Whose question it would be.
    pub client: IpAddr,
}

/// How a question would be answered.
#[derive(Debug)]
pub struct QueryTrace {
    /// Where it would be asked.
    pub listener: ListenAddr,
    /// The closest zone; `None` if there is no server block for the name.
    pub zone: Option<Name>,
    /// The server block.
    pub block: Option<Arc<RuntimeBlock>>,
    /// The name that the stages are asked about: guards may have put it in place of the
    /// one in the question.
    pub effective_name: Name,
    /// The type that they are asked about in the end.
    pub effective_type: Rtype,
    /// What guards and stages say, in this order.
    pub steps: Vec<TraceStep>,
    /// What the local names say, whether they are reached or not.
    pub local: LocalTrace,
    /// The directive that decides; empty if none does.
    pub plugin: &'static str,
    /// What the client gets.
    pub result: TraceResult,
    /// Why it is a failure, if it is one.
    pub error: Option<String>,
    /// The answer of the cache that the response is made of.
    pub cached: Option<PeekedAnswer>,
    /// Whether the response is about a special-use name.
    pub is_special: bool,
    /// Who is asked, if anybody is.
    pub preview: Option<ForwardPreview>,
    /// The index of the `forward` directive that covers the name, whether it is reached or not.
    pub stanza: Option<usize>,
    /// Whether `forward` refuses the client because of `allow_from`.
    pub is_client_refused: bool,
    /// The query, while it waits for upstreams, and where its failure is recorded.
    pending: Option<(Box<PendingQuery>, TraceRecorder)>,
}

/// What a client gets.
#[derive(Debug)]
pub enum TraceResult {
    /// This response.
    Response(Message),
    /// None at all.
    NoResponse,
    /// What upstreams say.
    Upstreams,
}

// === impl Trace ===

impl QueryTrace {
    /// The code of the response, if there is one already.
    pub fn rcode(&self) -> Option<Rcode> {
        match &self.result {
            TraceResult::Response(message) => Some(message.rcode()),
            TraceResult::NoResponse | TraceResult::Upstreams => None,
        }
    }

    /// The same once the upstreams have been asked.
    pub(crate) async fn resolve(mut self) -> Self {
        let Some((pending, recorder)) = self.pending.take() else {
            return self;
        };
        let mut out = Vec::new();
        pending
            .finish(&shared(&Arc::default()), None, &mut out)
            .await;
        self.result = parse_result(out);
        self.error = recorder.failure();
        self
    }
}

/// Traces a question to a listener.
pub(crate) fn trace(
    table: &Arc<RecordTable>,
    routing: &ListenerRouting,
    listener: ListenAddr,
    trace_request: &TraceRequest,
) -> QueryTrace {
    let over = |transport| trace_over(table, routing, listener, trace_request, transport);
    let trace = over(Transport::Udp);
    match &trace.result {
        // A client asks again over TCP (RFC 7766 §5).
        TraceResult::Response(message) if message.flags().has(Flags::TRUNCATED) => {
            over(Transport::Tcp)
        }
        _ => trace,
    }
}

/// Traces a question over a transport.
fn trace_over(
    table: &Arc<RecordTable>,
    routing: &ListenerRouting,
    listener: ListenAddr,
    trace_request: &TraceRequest,
    transport: Transport,
) -> QueryTrace {
    let TraceRequest {
        qname,
        qtype,
        client,
    } = trace_request;
    let recorder = TraceRecorder::default();
    let blocks = TracedBlocks::new(routing, &recorder);
    let message = query(qname, *qtype);
    let local = listener.ip.unwrap_or(LOCALHOST);
    let received = ReceivedMessage {
        message: &message,
        client: SocketAddr::new(*client, CLIENT_PORT),
        local: SocketAddr::new(local, listener.port),
        transport,
        tcp_idle: 0,
        now: now(),
        snapshot_time: now(),
        aliases: 0,
        is_signed: false,
    };
    let read = Query::read(&message);
    let found = read.as_ref().ok().and_then(|query| {
        let request = received.request(query);
        blocks.routing.find(&request)
    });
    let mut trace = QueryTrace {
        listener,
        zone: found.map(|(zone, _)| zone.clone()),
        block: found.and_then(|(_, copy)| blocks.original(copy)).cloned(),
        effective_name: qname.clone(),
        effective_type: *qtype,
        steps: Vec::new(),
        local: LocalTrace::default(),
        plugin: "",
        result: TraceResult::NoResponse,
        error: None,
        cached: None,
        is_special: false,
        preview: None,
        stanza: None,
        is_client_refused: false,
        pending: None,
    };
    let (Some((_, block)), Ok(query)) = (found, &read) else {
        let mut out = Vec::new();
        ResponseWriter::header_only(&mut out, 0, Flags(Flags::RECURSION_DESIRED), Rcode::REFUSED);
        trace.result = parse_result(out);
        return trace;
    };
    let (shared, mut out) = (shared(table), Vec::new());
    let snapshot = table.load_full();
    match pipeline::run(
        &shared, &snapshot, block, query, &received, &mut out, &mut None,
    ) {
        Ok(outcome) => trace.record_outcome(outcome, out),
        Err(pending) => trace.record_pending(pending, &blocks, &recorder, &shared),
    }
    trace.steps = recorder.take();
    if let Some(question) = recorder.effective_question() {
        (trace.effective_name, trace.effective_type) = question;
    }
    trace.local = LocalTrace::look_up(
        &trace.effective_name,
        trace.effective_type,
        block.local(),
        &snapshot,
    );
    trace.stanza = stanza(block, &trace.effective_name, trace.effective_type);
    trace
}

/// Returns the index of the first `forward` directive that covers a name.
fn stanza(block: &RuntimeBlock, name: &Name, qtype: Rtype) -> Option<usize> {
    let message = query(name, qtype);
    let question = stages::question(block, &Query::read(&message).ok()?, Transport::Udp);
    Some(block.resolver()?.preview(&question)?.stanza)
}

impl QueryTrace {
    /// Notes a decision that needs no upstream.
    fn record_outcome(&mut self, outcome: QueryOutcome, out: Vec<u8>) {
        self.plugin = outcome.plugin;
        self.error = outcome.error.map(Into::into);
        let is_prohibited = outcome.ede.is_some_and(|(ede, _)| ede == Ede::PROHIBITED);
        self.is_client_refused = is_prohibited && outcome.plugin == "forward";
        if outcome.rcode.is_some() {
            self.result = parse_result(out);
        }
        // The copies have no cache: what needs no upstream is about a special name.
        self.is_special = outcome.plugin == "cache";
    }

    /// Notes a query that waits: for upstreams, unless an answer of theirs is kept.
    fn record_pending(
        &mut self,
        pending: Box<PendingQuery>,
        blocks: &TracedBlocks,
        recorder: &TraceRecorder,
        shared: &ServerState,
    ) {
        self.plugin = pending.plugin();
        let original = blocks.original(pending.block());
        let resolver = original.and_then(|block| block.resolver());
        let (Some(resolver), Some(question)) = (resolver, pending.question()) else {
            return;
        };
        let special = pending.resolver();
        let special = special.and_then(|resolver| resolver.cached(&question, now()));
        self.is_special = special.is_some();
        // A kept answer is not the client's if `rewrite` points its alias elsewhere.
        let is_final =
            |cached: &PeekedAnswer| !self.is_special && !pending.redirects(&cached.answer);
        self.cached = resolver.peek(&question, now()).filter(is_final);
        let cached = self.cached.as_ref().map(|cached| cached.answer.clone());
        if let Some(answer) = special.or(cached) {
            let (answer_result, mut out) = (Ok(answer), Vec::new());
            match pending.follow_up(shared, &answer_result, &mut out) {
                Some(Some(next)) => return self.record_pending(next, blocks, recorder, shared),
                Some(None) => {}
                None => pending.respond(shared, answer_result, now(), None, &mut out),
            }
            self.result = parse_result(out);
            return;
        }
        self.preview = resolver.preview(&question);
        self.result = TraceResult::Upstreams;
        self.pending = Some((pending, recorder.clone()));
    }
}

/// What a client gets that gets these octets.
fn parse_result(out: Vec<u8>) -> TraceResult {
    Message::parse(out).map_or(TraceResult::NoResponse, TraceResult::Response)
}

/// What listeners share, with counts of its own.
fn shared(table: &Arc<RecordTable>) -> ServerState {
    let families = Families::register(&Registry::new());
    ServerState {
        table: Arc::clone(table),
        families: families.expect("a new registry has no families"),
        rotation: RotationCounters::default(),
        top_names: TopNames::default(),
    }
}

/// A query as a stub resolver sends it.
fn query(qname: &Name, qtype: Rtype) -> Vec<u8> {
    let question = [
        qname.as_wire(),
        &qtype.0.to_be_bytes(),
        &Class::IN.0.to_be_bytes(),
    ];
    let mut out = Vec::new();
    ResponseWriter::query(
        &mut out,
        0,
        Flags::RECURSION_DESIRED,
        &question.concat(),
        None,
    );
    out
}

/// A port that clients ask from.
const CLIENT_PORT: u16 = 40_000;

/// Where questions to every address of the host are asked.
const LOCALHOST: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

#[cfg(test)]
mod tests;
