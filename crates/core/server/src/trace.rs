//! Tracing of a query: how it would be answered, and which directives take part.
//!
//! The query takes the normal route, [`pipeline::run`], through copies of the active blocks. The
//! copies have the same filters and stages, but no metrics, logs or cache, and each filter and
//! stage records its result. So the traced answer is the one that a client gets, and real queries
//! pay nothing for tracing.

mod answers;
mod blocks;
mod local;
mod probe;

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

pub use answers::AnswerRecord;
use blocks::{QueryTraceRecorder, TracedServerBlocks};
pub use blocks::{QueryTraceStep, TraceStepOutcome};
pub use local::{LayerLookupTrace, LocalLookupTrace, TracedLookupResult};
use portolan_forward::{ForwardPreview, PeekedCacheAnswer};
use portolan_problems::RepeatedFailures;
use portolan_proto::{BlockSign, Class, Flags, Message, Name, Query, Rcode, ResponseWriter, Rtype};
use portolan_table::RecordTable;
use prometheus::Registry;

use crate::clock::now;
use crate::local::rotation::RoundRobinCounters;
use crate::metrics::top_names::TopNamesSampler;
use crate::pipeline::QueryProgress::{Done, Pending};
use crate::pipeline::outcome::{QueryOutcome, QueryOutcomeKind};
use crate::pipeline::pending::PendingQuery;
use crate::pipeline::public_aliases::ChainOrigin;
use crate::pipeline::received::{ReceivedMessage, ServerState};
use crate::pipeline::stages::forward;
use crate::pipeline::{FollowUp, QueryContext};
use crate::{
    BlockReason, BlockedResponse, ListenAddr, ListenerRouting, PublicAlias, RuntimeServerBlock,
    ServerMetrics, Transport, pipeline,
};

/// A query to trace, with the client address to simulate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueryTraceRequest {
    /// The name to query.
    pub qname: Name,
    /// The type to query.
    pub qtype: Rtype,
    /// The client address to simulate.
    pub client: IpAddr,
    /// Whether an answer may come from the cache. Otherwise the cache is taken to be empty.
    pub reads_cache: bool,
}

/// The result of tracing a query: the directives that it passed through and the response that a
/// client would get.
#[derive(Debug)]
pub struct QueryTrace {
    /// The listener that the query was traced at.
    pub listener: ListenAddr,
    /// The zone of the server block that best matches the name; `None` if no server block matches.
    pub zone: Option<Name>,
    /// The server block that handles the query, if any.
    pub block: Option<Arc<RuntimeServerBlock>>,
    /// The name that is looked up, after any rewriting by query filters.
    pub effective_name: Name,
    /// The record type that is looked up, after any rewriting by query filters.
    pub effective_type: Rtype,
    /// The results of the query filters and stages, in the order in which they ran.
    pub steps: Vec<QueryTraceStep>,
    /// The result of looking the name up in the record table, whether or not the query gets that
    /// far.
    pub local: LocalLookupTrace,
    /// The directive that answers, refuses or drops the query; empty if none does.
    pub plugin: &'static str,
    /// The result that the client gets.
    pub result: QueryTraceResult,
    /// The reason for a failure response, if there is one.
    pub error: Option<String>,
    /// Why the query is blocked, if it is.
    pub blocked: Option<BlockReason>,
    /// The sign that an upstream has blocked the name, if its answer is known.
    pub upstream_block: Option<BlockSign>,
    /// The first alias in a forwarded answer whose target this server resolves differently.
    pub public_alias: Option<PublicAlias>,
    /// The answer that the forward policy has checked, if an alias was followed into a forwarded zone.
    pub followed_answer: Option<Message>,
    /// Whether the cache was searched, if the query got that far.
    pub reads_cache: bool,
    /// The cache entry that the response is built from, if any.
    pub cached: Option<PeekedCacheAnswer>,
    /// Whether the response is the built-in one for a special-use name.
    pub is_special: bool,
    /// The upstreams that would be queried, if the query is forwarded.
    pub preview: Option<ForwardPreview>,
    /// Whether `preview` belongs to another server block, which has the target of an alias.
    pub is_forwarded_by_other_block: bool,
    /// The index of the `forward` directive whose upstream answered, if the query was resolved.
    pub answering_stanza: Option<usize>,
    /// The index of the `forward` directive that covers the name, whether it is reached or not.
    pub stanza: Option<usize>,
    /// Whether `forward` refuses the client because of `allow_from`.
    pub is_client_refused: bool,
    /// If the name is private and the client may not see it, the line that would let it.
    pub allow_private_line: Option<String>,
    /// The pending query and the recorder for its forwarding error, if the trace stopped before
    /// querying the upstreams.
    pending: Option<(Box<PendingQuery>, QueryTraceRecorder)>,
    /// The instrumented blocks. They refer to each other only weakly, so the trace must own them for
    /// as long as the pending query can follow an alias.
    routing: Option<ListenerRouting>,
}

