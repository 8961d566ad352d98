//! Checks that a simple query is answered without allocating, from receiving to sending, for every
//! kind of listener, address family and answer, for local names, from zones and from the cache.
//!
//! Allocations are counted for the whole process, so this file must contain no other test.

use std::alloc::System;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

use portolan_corefile::key::ServerBlockScheme;
use portolan_corefile::source::{LocalDataKind, SourceDescription, SourceTraits};
use portolan_corefile::unknown_action::UnknownNameAction;
use portolan_forward::{
    CacheConfig, CacheMetricLabels, ForwardConfig, ForwardContext, ForwardStanza, Resolver,
    ResponseCache, UpstreamConfig,
};
use portolan_proto::{Name, Rdata, Rtype};
use portolan_runtime::Tasks;
use portolan_server::{
    ClientLimits, ForwardedZones, ListenAddr, ListenerRouting, LocalRecordLayer,
    RuntimeServerBlock, ServedZones, Server, ServerBlockComponents, ServerBlockTelemetry,
    ServerMetrics, ZoneQueryStage,
};
use portolan_table::{
    RecordRow, RecordSource, RecordTable, SourceRecordsUpdate, TableBuilder, TableLayerId,
    TableLayerOptions,
};
use portolan_testkit::process::free_port;
use portolan_testkit::upstream::{FakeUpstream, ReceivedQuery, ReplyBuilder, UpstreamAction};
use portolan_zone::{InputFile, Zone, ZoneMap};
use prometheus::Registry;
use stats_alloc::{INSTRUMENTED_SYSTEM, Region, StatsAlloc};

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

#[test]
#[ignore = "needs ipv6"]
fn a_simple_query_allocates_nothing() {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .unwrap();
    let registry = Registry::new();
    let families = ServerMetrics::register(&registry).unwrap();
    let limits = ClientLimits::default();
    let server = Server::new(
        runtime.handle().clone(),
        table(),
        families.clone(),
        limits,
        1,
    );
    let listeners = [
        (Some(Ipv4Addr::LOCALHOST.into()), free_port()),
        (Some(Ipv6Addr::LOCALHOST.into()), free_port()),
        (None, free_port()),
    ];
    let upstream = runtime.block_on(FakeUpstream::start(reply)).unwrap();
    let resolver = runtime.block_on(resolver(&upstream));
    let routings =
        listeners.map(|(ip, port)| (listener(ip, port), routing(&families, &resolver, port)));
    let prepared = server.prepare(BTreeMap::from(routings)).unwrap();
    server.commit(prepared);

    for (ip, port) in listeners {
        let ip = ip.unwrap_or_else(|| IpAddr::from([127, 0, 0, 2]));
        let client = client(ip, port);
        for (what, message, records) in queries() {
            // Warm up: the first query of a kind may create a metric.
            for _ in 0..3 {
                exchange(&client, &message, records);
            }
            // Cleanup after an upstream query may still allocate, so try several times.
            let mut seen = Vec::new();
            let is_none = (0..5).any(|_| {
                let region = Region::new(ALLOCATOR);
                for _ in 0..200 {
                    exchange(&client, &message, records);
                }
                let change = region.change();
                let is_none = (change.allocations, change.reallocations) == (0, 0);
                seen.push(change);
                is_none
            });
            assert!(is_none, "{what} from {ip}: {seen:?}");
        }
    }
    assert_eq!(upstream.count(), 3, "without OPT, with DO, and the alias");
    assert!(runtime.block_on(server.shut_down(Duration::from_secs(5))));
}

/// Returns each kind of simple query, with its expected number of answer records.
fn queries() -> Vec<(&'static str, Vec<u8>, u8)> {
    let opt = [0, 0, 41, 4, 208, 0, 0, 128, 0, 0, 12, 0, 10, 0, 8];
    let opt = [&opt[..], &[7; 8]].concat();
    vec![
        ("address", query(b"\x01a\x04test\x00", 1, &[]), 1),
        ("address with OPT", query(b"\x01A\x04tEst\x00", 1, &opt), 1),
        ("IPv6 addresses", query(b"\x01a\x04test\x00", 28, &[]), 2),
        ("wildcard", query(b"\x01x\x04wild\x04test\x00", 1, &[]), 1),
        ("no data", query(b"\x01a\x04test\x00", 16, &[]), 0),
        ("no name", query(b"\x02no\x04test\x00", 1, &opt), 0),
        ("any", query(b"\x01a\x04test\x00", 255, &[]), 1),
        ("zone", query(b"\x03www\x04zone\x00", 1, &[]), 2),
        ("zone with OPT", query(b"\x03www\x04zone\x00", 1, &opt), 2),
        (
            "no name in a zone",
            query(b"\x02no\x04zone\x00", 1, &opt),
            0,
        ),
        ("from the cache", query(b"\x01a\x07example\x00", 1, &[]), 1),
        ("with OPT", query(b"\x01A\x07example\x00", 1, &opt), 1),
        ("alias", query(b"\x03www\x07example\x00", 1, &[]), 2),
        (
            "no query",
            b"\x00\x07\x01\x00\x00\x02\0\0\0\0\0\0".to_vec(),
            0,
        ),
    ]
}

/// Builds a query for a name in wire form, with the record `opt` appended if it is not empty.
fn query(qname: &[u8], qtype: u8, opt: &[u8]) -> Vec<u8> {
    let additional = u8::from(!opt.is_empty());
    let header = [0, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, additional];
    [&header[..], qname, &[0, qtype, 0, 1], opt].concat()
}

