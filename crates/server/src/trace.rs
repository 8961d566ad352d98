//! How a question would be answered, and who has a say in it.
//!
//! The question goes the way of every query, [`pipeline::run`], through copies of the
//! blocks at work: with the same guards, stages and finishers, and without what counts,
//! logs or keeps. Each guard and stage tells what it says. So
//! the answer is the one that a client gets, and queries pay nothing for it.

mod answers;
mod copies;
mod local;
mod probe;

use std::net::IpAddr;
use std::net::Ipv4Addr;
use std::net::SocketAddr;
use std::sync::Arc;

use portolan_forward::Outlook;
use portolan_forward::Peeked;
use portolan_proto::Class;
use portolan_proto::Ede;
use portolan_proto::Flags;
use portolan_proto::Message;
use portolan_proto::Name;
use portolan_proto::Query;
use portolan_proto::Rcode;
use portolan_proto::ResponseWriter;
use portolan_proto::Rtype;
use portolan_table::Table;
use prometheus::Registry;

use crate::Block;
use crate::Families;
use crate::ListenAddr;
use crate::Routing;
use crate::Transport;
use crate::clock::now;
use crate::heard::Heard;
use crate::outcome::Outcome;
use crate::pending::Pending;
use crate::pipeline;
use crate::received::Received;
use crate::received::Shared;
use crate::rotation::Rotation;
use crate::stages;

use copies::Copies;
use copies::Notes;

pub use answers::AnswerRecord;
pub use copies::Note;
pub use copies::Word;
pub use local::LayerWord;
pub use local::LocalEnd;
pub use local::LocalWord;

/// A question that no client asks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Inquiry {
    /// The name.
    pub qname: Name,
    /// The type.
    pub qtype: Rtype,
    /// Whose question it would be.
    pub client: IpAddr,
}

/// How a question would be answered.
#[derive(Debug)]
pub struct Trace {
    /// Where it would be asked.
    pub listener: ListenAddr,
    /// The closest zone; `None` if there is no server block for the name.
    pub zone: Option<Name>,
    /// The server block.
    pub block: Option<Arc<Block>>,
    /// The name that the stages are asked about: guards may have put it in place of the
    /// one in the question.
    pub asked: Name,
    /// The type that they are asked about in the end.
    pub asked_type: Rtype,
    /// What guards and stages say, in this order.
    pub notes: Vec<Note>,
    /// What the local names say, whether they are reached or not.
    pub local: LocalWord,
    /// The directive that decides; empty if none does.
    pub plugin: &'static str,
    /// What the client gets.
    pub ending: Ending,
    /// Why it is a failure, if it is one.
    pub error: Option<String>,
    /// The answer of the cache that the response is made of.
    pub kept: Option<Peeked>,
    /// Whether the response is about a special-use name.
    pub is_special: bool,
    /// Who is asked, if anybody is.
    pub outlook: Option<Outlook>,
    /// The index of the `forward` directive that covers the name, whether it is reached or not.
    pub stanza: Option<usize>,
    /// Whether `forward` refuses the client because of `allow_from`.
    pub is_client_refused: bool,
    /// The query, while it waits for upstreams, and where its failure is recorded.
    pending: Option<(Box<Pending>, Notes)>,
}

/// What a client gets.
#[derive(Debug)]
pub enum Ending {
    /// This response.
    Response(Message),
    /// None at all.
    Silence,
    /// What upstreams say.
    Upstreams,
}

// === impl Trace ===

impl Trace {
    /// The code of the response, if there is one already.
    pub fn rcode(&self) -> Option<Rcode> {
        match &self.ending {
            Ending::Response(message) => Some(message.rcode()),
            Ending::Silence | Ending::Upstreams => None,
        }
    }

    /// The same once the upstreams have been asked.
    pub(crate) async fn resolve(mut self) -> Self {
        let Some((pending, notes)) = self.pending.take() else {
            return self;
        };
        let mut out = Vec::new();
        pending
            .finish(&shared(&Arc::default()), None, &mut out)
            .await;
        self.ending = ending(out);
        self.error = notes.failure();
        self
    }
}

/// Traces a question to a listener.
pub(crate) fn trace(
    table: &Arc<Table>,
    routing: &Routing,
    listener: ListenAddr,
    inquiry: &Inquiry,
) -> Trace {
    let over = |transport| trace_over(table, routing, listener, inquiry, transport);
    let trace = over(Transport::Udp);
    match &trace.ending {
        // A client asks again over TCP (RFC 7766 §5).
        Ending::Response(message) if message.flags().has(Flags::TRUNCATED) => over(Transport::Tcp),
        _ => trace,
    }
}

