//! Helpers shared by the tests of this crate.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use parking_lot::Mutex;
use portolan_corefile::source::{
    LocalDataKind, NameChanges, SourceDescription, SourcePlace, SourceTraits,
};
use portolan_corefile::unknown_action::UnknownNameAction;
use portolan_problems::RepeatedFailures;
use portolan_proto::{
    Class, DecodedReply, Message, Name, Qname, Query, Rcode, Rdata, Rtype, Section,
};
use portolan_table::{
    RecordRow, RecordSource, RecordTable, SourceRecordsUpdate, TableBuilder, TableLayerId,
    TableLayerOptions,
};
use prometheus::Registry;

use crate::clock::now;
use crate::local::rotation::RoundRobinCounters;
use crate::metrics::top_names::TopNamesSampler;
use crate::pipeline::handle;
use crate::pipeline::handle::MessageDisposition;
use crate::pipeline::received::{ReceivedMessage, ServerState};
use crate::{
    DnsRequest, ErrorLog, ForwardedZones, ListenerRouting, LocalRecordLayer, QueryStage,
    QueryStageResult, ResponseFilter, RuntimeServerBlock, ServerBlockComponents, ServerMetrics,
    Transport,
};

/// An error log that records each report as a line of text.
#[derive(Debug, Default)]
pub(crate) struct RecordingErrorLog(Mutex<Vec<String>>);

/// Builds a query as a stub resolver sends it: RD set, no EDNS, ID 7, and the name's case
/// preserved.
pub(crate) fn query(name: &str, qtype: Rtype) -> Vec<u8> {
    query_with(name, qtype, Class::IN, &[])
}

/// Builds a query in `class`. A nonempty `opt` is appended as an OPT record, given without its
/// owner name.
pub(crate) fn query_with(name: &str, qtype: Rtype, class: Class, opt: &[u8]) -> Vec<u8> {
    let mut out = b"\0\x07\x01\0\0\x01\0\0\0\0\0".to_vec();
    out.push(u8::from(!opt.is_empty()));
    for label in name.split('.').filter(|label| !label.is_empty()) {
        out.push(u8::try_from(label.len()).unwrap());
        out.extend_from_slice(label.as_bytes());
    }
    out.push(0);
    out.extend_from_slice(&qtype.0.to_be_bytes());
    out.extend_from_slice(&class.0.to_be_bytes());
    if !opt.is_empty() {
        out.push(0);
        out.extend_from_slice(opt);
    }
    out
}

pub(crate) fn name(text: &str) -> Name {
    text.parse().unwrap()
}

/// Returns A RDATA for `192.0.2.<last>`.
pub(crate) fn a(last: u8) -> Rdata {
    Rdata::A(Ipv4Addr::new(192, 0, 2, last))
}

pub(crate) fn cname(target: &str) -> Rdata {
    Rdata::Cname(name(target))
}

/// Builds a table from rows of layer, owner and RDATA.
pub(crate) fn table(rows: &[(u16, &str, Rdata)]) -> Arc<RecordTable> {
    let table = Arc::new(RecordTable::new());
    let mut builder = TableBuilder::new(Arc::clone(&table));
    for layer in 0..=rows.iter().map(|row| row.0).max().unwrap_or(0) {
        builder.add_layer(TableLayerId(layer), TableLayerOptions::default());
        let rows = rows
            .iter()
            .filter(|row| row.0 == layer)
            .map(|(_, owner, rdata)| RecordRow::new(name(owner), rdata.clone(), 60))
            .collect();
        builder.apply(SourceRecordsUpdate {
            layer: TableLayerId(layer),
            source: RecordSource::config(),
            rows,
        });
    }
    builder.publish();
    table
}

/// The kind of a source of services, such as containers.
pub(crate) const SERVICES: LocalDataKind = LocalDataKind::Table(&SourceTraits::USUAL);

/// The kind of a source that behaves as `hosts` does.
pub(crate) const HOSTS: LocalDataKind = LocalDataKind::Table(&SourceTraits {
    place: SourcePlace::BeforeZones,
    changes: NameChanges::Rarely,
    takes_all_reverse_queries: true,
    names_services: false,
    ..SourceTraits::USUAL
});

/// Returns a layer for all names that has no fallthrough and answers unknown names with NXDOMAIN.
pub(crate) fn layer(id: u16) -> LocalRecordLayer {
    LocalRecordLayer {
        layer: TableLayerId(id),
        source: SourceDescription {
            name: "hosts",
            zones: vec![Name::root()],
            fallthrough: None,
            kind: SERVICES,
        },
        fallthrough_unsupported: false,
        unknown: UnknownNameAction::NxDomain,
        origin: crate::LayerOrigin::Written,
        yields_to_dynamic: false,
        forwarded: ForwardedZones::default(),
        negative_ttl: 30,
        networks: None,
    }
}