/// The final result of a traced query.
#[derive(Debug)]
pub enum QueryTraceResult {
    /// The client gets this response.
    Response(Message),
    /// The client gets no response.
    NoResponse,
    /// The response depends on upstreams, which have not been queried.
    Upstreams,
}

impl QueryTrace {
    /// Returns the response code, or `None` if there is no response yet.
    pub fn rcode(&self) -> Option<Rcode> {
        match &self.result {
            QueryTraceResult::Response(message) => Some(message.rcode()),
            QueryTraceResult::NoResponse | QueryTraceResult::Upstreams => None,
        }
    }

    /// Completes the trace by querying the upstreams, if the response depends on them.
    pub(crate) async fn resolve(mut self, table: Arc<RecordTable>) -> Self {
        let Some((pending, recorder)) = self.pending.take() else {
            return self;
        };
        let mut out = Vec::new();
        pending.finish(&shared(&table), None, &mut out).await;
        self.result = parse_result(out);
        self.error = recorder.failure();
        let upstream = recorder.upstream();
        let has_answered = |stanza: &&ForwardPreview| {
            stanza
                .upstreams
                .iter()
                .any(|status| Some(&status.address) == upstream.as_ref())
        };
        self.answering_stanza = self
            .preview
            .iter()
            .flat_map(ForwardPreview::chain)
            .find(has_answered)
            .map(|preview| preview.stanza);
        self.record_blocked(&recorder);
        self.record_public_alias(&recorder);
        self
    }
}

/// Traces a query at a listener over UDP, and again over TCP if the response is truncated.
pub(crate) fn trace(
    table: &Arc<RecordTable>,
    routing: &ListenerRouting,
    listener: ListenAddr,
    trace_request: &QueryTraceRequest,
) -> QueryTrace {
    let over = |transport| trace_over(table, routing, listener, trace_request, transport);
    let trace = over(Transport::Udp);
    match &trace.result {
        // A client would retry over TCP (RFC 7766 §5).
        QueryTraceResult::Response(message) if message.flags().has(Flags::TRUNCATED) => {
            over(Transport::Tcp)
        }
        _ => trace,
    }
}

/// Traces a query over one transport.
fn trace_over(
    table: &Arc<RecordTable>,
    routing: &ListenerRouting,
    listener: ListenAddr,
    trace_request: &QueryTraceRequest,
    transport: Transport,
) -> QueryTrace {
    let QueryTraceRequest {
        qname,
        qtype,
        client,
        reads_cache,
    } = trace_request;
    let recorder = QueryTraceRecorder::default();
    let blocks = TracedServerBlocks::new(routing, &recorder);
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
        has_awaited_client: false,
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
        local: LocalLookupTrace::default(),
        plugin: "",
        result: QueryTraceResult::NoResponse,
        error: None,
        blocked: None,
        upstream_block: None,
        public_alias: None,
        followed_answer: None,
        reads_cache: *reads_cache,
        cached: None,
        is_special: false,
        preview: None,
        is_forwarded_by_other_block: false,
        answering_stanza: None,
        stanza: None,
        is_client_refused: false,
        allow_private_line: None,
        pending: None,
        routing: None,
    };
    let (Some((_, block)), Ok(query)) = (found, &read) else {
        let mut out = Vec::new();
        ResponseWriter::header_only(&mut out, 0, Flags(Flags::RECURSION_DESIRED), Rcode::REFUSED);
        trace.result = parse_result(out);
        return trace;
    };
    let shared = shared(table);
    let mut out = Vec::new();
    let snapshot = table.load_full();
    let progress = pipeline::run(QueryContext {
        shared: &shared,
        snapshot: &snapshot,
        block,
        query,
        received: &received,
        out: &mut out,
        missed: &mut None,
    });
    match progress {
        Done(outcome) => {
            if outcome.kind == QueryOutcomeKind::Hidden {
                trace.allow_private_line = Some(block.allow_private_line(received.client.ip()));
            }
            trace.record_outcome(outcome, out);
        }
        Pending(pending) => trace.record_pending(pending, &blocks, &recorder, &shared),
    }
    trace.record_public_alias(&recorder);
    trace.steps = recorder.take();
    if let Some((name, qtype)) = recorder.effective_question() {
        trace.effective_name = name;
        trace.effective_type = qtype;
    }
    trace.local = LocalLookupTrace::look_up(
        &trace.effective_name,
        trace.effective_type,
        block.local(),
        &snapshot,
    );
    // A loop may also lead through `rewrite` or another block.
    if shared.families.cname_loops.get() > 0 && trace.local.end.is_some() {
        trace.local.end = Some(TracedLookupResult::Loop);
    }
    trace.stanza = stanza(block, &trace.effective_name, trace.effective_type);
    trace.routing = Some(blocks.routing);
    trace
}

