mod zones;

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::{Arc, LazyLock};

use portolan_corefile::fallthrough::Fallthrough;
use portolan_corefile::source::SourceDescription;
use portolan_corefile::unknown_action::UnknownNameAction;
use portolan_problems::RepeatedFailures;
use portolan_proto::{Class, Message, Query, Rdata};
use portolan_table::RecordTable;
use prometheus::{Encoder as _, Registry, TextEncoder};
use proptest::collection::vec;
use proptest::prelude::*;

use super::*;
use crate::local::rotation::RoundRobinCounters;
use crate::metrics::top_names::TopNamesSampler;
use crate::pipeline::handle;
use crate::pipeline::handle::MessageDisposition;
use crate::pipeline::received::ReceivedMessage;
use crate::pipeline::tests::{TestComponent, parts, with_components};
use crate::testing::{a, block, cname, layer, name, query_with, received, table};
use crate::{ServerBlockComponents, ServerBlockTelemetry, ServerMetrics, Transport};

proptest! {
    #[test]
    fn both_paths_give_the_same_responses_and_metrics(
        messages in vec(message(), 1..24),
        parts in parts(),
    ) {
        let table = test_table();
        let responder = |is_fast| PathFixture::with_parts(&table, is_fast, &parts);
        let mut fast = responder(true);
        let mut general = responder(false);
        let messages: Vec<&[u8]> = messages.iter().map(Vec::as_slice).collect();
        let fast_responses = fast.query_batch(&messages);
        let general_responses = general.query_batch(&messages);
        let responses = fast_responses.into_iter().zip(general_responses);
        for (message, (fast, general)) in messages.iter().zip(responses) {
            prop_assert_eq!(fast.0, general.0, "{:?}", message);
        }
        // With a query log, queries are timed individually, so the duration metrics differ.
        if !parts.contains(&TestComponent::Log) {
            prop_assert_eq!(fast.metrics_text(), general.metrics_text());
        }
    }

    #[test]
    fn no_query_bypasses_a_query_filter(messages in vec(message(), 1..24), parts in parts()) {
        let parts = [&[TestComponent::QueryFilter][..], &parts].concat();
        let mut responder = PathFixture::with_parts(&test_table(), true, &parts);
        let messages: Vec<&[u8]> = messages.iter().map(Vec::as_slice).collect();
        for (message, (response, _)) in messages.iter().zip(responder.query_batch(&messages)) {
            let is_filtered = Query::read(message).is_ok_and(|query| query.qtype == Rtype::A);
            if is_filtered && let Some(response) = response {
                let response = Message::parse(response).unwrap();
                prop_assert!(response.records().next().is_none(), "{:?}", message);
            }
        }
    }
}

#[test]
fn simple_queries_take_the_fast_path() {
    let mut responder = PathFixture::new(&test_table(), true);
    let small = Some(encode_opt(512, 0x80, &[0, 10, 0, 2, 1, 2]));
    for (what, owner, qtype, opt, counts) in [
        ("one address", "one.test", Rtype::A, None, [1, 0]),
        (
            "another spelling",
            "oNe.tEST",
            Rtype::A,
            Some(typical_opt()),
            [1, 0],
        ),
        ("options", "one.test", Rtype::A, small, [1, 0]),
        ("two addresses", "two.test", Rtype::A, None, [2, 0]),
        ("IPv6", "two.test", Rtype::AAAA, None, [2, 0]),
        ("many", "many.test", Rtype::A, Some(typical_opt()), [59, 0]),
        ("wildcard", "x.wild.test", Rtype::A, None, [1, 0]),
        ("an alias itself", "alias.test", Rtype::CNAME, None, [1, 0]),
        ("the second layer", "second.test", Rtype::A, None, [1, 0]),
        ("the other block", "one.other", Rtype::A, None, [1, 0]),
        (
            "no such type",
            "one.test",
            Rtype::AAAA,
            Some(typical_opt()),
            [0, 1],
        ),
        ("nor below", "x.wild.test", Rtype::AAAA, None, [0, 1]),
        (
            "no such name",
            "none.test",
            Rtype::A,
            Some(typical_opt()),
            [0, 1],
        ),
        ("nor there", "none.second.test", Rtype::A, None, [0, 1]),
        ("names below", "wild.test", Rtype::A, None, [0, 1]),
        ("not said", "none.other", Rtype::A, None, [0, 1]),
        ("as much as fits", FITTING_NAME, Rtype::A, None, [30, 0]),
        (
            "a service",
            "_8123._https.one.test",
            Rtype::HTTPS,
            None,
            [0, 1],
        ),
    ] {
        let message = query_with(owner, qtype, Class::IN, &opt.unwrap_or_default());
        let (Some(response), true) = responder.query(&message) else {
            panic!("{what}");
        };
        let [answers, authorities] = counts;
        assert_eq!(response[6..10], [0, answers, 0, authorities], "{what}");
    }
}