/// Returns the components of a block that has only local layers.
pub(crate) fn block(local: Vec<LocalRecordLayer>) -> ServerBlockComponents {
    ServerBlockComponents {
        local,
        ..ServerBlockComponents::default()
    }
}

/// Routes every name to one block.
pub(crate) fn routing(parts: ServerBlockComponents) -> ListenerRouting {
    ListenerRouting::new(
        [(Name::root(), Arc::new(RuntimeServerBlock::new(parts)))],
        None,
    )
}

/// Creates the shared server state for `table`.
pub(crate) fn shared(table: Arc<RecordTable>) -> ServerState {
    let families = ServerMetrics::register(&Registry::new()).unwrap();
    ServerState {
        client_failures: RepeatedFailures::default(),
        table,
        families,
        rotation: RoundRobinCounters::default(),
        top_names: TopNamesSampler::default(),
    }
}

/// Wraps a message as if it came from 127.0.0.1, port 4000.
pub(crate) fn received(message: &[u8], transport: Transport) -> ReceivedMessage<'_> {
    ReceivedMessage {
        message,
        client: SocketAddr::from((Ipv4Addr::LOCALHOST, 4000)),
        local: SocketAddr::from((Ipv4Addr::LOCALHOST, 54)),
        transport,
        tcp_idle: 100,
        now: now(),
        snapshot_time: now(),
        aliases: 0,
        is_signed: false,
        has_awaited_client: false,
    }
}

/// Returns the response to a message in wire format, or `None` if there is no response.
pub(crate) fn answer(
    shared: &ServerState,
    routing: &ListenerRouting,
    message: &[u8],
) -> Option<Vec<u8>> {
    let mut out = Vec::new();
    match handle::handle(
        shared,
        routing,
        &shared.table.load(),
        &received(message, Transport::Udp),
        &mut out,
        &mut None,
        None,
    ) {
        MessageDisposition::Respond => Some(out),
        MessageDisposition::NoResponse => None,
        MessageDisposition::Transfer(sending) => panic!("a transfer: {sending:?}"),
        MessageDisposition::Update(update) => panic!("an update: {update:?}"),
        MessageDisposition::Resolve(pending) => panic!("an upstream is to be asked: {pending:?}"),
    }
}

/// Returns the parsed response to a query for `name` and `qtype`, or `None` if there is no
/// response.
pub(crate) fn run_query(
    shared: &ServerState,
    routing: &ListenerRouting,
    name: &str,
    qtype: Rtype,
) -> Option<Message> {
    let octets = answer(shared, routing, &query(name, qtype))?;
    Some(Message::parse(octets).unwrap())
}

impl RecordingErrorLog {
    pub(crate) fn lines(&self) -> Vec<String> {
        self.0.lock().clone()
    }
}

impl ErrorLog for RecordingErrorLog {
    fn report(&self, name: Option<&Qname>, qtype: Rtype, rcode: Rcode, reason: &str) {
        let name = name.map(ToString::to_string).unwrap_or_default();
        self.0
            .lock()
            .push(format!("{name} {qtype}: {rcode}: {reason}"));
    }
}

/// A stage that answers the queries that its function selects with NOERROR and no records.
#[derive(Debug)]
pub(crate) struct EmptyAnswerStage(pub(crate) fn(&Query<'_>) -> bool);

impl QueryStage for EmptyAnswerStage {
    fn plugin(&self) -> &'static str {
        "empty"
    }

    fn may_answer(&self, request: &DnsRequest<'_>) -> bool {
        self.0(request.query)
    }

    fn serves_chaos_class(&self) -> bool {
        true
    }

    fn answer(&self, request: &DnsRequest<'_>) -> QueryStageResult {
        if self.0(request.query) {
            QueryStageResult::Reply(DecodedReply::default(), None)
        } else {
            QueryStageResult::Next
        }
    }
}

/// A response filter that keeps only the answer section of a positive response.
#[derive(Debug)]
pub(crate) struct AnswersOnlyFilter;

impl ResponseFilter for AnswersOnlyFilter {
    fn finish(&self, _: &DnsRequest<'_>, response: &mut Message) {
        let has_answer = response.records().any(|it| it.section == Section::Answer);
        if has_answer {
            response.keep_answers();
        }
    }
}