/// Returns the index of the first `forward` directive that covers a name.
fn stanza(block: &RuntimeServerBlock, name: &Name, qtype: Rtype) -> Option<usize> {
    let message = query(name, qtype);
    let question = forward::upstream_question(block, &Query::read(&message).ok()?, Transport::Udp);
    Some(block.resolver()?.preview(&question)?.stanza)
}

impl QueryTrace {
    /// Records the outcome of a query that needed no upstream.
    fn record_outcome(&mut self, outcome: QueryOutcome, out: Vec<u8>) {
        self.plugin = outcome.answerer.name();
        self.blocked = outcome.blocked;
        self.error = outcome.error.map(Into::into);
        self.is_client_refused = outcome.kind == QueryOutcomeKind::RecursionRefused;
        if outcome.rcode.is_some() {
            self.result = parse_result(out);
        }
        self.is_special = outcome.kind == QueryOutcomeKind::Withheld;
    }

    /// Records the reason if the answer of the cache or an upstream was blocked.
    fn record_blocked(&mut self, recorder: &QueryTraceRecorder) {
        self.upstream_block = recorder.upstream_block();
        let reason = recorder.blocked();
        if reason.is_some() {
            self.plugin = BlockedResponse::PLUGIN;
            self.blocked = reason;
        }
    }

    fn record_public_alias(&mut self, recorder: &QueryTraceRecorder) {
        self.public_alias = recorder.public_alias();
        self.followed_answer = recorder.followed_answer();
    }

    /// Records a pending query in the trace. The result is that upstreams are needed, unless the
    /// server's real cache has an answer.
    fn record_pending(
        &mut self,
        pending: Box<PendingQuery>,
        blocks: &TracedServerBlocks,
        recorder: &QueryTraceRecorder,
        shared: &ServerState,
    ) {
        self.plugin = pending.answerer().name();
        let original = blocks.original(pending.block());
        self.is_forwarded_by_other_block =
            original.map(Arc::as_ptr) != self.block.as_ref().map(Arc::as_ptr);
        let resolver = original.and_then(|block| block.resolver());
        let (Some(resolver), Some(question)) = (resolver, pending.question()) else {
            return;
        };
        // The traced copy of the resolver has no cache, so it answers only for special-use names.
        let special = pending
            .resolver()
            .and_then(|resolver| resolver.cached(&question, now()));
        self.is_special = special.is_some();
        // The cached answer is not final if `rewrite` changes its CNAME target.
        let is_final =
            |cached: &PeekedCacheAnswer| !self.is_special && !pending.redirects(&cached.answer);
        self.cached = if self.reads_cache {
            resolver.peek(&question, now()).filter(is_final)
        } else {
            None
        };
        let mut cached = self.cached.as_ref().map(|cached| cached.answer.clone());
        let mut origin = ChainOrigin::Upstream;
        // Nor is it final if its alias leads into a forwarded zone, unless the target is cached too.
        if let Some(first) = &cached
            && let Some(target) = pending.zone_target(shared, &first.message)
        {
            let found = blocks
                .original(&target.block)
                .and_then(|block| block.resolver()?.peek(&target.question, now()));
            match (&mut self.cached, &found) {
                (Some(entry), Some(found)) => {
                    entry.remaining = entry.remaining.min(found.remaining);
                }
                _ => self.cached = None,
            }
            cached = found.map(|found| pending.join(shared, first.clone(), target, found.answer));
            origin = ChainOrigin::Followed;
        }
        if let Some(answer) = special.or(cached) {
            let answer_result = Ok(answer);
            let mut out = Vec::new();
            match pending.follow_up(shared, &answer_result, &mut out) {
                FollowUp::Pending(next) => {
                    return self.record_pending(next, blocks, recorder, shared);
                }
                FollowUp::Done => {}
                FollowUp::NotRequested => {
                    pending.respond_with(shared, answer_result, origin, now(), None, &mut out);
                }
            }
            self.result = parse_result(out);
            return self.record_blocked(recorder);
        }
        self.preview = resolver.preview(&question);
        self.result = QueryTraceResult::Upstreams;
        self.pending = Some((pending, recorder.clone()));
    }
}

/// Parses a response buffer. An empty or invalid buffer means that there is no response.
fn parse_result(out: Vec<u8>) -> QueryTraceResult {
    Message::parse(out).map_or(QueryTraceResult::NoResponse, QueryTraceResult::Response)
}

/// Creates server state with a private metrics registry, so that tracing affects no real metrics.
fn shared(table: &Arc<RecordTable>) -> ServerState {
    let families = ServerMetrics::register(&Registry::new());
    ServerState {
        client_failures: RepeatedFailures::default(),
        table: Arc::clone(table),
        families: families.expect("a new registry has no families"),
        rotation: RoundRobinCounters::default(),
        top_names: TopNamesSampler::default(),
    }
}

/// Builds a query as a stub resolver sends it.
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

/// The source port of the simulated client.
const CLIENT_PORT: u16 = 40_000;

/// The local address that is simulated for a listener bound to all addresses.
const LOCALHOST: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

#[cfg(test)]
mod tests;