#[test]
fn other_queries_take_the_general_path() {
    let mut responder = PathFixture::new(&test_table(), true);
    let other = Some([&[0, 41, 4, 208, 0, 1, 0, 0, 0, 0][..]].concat());
    for (what, owner, qtype, class, opt) in [
        ("another class", "one.test", Rtype::A, Class::CH, None),
        ("another version", "one.test", Rtype::A, Class::IN, other),
        ("more than fits", "many.test", Rtype::A, Class::IN, None),
        ("a little more", OVERSIZED_NAME, Rtype::A, Class::IN, None),
        ("an alias", "alias.test", Rtype::A, Class::IN, None),
        ("a transfer", "one.test", Rtype::AXFR, Class::IN, None),
        ("refused", "none.refused", Rtype::A, Class::IN, None),
    ] {
        let message = query_with(owner, qtype, class, &opt.unwrap_or_default());
        let (response, is_fast) = responder.query(&message);
        assert!(response.is_some() && !is_fast, "{what}");
    }
}

#[test]
fn only_the_queries_that_a_rule_affects_leave_the_fast_path() {
    use TestComponent::{Any, EarlyStage, Log, QueryFilter, Rewrite, View};
    let parts = [View, QueryFilter, Rewrite, EarlyStage, Any, Log];
    for (owner, qtype, expected) in [
        ("two.test", Rtype::AAAA, true),
        ("none.other", Rtype::AAAA, true),
        ("two.test", Rtype::A, false),
        ("none.test", Rtype::AAAA, false),
        ("one.test", Rtype::AAAA, false),
    ] {
        let mut responder = PathFixture::with_parts(&test_table(), true, &parts);
        let (response, is_fast) = responder.query(&query_with(owner, qtype, Class::IN, &[]));
        assert_eq!(
            (response.is_some(), is_fast),
            (true, expected),
            "{owner} {qtype}"
        );
    }
}

#[test]
fn a_panic_skips_only_the_item_that_caused_it() {
    let mut seen = Vec::new();
    for_each_catching_panics(0..6, |number| {
        assert!(number % 2 == 0, "a defect");
        seen.push(number);
    });
    assert_eq!(seen, [0, 2, 4]);
}

/// A test server that answers through either the fast path or the general path only.
struct PathFixture {
    /// Whether the fast path is tried first.
    is_fast: bool,
    registry: Registry,
    shared: ServerState,
    routing: ListenerRouting,
    scratch: UdpWorkerBuffers,
    /// The number of queries handled so far.
    query_count: usize,
}

impl PathFixture {
    fn new(table: &Arc<RecordTable>, is_fast: bool) -> Self {
        Self::with_parts(table, is_fast, &[])
    }

    /// Creates a server for `table` whose blocks have the extra components `parts`.
    fn with_parts(table: &Arc<RecordTable>, is_fast: bool, parts: &[TestComponent]) -> Self {
        Self::with_blocks(table, is_fast, |block| with_components(parts, block))
    }

