//! Tests of queries that are forwarded to an upstream.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};

use portolan_corefile::source::SourceDescription;
use portolan_forward::{
    CacheConfig, CacheMetricLabels, ForwardConfig, ForwardContext, ForwardStanza, Resolver,
    ResponseCache, UpstreamConfig,
};
use portolan_proto::{ExtendedDnsError, HEADER_LEN};
use portolan_runtime::Tasks;
use portolan_testkit::upstream::{FakeUpstream, ReplyBuilder, UpstreamAction};
use prometheus::Registry;

use super::*;
use crate::fast::{FastPathContext, FastPathResult, ParsedQueryBatch, UdpWorkerBuffers};
use crate::{LookupLog, Transport};

/// Builds a resolver with one upstream that serves clients in `allow_from`.
pub(super) async fn resolver(
    upstream: &FakeUpstream,
    allow_from: &[&str],
    cached: bool,
) -> Resolver {
    let families = portolan_forward::ForwardMetrics::register(&Registry::new()).unwrap();
    let context = ForwardContext::new(&Tasks::default(), families);
    let config = ForwardConfig {
        upstreams: vec![UpstreamConfig::Addr(upstream.addr())],
        allow_from: Some(portolan_forward::AllowFrom::Networks(
            allow_from.iter().map(|net| net.parse().unwrap()).collect(),
        )),
        ..ForwardConfig::default()
    };
    let stanza = ForwardStanza::build(config, &context).await.unwrap();
    let labels = CacheMetricLabels::default();
    let cache = cached.then(|| ResponseCache::new(CacheConfig::default(), &labels, &context));
    Resolver::new(cache, vec![stanza], &context)
}

/// Builds the routing for a block that forwards the queries that fall through its local layers.
fn forwarding(
    local: Vec<LocalRecordLayer>,
    resolver: Resolver,
    hooks: ServerBlockTelemetry,
) -> ListenerRouting {
    routing(ServerBlockComponents {
        resolver: Some(resolver),
        hooks,
        ..block(local)
    })
}

/// Returns the response to a query, and whether the query had to wait.
pub(super) async fn respond(
    shared: &ServerState,
    routing: &ListenerRouting,
    message: &[u8],
) -> (Message, bool) {
    let mut out = Vec::new();
    let received = received(message, Transport::Udp);
    let waited = match handle(
        shared,
        routing,
        &shared.table.load(),
        &received,
        &mut out,
        &mut None,
        None,
    ) {
        MessageDisposition::Respond => false,
        MessageDisposition::NoResponse => panic!("no response"),
        MessageDisposition::Transfer(sending) => panic!("a transfer: {sending:?}"),
        MessageDisposition::Update(update) => panic!("an update: {update:?}"),
        MessageDisposition::Resolve(pending) => {
            pending.finish(shared, None, &mut out).await;
            true
        }
    };
    (Message::parse(out).unwrap(), waited)
}

/// Runs a query through the fast path, asserts that it is routed to the upstreams, and continues it
/// there.
pub(super) fn forward_via_fast_path(
    shared: &ServerState,
    routing: &ListenerRouting,
    received: &ReceivedMessage<'_>,
    out: &mut Vec<u8>,
    missed: &mut Option<Question>,
) -> MessageDisposition {
    let snapshot = shared.table.load();
    let batch = FastPathContext {
        shared,
        routing,
        snapshot: &snapshot,
    };
    let UdpWorkerBuffers {
        mut qnames,
        mut tallies,
        ..
    } = UdpWorkerBuffers::default();
    let message = received.message;
    let client = received.client.ip();
    let mut parsed = ParsedQueryBatch::default();
    batch.parse_batch(std::iter::once(message), &mut qnames, &mut parsed);
    let read = parsed.queries(&qnames).next().flatten().unwrap();
    let fast_path = batch.answer(read, message.len(), client, || *received, &mut tallies, out);
    let FastPathResult::Upstreams(block) = fast_path else {
        panic!("it leads elsewhere: {fast_path:?}");
    };
    assert!(out.is_empty() && !tallies.has_any());
    forward(
        shared,
        &snapshot,
        block,
        received,
        out,
        missed,
        &mut tallies,
    )
}

/// A lookup log that counts misses.
#[derive(Default)]
struct LookupCounter(AtomicUsize);