/// Sends a query and asserts that the response has `records` answer records.
fn exchange(client: &UdpSocket, message: &[u8], records: u8) {
    let mut buffer = [0; 1232];
    client.send(message).expect("the query is sent");
    let length = client.recv(&mut buffer).expect("a response comes");
    assert!(length >= 12);
    assert_eq!(buffer[6..8], [0, records]);
}

/// A client of the server at this address.
fn client(ip: IpAddr, port: u16) -> UdpSocket {
    let any = match ip {
        IpAddr::V4(_) => IpAddr::from(Ipv4Addr::LOCALHOST),
        IpAddr::V6(_) => IpAddr::from(Ipv6Addr::LOCALHOST),
    };
    let socket = UdpSocket::bind((any, 0)).expect("a port is free");
    let server = SocketAddr::from((ip, port));
    socket.connect(server).expect("the server has an address");
    let timeout = Some(Duration::from_secs(5));
    socket
        .set_read_timeout(timeout)
        .expect("sockets have timeouts");
    socket
}

fn listener(ip: Option<IpAddr>, port: u16) -> ListenAddr {
    ListenAddr {
        ip,
        scope: 0,
        port,
        scheme: ServerBlockScheme::Dns,
    }
}

/// Answers with an address, which `www.example` gets through an alias.
fn reply(query: &ReceivedQuery) -> UpstreamAction {
    let address = [192, 0, 2, 1];
    if query.qname.to_string() != "www.example." {
        return ReplyBuilder::to(query).a(address, 300).send();
    }
    let target: Name = "edge.example.net".parse().expect("a valid name");
    ReplyBuilder::to(query)
        .answer(Rtype::CNAME, 300, target.as_wire())
        .answer_of(&target, Rtype::A, 300, &address)
        .send()
}

/// Builds a caching resolver with one upstream.
async fn resolver(upstream: &FakeUpstream) -> Resolver {
    let families = portolan_forward::ForwardMetrics::register(&Registry::new())
        .expect("the registry is empty");
    let context = ForwardContext::new(&Tasks::default(), families);
    let config = ForwardConfig {
        upstreams: vec![UpstreamConfig::Addr(upstream.addr())],
        ..ForwardConfig::default()
    };
    let stanza = ForwardStanza::build(config, &context)
        .await
        .expect("the upstream has an address");
    let cache = ResponseCache::new(
        CacheConfig::default(),
        &CacheMetricLabels::default(),
        &context,
    );
    Resolver::new(Some(cache), vec![stanza], &context)
}

/// Builds the routing for one block with metrics, which serves `test` and `zone` locally and
/// forwards other names.
fn routing(families: &ServerMetrics, resolver: &Resolver, port: u16) -> ListenerRouting {
    let layer = LocalRecordLayer {
        layer: LAYER,
        source: SourceDescription {
            name: "hosts",
            zones: vec!["test".parse().expect("a name")],
            fallthrough: None,
            kind: LocalDataKind::Table(&SourceTraits::USUAL),
        },
        fallthrough_unsupported: false,
        unknown: UnknownNameAction::NxDomain,
        origin: portolan_server::LayerOrigin::Written,
        yields_to_dynamic: false,
        forwarded: ForwardedZones::default(),
        negative_ttl: 5,
        networks: None,
    };
    let block = ServerBlockComponents {
        local: vec![layer],
        zones: vec![Arc::new(zone_stage())],
        resolver: Some(resolver.clone()),
        hooks: ServerBlockTelemetry {
            metrics: Some(families.block(&format!("dns://:{port}"), ".", "")),
            ..ServerBlockTelemetry::default()
        },
        ..ServerBlockComponents::default()
    };
    ListenerRouting::new(
        [(Name::root(), Arc::new(RuntimeServerBlock::new(block)))],
        None,
    )
}

/// Builds a stage that serves the zone `zone`.
fn zone_stage() -> ZoneQueryStage {
    let apex: Name = "zone".parse().expect("a name");
    let source = InputFile {
        name: "db".into(),
        octets: "$TTL 60\n@ SOA a b 1 2 3 4 5\n@ NS a\nwww A 192.0.2.1\nwww A 192.0.2.2\n".into(),
    };
    let loaded = Zone::read(&apex, source, &mut |_, _| Err(String::new()));
    let mut zones = ZoneMap::default();
    zones.insert(apex, Ok(Arc::new(loaded.expect("the zone is valid").zone)));
    let served = ServedZones::default();
    served.set_current(Arc::new(zones));
    ZoneQueryStage::new("file", served, Vec::new()).with_name_servers(true)
}

/// A table of a few names.
fn table() -> Arc<RecordTable> {
    let table = Arc::new(RecordTable::new());
    let mut builder = TableBuilder::new(Arc::clone(&table));
    builder.add_layer(LAYER, TableLayerOptions::default());
    let row = |owner: &str, address: &str| {
        RecordRow::new(
            owner.parse().expect("the names here are names"),
            match address.parse().expect("the addresses here are addresses") {
                IpAddr::V4(v4) => Rdata::A(v4),
                IpAddr::V6(v6) => Rdata::Aaaa(v6),
            },
            60,
        )
    };
    builder.apply(SourceRecordsUpdate {
        layer: LAYER,
        source: RecordSource::config(),
        rows: vec![
            row("a.test", "192.0.2.1"),
            row("a.test", "2001:db8::1"),
            row("a.test", "2001:db8::2"),
            row("*.wild.test", "192.0.2.2"),
        ],
    });
    builder.publish();
    table
}

const LAYER: TableLayerId = TableLayerId(0);