    /// Creates a server for `table` whose blocks are modified by `change`.
    fn with_blocks(
        table: &Arc<RecordTable>,
        is_fast: bool,
        change: impl Fn(ServerBlockComponents) -> ServerBlockComponents,
    ) -> Self {
        let registry = Registry::new();
        let families = ServerMetrics::register(&registry).unwrap();
        let actions = [
            ("test", UnknownNameAction::NxDomain),
            ("other", UnknownNameAction::NoData),
            ("refused", UnknownNameAction::Refused),
            ("failed", UnknownNameAction::ServFail),
            ("dropped", UnknownNameAction::Drop),
        ];
        let zones = actions.map(|(zone, unknown)| {
            let first = LocalRecordLayer {
                source: SourceDescription {
                    zones: vec![name(zone)],
                    fallthrough: Some(Fallthrough {
                        zones: vec![name("second.test"), name("wild.test")],
                    }),
                    ..layer(0).source
                },
                fallthrough_unsupported: true,
                unknown,
                ..layer(0)
            };
            let mut block = block(vec![first, layer(1)]);
            block.hooks = ServerBlockTelemetry {
                metrics: Some(families.block("dns://:53", zone, "")),
                ..ServerBlockTelemetry::default()
            };
            (name(zone), Arc::new(RuntimeServerBlock::new(change(block))))
        });
        let unrouted = families.block("dns://:53", "", "");
        Self {
            is_fast,
            shared: ServerState {
                client_failures: RepeatedFailures::default(),
                table: Arc::clone(table),
                families,
                rotation: RoundRobinCounters::default(),
                top_names: TopNamesSampler::default(),
            },
            routing: ListenerRouting::new(zones, Some(unrouted)),
            registry,
            scratch: UdpWorkerBuffers::default(),
            query_count: 0,
        }
    }

    /// Returns the response to a message, and whether the fast path produced it.
    fn query(&mut self, message: &[u8]) -> (Option<Vec<u8>>, bool) {
        self.query_batch(&[message]).remove(0)
    }

    /// Handles `messages` as one batch, alternating between an IPv4 and an IPv6 client. Returns
    /// each response and whether the fast path produced it.
    fn query_batch(&mut self, messages: &[&[u8]]) -> Vec<(Option<Vec<u8>>, bool)> {
        let snapshot = self.shared.table.load();
        let batch = FastPathContext {
            shared: &self.shared,
            routing: &self.routing,
            snapshot: &snapshot,
        };
        let UdpWorkerBuffers {
            qnames,
            response,
            tallies,
            ..
        } = &mut self.scratch;
        let mut parsed = ParsedQueryBatch::default();
        batch.parse_batch(messages.iter().copied(), qnames, &mut parsed);
        let mut responses = Vec::new();
        for (message, read) in messages.iter().zip(parsed.queries(qnames)) {
            let ips = [Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
            let client = SocketAddr::new(ips[self.query_count % 2], 4000);
            self.query_count += 1;
            let received = ReceivedMessage {
                client,
                ..received(message, Transport::Udp)
            };
            // Existing buffer contents must be preserved.
            let mut out = b"before".to_vec();
            let fast_path = match read {
                Some(read) if self.is_fast => Some(batch.answer(
                    read,
                    message.len(),
                    client.ip(),
                    || received,
                    tallies,
                    &mut out,
                )),
                _ => None,
            };
            assert_eq!(out[..6], *b"before");
            if let Some(FastPathResult::Response) = fast_path {
                responses.push((Some(out.split_off(6)), true));
                continue;
            }
            assert_eq!(out, b"before");
            match handle::handle(
                &self.shared,
                &self.routing,
                &snapshot,
                &received,
                response,
                &mut None,
                Some(&mut *tallies),
            ) {
                MessageDisposition::Respond => responses.push((Some(response.clone()), false)),
                MessageDisposition::NoResponse => responses.push((None, false)),
                MessageDisposition::Transfer(sending) => panic!("a transfer: {sending:?}"),
                MessageDisposition::Update(update) => panic!("an update: {update:?}"),
                MessageDisposition::Resolve(pending) => {
                    panic!("an upstream is to be asked: {pending:?}")
                }
            }
        }
        responses
    }

    /// Returns all metrics in the Prometheus text format.
    fn metrics_text(&mut self) -> String {
        self.scratch
            .tallies
            .flush(std::time::Duration::from_micros(7));
        let mut text = Vec::new();
        let families = self.registry.gather();
        TextEncoder::new().encode(&families, &mut text).unwrap();
        String::from_utf8(text).unwrap()
    }
}

/// Returns the shared test table, which contains every kind of answer.
fn test_table() -> Arc<RecordTable> {
    static NAMES: LazyLock<Arc<RecordTable>> = LazyLock::new(build_table);
    Arc::clone(&NAMES)
}

fn build_table() -> Arc<RecordTable> {
    let v6 = |last| Rdata::Aaaa(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, last));
    let mut rows = vec![
        (0, "one.test", a(1)),
        (0, "two.test", a(1)),
        (0, "two.test", a(2)),
        (0, "two.test", v6(1)),
        (0, "two.test", v6(2)),
        (0, "*.wild.test", a(3)),
        (0, "alias.test", cname("two.test")),
        (0, "loop.test", cname("loop.test")),
        (0, "outside.test", cname("example.org")),
        (0, "1.2.0.192.test", Rdata::Ptr(name("one.test"))),
        (0, "1.2.0.192.test", Rdata::Ptr(name("longer.one.test"))),
        (0, "one.other", a(4)),
        (1, "second.test", a(5)),
        (1, "one.test", a(6)),
    ];
    rows.extend((1..60).map(|last| (0, "many.test", a(last))));
    // These give responses of exactly 512 and 513 octets.
    for owner in [FITTING_NAME, OVERSIZED_NAME] {
        rows.extend((1..31).map(|last| (0, owner, a(last))));
    }
    table(&rows)
}