impl LookupLog for LookupCounter {
    fn record_lookup(&self, _: Rtype, plugin: Option<&'static str>) {
        assert_eq!(plugin, None);
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

/// Returns the response code, and the type and owner of each record.
fn summarize(message: &Message) -> (Rcode, Vec<(Rtype, String)>) {
    let records = message
        .records()
        .map(|record| (record.rtype, record.owner().unwrap().to_string()))
        .collect();
    (message.rcode(), records)
}

#[tokio::test]
async fn non_local_names_are_forwarded_and_cached() {
    let upstream = FakeUpstream::answering().await.unwrap();
    let shared = shared(table(&[]));
    let log = Arc::new(RecordingQueryLog::default());
    let hooks = ServerBlockTelemetry {
        log: Some(Arc::clone(&log) as Arc<_>),
        ..ServerBlockTelemetry::default()
    };
    let resolver = resolver(&upstream, &["127.0.0.0/8"], true).await;
    let routing = forwarding(Vec::new(), resolver, hooks);
    for expected in [true, false, false] {
        let message = query("X.test", Rtype::A);
        let (response, waited) = respond(&shared, &routing, &message).await;
        assert_eq!(waited, expected);
        assert_eq!(response.rcode(), Rcode::NOERROR);
        assert!(response.flags().has(Flags::RECURSION_AVAILABLE));
        assert!(!response.flags().has(Flags::AUTHORITATIVE));
    }
    assert_eq!(upstream.count(), 1);
    let log = log.0.lock();
    let plugins: Vec<&str> = log.iter().map(|entry| entry.0.as_str()).collect();
    assert_eq!(plugins, ["forward", "cache", "cache"]);
}

#[tokio::test]
async fn forwarding_via_the_fast_path_gives_the_same_responses() {
    let upstream = FakeUpstream::answering().await.unwrap();
    let shared = shared(table(&[]));
    let lookups = Arc::new(LookupCounter::default());
    let mut responses = Vec::new();
    for is_fast in [false, true] {
        let hooks = ServerBlockTelemetry {
            lookups: Some(Arc::clone(&lookups) as Arc<_>),
            ..ServerBlockTelemetry::default()
        };
        let resolver = resolver(&upstream, &["127.0.0.0/8"], true).await;
        let routing = forwarding(Vec::new(), resolver, hooks);
        let mut results = Vec::new();
        for (qname, client) in [
            // In order: answered by the upstream, answered from the cache, a client that may not
            // recurse, and a name that is never forwarded.
            ("X.org", [127, 0, 0, 1]),
            ("x.ORG", [127, 0, 0, 1]),
            ("x.org", [192, 0, 2, 1]),
            ("a.localhost", [127, 0, 0, 1]),
        ] {
            let message = query(qname, Rtype::A);
            let received = ReceivedMessage {
                client: SocketAddr::from((client, 4000)),
                ..received(&message, Transport::Udp)
            };
            let mut out = Vec::new();
            let mut missed = None;
            let step = if is_fast {
                forward_via_fast_path(&shared, &routing, &received, &mut out, &mut missed)
            } else {
                let snapshot = shared.table.load();
                handle(
                    &shared,
                    &routing,
                    &snapshot,
                    &received,
                    &mut out,
                    &mut missed,
                    None,
                )
            };
            if let MessageDisposition::Resolve(pending) = &step {
                assert!(missed.is_some());
                assert_eq!(pending.octets(), &message[HEADER_LEN..]);
                pending.finish(&shared, None, &mut out).await;
            }
            results.push((matches!(step, MessageDisposition::Resolve(_)), out));
        }
        assert_eq!(lookups.0.swap(0, Ordering::Relaxed), 4, "one for each");
        responses.push(results);
    }
    assert_eq!(responses[0], responses[1]);
    let waited: Vec<bool> = responses[0].iter().map(|(waited, _)| *waited).collect();
    assert_eq!(waited, [true, false, false, false]);
    assert_eq!(upstream.count(), 2, "each cache was empty once");
}

#[tokio::test]
async fn an_external_cname_target_is_resolved_upstream() {
    let upstream = FakeUpstream::start(|query| match query.qname.to_string().as_str() {
        "gone.example." => ReplyBuilder::to(query)
            .rcode(Rcode::NXDOMAIN)
            .soa(60, 60)
            .send(),
        _ => ReplyBuilder::to(query).a([192, 0, 2, 9], 60).send(),
    })
    .await
    .unwrap();
    let rows = [
        (0, "www.test", cname("edge.example")),
        (0, "late.test", cname("gone.example")),
        (0, "hop.test", cname("www.test")),
    ];
    let shared = shared(table(&rows));
    let resolver = resolver(&upstream, &["0.0.0.0/0"], true).await;
    let routing = forwarding(vec![layer(0)], resolver, ServerBlockTelemetry::default());
    let alias = |owner: &str| (Rtype::CNAME, owner.to_owned());
    let address = (Rtype::A, "edge.example.".to_owned());
    let soa = (Rtype::SOA, "gone.example.".to_owned());
    for (qname, rcode, records) in [
        (
            "www.test",
            Rcode::NOERROR,
            vec![alias("www.test."), address.clone()],
        ),
        ("late.test", Rcode::NXDOMAIN, vec![alias("late.test."), soa]),
        (
            "hop.test",
            Rcode::NOERROR,
            vec![alias("hop.test."), alias("www.test."), address],
        ),
    ] {
        // From the upstream, and from the cache.
        for _ in 0..2 {
            let (response, _) = respond(&shared, &routing, &query(qname, Rtype::A)).await;
            assert_eq!(summarize(&response), (rcode, records.clone()), "{qname}");
        }
    }
    assert_eq!(upstream.count(), 2);
}

#[tokio::test]
async fn a_client_without_recursion_gets_only_local_names() {
    let upstream = FakeUpstream::answering().await.unwrap();
    let shared = shared(table(&[
        (0, "www.org", cname("edge.example")),
        (0, "x.org", a(1)),
    ]));
    let passing = LocalRecordLayer {
        source: SourceDescription {
            fallthrough: Some(Fallthrough {
                zones: vec![Name::root()],
            }),
            ..layer(0).source
        },
        ..layer(0)
    };
    let resolver = resolver(&upstream, &["10.0.0.0/8"], true).await;
    let routing = forwarding(vec![passing], resolver, ServerBlockTelemetry::default());
    for (qname, rcode, records, ede) in [
        ("x.org", Rcode::NOERROR, 1, None),
        ("www.org", Rcode::NOERROR, 1, None),
        (
            "y.org",
            Rcode::REFUSED,
            0,
            Some(ExtendedDnsError::PROHIBITED),
        ),
    ] {
        let message = query_with(qname, Rtype::A, Class::IN, &opt(0));
        let (response, waited) = respond(&shared, &routing, &message).await;
        assert!(!waited);
        assert_eq!(summarize(&response).1.len(), records, "{qname}");
        assert_eq!((response.rcode(), response.ede()), (rcode, ede), "{qname}");
    }
    assert_eq!(upstream.count(), 0);
}

#[tokio::test]
async fn an_upstream_failure_reaches_the_client_and_the_error_log() {
    let upstream = FakeUpstream::start(|_| UpstreamAction::Drop).await.unwrap();
    let errors = Arc::new(RecordingErrorLog::default());
    let hooks = ServerBlockTelemetry {
        errors: Some(Arc::clone(&errors) as Arc<_>),
        ..ServerBlockTelemetry::default()
    };
    let resolver = resolver(&upstream, &["0.0.0.0/0"], false).await;
    // Close the upstream's port.
    upstream.stop().await;
    let shared = shared(table(&[]));
    let routing = forwarding(Vec::new(), resolver, hooks);
    let message = query_with("x.test", Rtype::A, Class::IN, &opt(0));
    let (response, _) = respond(&shared, &routing, &message).await;
    assert_eq!(response.rcode(), Rcode::SERVFAIL);
    assert_eq!(
        response.ede(),
        Some(ExtendedDnsError::NO_REACHABLE_AUTHORITY)
    );
    let [line] = errors.lines().try_into().unwrap();
    assert!(
        line.starts_with("x.test. A: SERVFAIL: read udp 127.0.0.1:"),
        "{line}"
    );
    assert!(line.contains("connection refused"), "{line}");
}

#[tokio::test]
async fn a_query_that_may_not_wait_fails_at_once() {
    let upstream = FakeUpstream::start(|_| UpstreamAction::Drop).await.unwrap();
    let errors = Arc::new(RecordingErrorLog::default());
    let hooks = ServerBlockTelemetry {
        errors: Some(Arc::clone(&errors) as Arc<_>),
        ..ServerBlockTelemetry::default()
    };
    let resolver = resolver(&upstream, &["0.0.0.0/0"], false).await;
    let shared = shared(table(&[]));
    let routing = forwarding(Vec::new(), resolver, hooks);
    let message = query("X.test", Rtype::A);
    let mut out = Vec::new();
    let step = handle(
        &shared,
        &routing,
        &shared.table.load(),
        &received(&message, Transport::Udp),
        &mut out,
        &mut None,
        None,
    );
    let MessageDisposition::Resolve(pending) = step else {
        panic!("it waits: {step:?}");
    };
    pending.reject("too many queries wait", &mut out);
    assert_eq!(out[12..], message[12..]);
    assert_eq!(Message::parse(out).unwrap().rcode(), Rcode::SERVFAIL);
    assert_eq!(errors.lines().len(), 1);
    assert_eq!(upstream.count(), 0);
}

#[tokio::test]
async fn other_classes_are_forwarded_past_local_names() {
    let upstream = FakeUpstream::answering().await.unwrap();
    let shared = shared(table(&[(0, "x.test", a(1))]));
    let resolver = resolver(&upstream, &["0.0.0.0/0"], false).await;
    let routing = forwarding(vec![layer(0)], resolver, ServerBlockTelemetry::default());
    let message = query_with("x.test", Rtype::TXT, Class(3), &[]);
    let (response, waited) = respond(&shared, &routing, &message).await;
    assert!(waited);
    assert_eq!(response.rcode(), Rcode::NOERROR);
    assert_eq!(upstream.count(), 1);
}
