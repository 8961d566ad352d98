//! Measures the user-space cost of one local answer at four table sizes, from query bytes to
//! response bytes, metrics included. Queries come in batches of 32, in an order unrelated to that
//! of the table. Each name has one IPv4 address. NODATA responses are measured too, because half of
//! all clients also query for IPv6 addresses.
//!
//! `--count SIZE ANSWERS` produces that many answers and prints nothing. Two such runs under
//! callgrind differ by the instructions spent on the answers.

use std::collections::BTreeMap;
use std::hint::black_box;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use portolan_corefile::source::{LocalDataKind, SourceDescription, SourceTraits};
use portolan_corefile::unknown_action::UnknownNameAction;
use portolan_proto::{Name, Rdata};
use portolan_server::{
    ForwardedZones, ListenerRouting, LocalRecordLayer, QueryBatchResponder, RuntimeServerBlock,
    ServerBlockComponents, ServerBlockTelemetry, ServerMetrics,
};
use portolan_table::{
    RecordRow, RecordSource, RecordTable, SourceRecordsUpdate, TableBuilder, TableLayerId,
    TableLayerOptions,
};
use prometheus::Registry;

#[expect(
    clippy::print_stdout,
    reason = "a benchmark reports on standard output"
)]
fn main() {
    let arguments: Vec<String> = std::env::args().collect();
    if let [_, flag, size, count, ..] = &arguments[..]
        && flag == "--count"
    {
        let size = size.parse().expect("the size is a number");
        let count = count.parse().expect("the count is a number");
        answer(
            &mut responder(size),
            &queries(size, QueryKind::Address),
            count,
        );
        return;
    }
    println!("{:>12}{:>12}{:>12}", "names", "address ns", "no data ns");
    let sizes = [1_000, 10_000, 100_000, 1_000_000];
    let filled: BTreeMap<u32, _> = sizes.iter().map(|&size| (size, responder(size))).collect();
    for (size, mut responder) in filled {
        let [address, no_data] = [QueryKind::Address, QueryKind::NoData].map(|kind| {
            let queries = queries(size, kind);
            let least = (0..ROUNDS)
                .map(|_| {
                    let start = now();
                    answer(&mut responder, &queries, ANSWERS_PER_ROUND);
                    start.elapsed()
                })
                .min()
                .unwrap_or(Duration::ZERO);
            let count = f64::from(u32::try_from(ANSWERS_PER_ROUND).unwrap_or(u32::MAX));
            least.as_secs_f64() * 1e9 / count
        });
        println!("{size:>12}{address:>12.1}{no_data:>12.1}");
    }
}

/// The kind of response that a benchmark query gets.
#[derive(Clone, Copy)]
enum QueryKind {
    /// An A query, answered with an address.
    Address,
    /// An AAAA query, answered with NODATA.
    NoData,
}

/// Answers `count` queries in batches, cycling through `queries`.
fn answer(responder: &mut QueryBatchResponder, queries: &[Vec<u8>], count: usize) {
    let client = SocketAddr::from((Ipv4Addr::LOCALHOST, 4000));
    let mut rest = queries.iter().map(Vec::as_slice).cycle().take(count);
    let mut octets = 0;
    for _ in 0..count.div_ceil(BATCH_SIZE) {
        let mut messages = [&[][..]; BATCH_SIZE];
        let arrived = messages
            .iter_mut()
            .zip(&mut rest)
            .map(|(slot, message)| *slot = message)
            .count();
        let messages = messages.get(..arrived).unwrap_or_default();
        responder.respond(messages, client, |response| {
            // Expect either one answer record or the SOA of a negative response.
            assert!(matches!(
                response.get(6..10),
                Some([0, 1, 0, 0] | [0, 0, 0, 1])
            ));
            octets += black_box(response).len();
        });
    }
    assert!(octets > count);
}

/// Builds a responder whose table contains `size` names.
fn responder(size: u32) -> QueryBatchResponder {
    let table = Arc::new(RecordTable::new());
    let mut builder = TableBuilder::new(Arc::clone(&table));
    builder.add_layer(LAYER, TableLayerOptions::default());
    let rows = (0..size).map(|number| {
        RecordRow::new(
            owner(number).parse().expect("the names here are names"),
            Rdata::A(Ipv4Addr::from(0x0a00_0000 + number)),
            60,
        )
    });
    builder.apply(SourceRecordsUpdate {
        layer: LAYER,
        source: RecordSource::config(),
        rows: rows.collect(),
    });
    builder.publish();
    let families = ServerMetrics::register(&Registry::new()).expect("the registry is empty");
    let layer = LocalRecordLayer {
        layer: LAYER,
        source: SourceDescription {
            name: "hosts",
            zones: vec![Name::root()],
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
        hooks: ServerBlockTelemetry {
            metrics: Some(families.block("dns://:53", ".", "")),
            ..ServerBlockTelemetry::default()
        },
        ..ServerBlockComponents::default()
    };
    let routing = ListenerRouting::new(
        [(Name::root(), Arc::new(RuntimeServerBlock::new(block)))],
        None,
    );
    QueryBatchResponder::new(table, families, routing)
}

/// Returns one query for each name, in scattered order.
fn queries(size: u32, kind: QueryKind) -> Vec<Vec<u8>> {
    let qtype = match kind {
        QueryKind::Address => 1,
        QueryKind::NoData => 28,
    };
    (0..size)
        .map(|number| {
            // 7919 is a prime that divides none of the sizes, so each name occurs once.
            let number = u64::from(number) * 7919 % u64::from(size);
            let mut query = b"\0\x07\x01\0\0\x01\0\0\0\0\0\0".to_vec();
            for label in owner(u32::try_from(number).unwrap_or(0)).split('.') {
                query.push(u8::try_from(label.len()).unwrap_or(0));
                query.extend_from_slice(label.as_bytes());
            }
            query.extend_from_slice(&[0, 0, qtype, 0, 1]);
            query
        })
        .collect()
}

fn owner(number: u32) -> String {
    format!("host{number:07}.bench.example.org")
}

#[expect(clippy::disallowed_methods, reason = "a benchmark reads the clock")]
fn now() -> Instant {
    Instant::now()
}

const LAYER: TableLayerId = TableLayerId(0);

const BATCH_SIZE: usize = 32;

const ANSWERS_PER_ROUND: usize = 1_000_000;

const ROUNDS: usize = 9;