/// Generates query messages of many kinds, some of them malformed.
fn message() -> impl Strategy<Value = Vec<u8>> {
    let owner = prop::sample::select(vec![
        "one.test",
        "two.test",
        "many.test",
        FITTING_NAME,
        OVERSIZED_NAME,
        "x.wild.test",
        "_8123._https.one.test",
        "_acme-challenge.wild.test",
        "_443._https.none.test",
        "alias.test",
        "loop.test",
        "outside.test",
        "1.2.0.192.test",
        "one.other",
        "second.test",
        "none.test",
        "none.second.test",
        "none.other",
        "none.refused",
        "none.failed",
        "none.dropped",
        LONGEST,
        "test",
        "wild.test",
        "elsewhere",
        "",
    ]);
    let qtype = prop_oneof![
        6 => Just(Rtype::A),
        2 => Just(Rtype::AAAA),
        1 => prop::sample::select(vec![
            Rtype::CNAME, Rtype::PTR, Rtype::DS, Rtype::ANY, Rtype::AXFR, Rtype::OPT, Rtype(0),
        ]),
        1 => prop::sample::select(vec![Rtype::HTTPS, Rtype::SVCB, Rtype::TXT]),
    ];
    message_for(owner, qtype)
}

/// Generates query messages for the given names and types, some of them malformed.
fn message_for(
    owner: impl Strategy<Value = &'static str>,
    qtype: impl Strategy<Value = Rtype>,
) -> impl Strategy<Value = Vec<u8>> {
    let class = prop_oneof![9 => Just(Class::IN), 1 => any::<u16>().prop_map(Class)];
    let opt = (
        // The range 970 to 995 is around the size of the response for `many.test`.
        prop_oneof![
            Just(512_u16),
            Just(1232),
            Just(4096),
            970_u16..995,
            any::<u16>()
        ],
        prop_oneof![9 => Just(0_u8), 1 => any::<u8>()],
        prop_oneof![Just(0_u8), Just(0x80), any::<u8>()],
        prop_oneof![
            3 => Just(Vec::new()),
            // A cookie, a client subnet with padding, and malformed options.
            1 => Just(vec![0, 10, 0, 8, 1, 2, 3, 4, 5, 6, 7, 8]),
            1 => Just(vec![0, 8, 0, 4, 0, 1, 0, 0, 0, 12, 0, 1, 0]),
            1 => vec(any::<u8>(), 0..20),
        ],
    );
    let opt = prop::option::of(opt.prop_map(|(payload, version, high, options)| {
        let mut octets = encode_opt(payload, high, &options);
        octets[5] = version;
        octets
    }));
    let flags = prop_oneof![4 => Just(0x0100_u16), 1 => any::<u16>()];
    let query = (owner, qtype, class, opt, flags, any::<u64>(), any::<u16>()).prop_map(
        |(owner, qtype, class, opt, flags, case, id)| {
            let mut message = query_with(owner, qtype, class, &opt.unwrap_or_default());
            message[..2].copy_from_slice(&id.to_be_bytes());
            message[2..4].copy_from_slice(&flags.to_be_bytes());
            for (index, octet) in message[12..=12 + owner.len()].iter_mut().enumerate() {
                if octet.is_ascii_lowercase() && case >> (index % 64) & 1 == 1 {
                    octet.make_ascii_uppercase();
                }
            }
            message
        },
    );
    let defect = prop_oneof![
        6 => Just(MessageDefect::None),
        1 => (4_usize..12, 0_u8..3).prop_map(|(at, octet)| MessageDefect::Octet(at, octet)),
        1 => (12_usize..60, any::<u8>()).prop_map(|(at, octet)| MessageDefect::Octet(at, octet)),
        // A pointer where a label should be.
        1 => (12_usize..40, 0_u8..40).prop_map(|(at, to)| MessageDefect::Pointer(at, to)),
        1 => (0_usize..60).prop_map(MessageDefect::Truncated),
        1 => (0_usize..4, prop::sample::select(extra_entries())).prop_map(|(section, octets)| {
            MessageDefect::ExtraEntry(section, octets)
        }),
        1 => vec(any::<u8>(), 1..24).prop_map(MessageDefect::TrailingBytes),
    ];
    (query, defect).prop_map(|(mut message, defect)| {
        defect.apply(&mut message);
        message
    })
}