/// Traces a question over a transport.
fn trace_over(
    table: &Arc<Table>,
    routing: &Routing,
    listener: ListenAddr,
    inquiry: &Inquiry,
    transport: Transport,
) -> Trace {
    let Inquiry {
        qname,
        qtype,
        client,
    } = inquiry;
    let notes = Notes::default();
    let copies = Copies::of(routing, &notes);
    let message = query(qname, *qtype);
    let local = listener.ip.unwrap_or(LOCALHOST);
    let received = Received {
        message: &message,
        client: SocketAddr::new(*client, CLIENT_PORT),
        local: SocketAddr::new(local, listener.port),
        transport,
        tcp_idle: 0,
        now: now(),
        looked_at: now(),
        aliases: 0,
        is_signed: false,
    };
    let read = Query::read(&message);
    let found = read.as_ref().ok().and_then(|query| {
        let request = received.request(query);
        copies.routing.find(&request)
    });
    let mut trace = Trace {
        listener,
        zone: found.map(|(zone, _)| zone.clone()),
        block: found.and_then(|(_, copy)| copies.original(copy)).cloned(),
        asked: qname.clone(),
        asked_type: *qtype,
        notes: Vec::new(),
        local: LocalWord::default(),
        plugin: "",
        ending: Ending::Silence,
        error: None,
        kept: None,
        is_special: false,
        outlook: None,
        stanza: None,
        is_client_refused: false,
        pending: None,
    };
    let (Some((_, block)), Ok(query)) = (found, &read) else {
        let mut out = Vec::new();
        ResponseWriter::bare(&mut out, 0, Flags(Flags::RECURSION_DESIRED), Rcode::REFUSED);
        trace.ending = ending(out);
        return trace;
    };
    let (shared, mut out) = (shared(table), Vec::new());
    let snapshot = table.load_full();
    match pipeline::run(
        &shared, &snapshot, block, query, &received, &mut out, &mut None,
    ) {
        Ok(outcome) => trace.decided(outcome, out),
        Err(pending) => trace.waits(pending, &copies, &notes, &shared),
    }
    trace.notes = notes.take();
    if let Some(asked) = notes.asked() {
        (trace.asked, trace.asked_type) = asked;
    }
    trace.local = LocalWord::about(&trace.asked, trace.asked_type, block.local(), &snapshot);
    trace.stanza = stanza(block, &trace.asked, trace.asked_type);
    trace
}

/// Returns the index of the first `forward` directive that covers a name.
fn stanza(block: &Block, name: &Name, qtype: Rtype) -> Option<usize> {
    let message = query(name, qtype);
    let question = stages::question(block, &Query::read(&message).ok()?, Transport::Udp);
    Some(block.resolver()?.outlook(&question)?.stanza)
}

impl Trace {
    /// Notes a decision that needs no upstream.
    fn decided(&mut self, outcome: Outcome, out: Vec<u8>) {
        self.plugin = outcome.plugin;
        self.error = outcome.error.map(Into::into);
        let is_prohibited = outcome.ede.is_some_and(|(ede, _)| ede == Ede::PROHIBITED);
        self.is_client_refused = is_prohibited && outcome.plugin == "forward";
        if outcome.rcode.is_some() {
            self.ending = ending(out);
        }
        // The copies have no cache: what needs no upstream is about a special name.
        self.is_special = outcome.plugin == "cache";
    }

    /// Notes a query that waits: for upstreams, unless an answer of theirs is kept.
    fn waits(&mut self, pending: Box<Pending>, copies: &Copies, notes: &Notes, shared: &Shared) {
        self.plugin = pending.plugin();
        let original = copies.original(pending.block());
        let resolver = original.and_then(|block| block.resolver());
        let (Some(resolver), Some(question)) = (resolver, pending.question()) else {
            return;
        };
        let special = pending.resolver();
        let special = special.and_then(|resolver| resolver.cached(&question, now()));
        self.is_special = special.is_some();
        // A kept answer is not the client's if `rewrite` points its alias elsewhere.
        let is_final = |kept: &Peeked| !self.is_special && !pending.redirects(&kept.answer);
        self.kept = resolver.peek(&question, now()).filter(is_final);
        let kept = self.kept.as_ref().map(|kept| kept.answer.clone());
        if let Some(answer) = special.or(kept) {
            let (result, mut out) = (Ok(answer), Vec::new());
            match pending.lead_on(shared, &result, &mut out) {
                Some(Some(next)) => return self.waits(next, copies, notes, shared),
                Some(None) => {}
                None => pending.respond(shared, result, now(), None, &mut out),
            }
            self.ending = ending(out);
            return;
        }
        self.outlook = resolver.outlook(&question);
        self.ending = Ending::Upstreams;
        self.pending = Some((pending, notes.clone()));
    }
}

/// What a client gets that gets these octets.
fn ending(out: Vec<u8>) -> Ending {
    Message::parse(out).map_or(Ending::Silence, Ending::Response)
}

/// What listeners share, with counts of its own.
fn shared(table: &Arc<Table>) -> Shared {
    let families = Families::register(&Registry::new());
    Shared {
        table: Arc::clone(table),
        families: families.expect("a new registry has no families"),
        rotation: Rotation::default(),
        heard: Heard::default(),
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