/// Returns the OPT record that most clients send.
fn typical_opt() -> Vec<u8> {
    encode_opt(1232, 0, &[])
}

/// A name so long that its SOA record has no room for a mailbox name.
const LONGEST: &str = concat!(
    "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.",
    "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb.",
    "ccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccc.",
    "ddddddddddddddddddddddddddddddddddddddddddddd.second.test",
);

/// Returns entries, valid or not, that can be appended after the question.
fn extra_entries() -> Vec<Vec<u8>> {
    let question = b"\x03one\x04test\0\0\x01\0\x01";
    let address = b"\xc0\x0c\0\x01\0\x01\0\0\0\x3c\0\x04\xc0\0\x02\x01";
    let signature = b"\0\0\xfa\0\xff\0\0\0\0\0\0";
    let root = b"\xc0\x15\0\x29\x04\xd0\0\0\0\0\0\0";
    vec![
        question.to_vec(),
        b"\xc0\x0c\0\x01\0\x01".to_vec(),
        address.to_vec(),
        signature.to_vec(),
        [vec![0], encode_opt(1232, 0x80, &[])].concat(),
        // An OPT record whose owner name is a pointer to the root label of another name.
        root.to_vec(),
    ]
}

/// A way to corrupt a query message.
#[derive(Clone, Debug)]
enum MessageDefect {
    None,
    /// Overwrites one octet, for example a section count.
    Octet(usize, u8),
    /// Inserts a compression pointer at an offset.
    Pointer(usize, u8),
    /// Truncates the message to this length.
    Truncated(usize),
    /// Appends an entry and increments the count of a section.
    ExtraEntry(usize, Vec<u8>),
    /// Appends trailing garbage.
    TrailingBytes(Vec<u8>),
}

impl MessageDefect {
    fn apply(self, message: &mut Vec<u8>) {
        match self {
            Self::None => {}
            Self::Octet(at, octet) => {
                if let Some(slot) = message.get_mut(at) {
                    *slot = octet;
                }
            }
            Self::Pointer(at, to) => {
                if let Some(slot) = message.get_mut(at..at + 2) {
                    slot.copy_from_slice(&[0xc0, to]);
                }
            }
            Self::Truncated(length) => message.truncate(length),
            Self::ExtraEntry(section, octets) => {
                message[5 + section * 2] += 1;
                message.extend_from_slice(&octets);
            }
            Self::TrailingBytes(octets) => message.extend_from_slice(&octets),
        }
    }
}

/// A name with 30 addresses whose response is exactly 512 octets long.
const FITTING_NAME: &str = "just-fits.test";

/// A name with 30 addresses whose response is 513 octets long.
const OVERSIZED_NAME: &str = "just-fits2.test";

/// Encodes an OPT record without its owner name.
fn encode_opt(payload: u16, high: u8, options: &[u8]) -> Vec<u8> {
    let [p0, p1] = payload.to_be_bytes();
    let length = u8::try_from(options.len()).unwrap();
    [&[0, 41, p0, p1, 0, 0, high, 0, 0, length], options].concat()
}
