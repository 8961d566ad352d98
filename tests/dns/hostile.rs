//! Tests of an upstream that sends forged, malformed or excessive responses before the real one,
//! which must still reach the client.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use portolan_proto::{Name, Rcode, Rtype};
use portolan_testkit::client::{LoadPlan, Query};
use portolan_testkit::upstream::{ReceivedQuery, ReplyBuilder, UpstreamAction};
use portolan_testkit::wait::{clock, median_limit};

use super::answer::{addresses, ips, rcode};
use super::faults::{PROMPT, ensure_unaffected, print_report, start_load};
use super::upstream::{ScriptedUpstream, after};
use crate::server::TestServer;

/// The number of forged responses that precede the real one.
const FORGED_RESPONSES: usize = 20;

const REAL_ADDRESS: [u8; 4] = [192, 0, 2, 1];

const FORGED_ADDRESS: [u8; 4] = [203, 0, 113, 66];

/// The number of garbage datagrams that a flooding upstream sends before each answer.
const FLOOD: usize = 1_000;

/// Starts a caching server that answers `local.test` itself and forwards other names to
/// `upstreams`.
fn server(upstreams: &str) -> anyhow::Result<TestServer> {
    let corefile = format!(
        ".:@dns {{\n hosts hosts {{\n fallthrough\n }}\n cache\n forward . {upstreams}\n errors\n}}\n"
    );
    TestServer::with_hosts(&corefile, "192.0.2.7 local.test\n")
}

/// Returns a forged or malformed response. The first label of the query name selects the kind.
fn forged(query: &ReceivedQuery) -> UpstreamAction {
    let forged = ReplyBuilder::to(query).a(FORGED_ADDRESS, 60);
    let kind = query.qname.to_string();
    let here = |last, port| SocketAddr::from((Ipv4Addr::new(127, 0, 0, last), port));
    match kind.split('.').next().unwrap_or_default() {
        "id" => forged.id(query.id ^ 1).send(),
        "name" => forged.about(&name("other.test")).send(),
        "spelled" => forged.about(&name("spelledd.test")).send(),
        "type" => UpstreamAction::Send(with(forged.build(), |m| flip_type(m))),
        "class" => UpstreamAction::Send(with(forged.build(), |m| flip_class(m))),
        "nobody" => forged.without_question().send(),
        "query" => UpstreamAction::Send(with(forged.build(), |m| m[2] &= 0x7f)),
        "opcode" => UpstreamAction::Send(with(forged.build(), |m| m[2] |= 0x28)),
        "port" => UpstreamAction::SendFrom(here(1, 0), forged.build()),
        "address" => UpstreamAction::SendFrom(here(2, query.source.port()), forged.build()),
        "short" => UpstreamAction::Send(forged.build()[..17].to_vec()),
        "cut" => UpstreamAction::Send(with(forged.without_edns().build(), |m| {
            m.pop();
        })),
        "counts" => UpstreamAction::Send(with(forged.build(), |m| m[6] = 0x40)),
        "loop" => UpstreamAction::Send(looped(query, 0)),
        "pair" => UpstreamAction::Send(looped(query, 16)),
        "ahead" => UpstreamAction::Send(looped(query, 2)),
        "alias" => UpstreamAction::Send(looped_alias(query)),
        "huge" => UpstreamAction::Send(vec![0xc0; 60_000]),
        "void" => UpstreamAction::Send(Vec::new()),
        _ => UpstreamAction::Send(vec![0xff; 3]),
    }
}

#[test]
fn timing_forged_responses_do_not_hide_the_real_answer() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::start(|query| {
        let mut all = vec![forged(query); FORGED_RESPONSES];
        all.push(after(
            20,
            ReplyBuilder::to(query).a(REAL_ADDRESS, 60).send(),
        ));
        UpstreamAction::Each(all)
    })?;
    let server = server(&upstream.addr().to_string())?;
    let mut times = Vec::new();
    for kind in [
        "id", "name", "spelled", "type", "class", "nobody", "query", "opcode", "port", "address",
        "short", "cut", "counts", "loop", "pair", "ahead", "alias", "huge", "void", "else",
    ] {
        // The first answer comes from the upstream, the second from the cache.
        for is_cached in [false, true] {
            let start = clock();
            let query = Query::new(&format!("{kind}.hostile.test"), RecordType::A).edns(1232);
            let response = server.udp().send_query(&query)?;
            assert_eq!(rcode(&response), ResponseCode::NoError, "{kind}");
            assert_eq!(addresses(&response), ips(&["192.0.2.1"]), "{kind}");
            times.extend((!is_cached).then(|| start.elapsed()));
        }
    }
    assert_median(
        "twenty lies before the truth",
        times,
        Duration::from_millis(50),
    );
    Ok(())
}

#[test]
fn unrelated_records_do_not_poison_the_cache() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::start(|query| {
        let reply = ReplyBuilder::to(query).a(REAL_ADDRESS, 60);
        if query.qname.to_string() != "bait.test." {
            return reply.send();
        }
        let [bank, local] = ["www.bank.test", "local.test"].map(name);
        reply
            .answer_of(&bank, Rtype::A, 3600, &FORGED_ADDRESS)
            .additional(&bank, Rtype::A, 3600, &FORGED_ADDRESS)
            .additional(&local, Rtype::A, 3600, &FORGED_ADDRESS)
            .send()
    })?;
    let server = server(&upstream.addr().to_string())?;
    for client in server.both() {
        server.udp().query("bait.test", RecordType::A)?;
        let bank = client.query("www.bank.test", RecordType::A)?;
        assert_eq!(addresses(&bank), ips(&["192.0.2.1"]));
        let local = client.query("local.test", RecordType::A)?;
        assert_eq!(addresses(&local), ips(&["192.0.2.7"]));
    }
    Ok(())
}

#[test]
fn timing_a_flood_of_garbage_from_one_of_two_loses_nothing() -> anyhow::Result<()> {
    let hostile = ScriptedUpstream::start(|query| {
        if query.is_probe() {
            return ReplyBuilder::to(query).send();
        }
        // Many invalid datagrams, followed by a SERVFAIL.
        let mut all: Vec<UpstreamAction> = (0..FLOOD)
            .map(|n| match n % 3 {
                0 => UpstreamAction::Send(vec![0x80; 512]),
                1 => ReplyBuilder::to(query)
                    .id(query.id ^ 7)
                    .a(FORGED_ADDRESS, 60)
                    .send(),
                _ => UpstreamAction::SendFrom(([127, 0, 0, 1], 0).into(), vec![0; 1200]),
            })
            .collect();
        all.push(ReplyBuilder::to(query).rcode(Rcode::SERVFAIL).send());
        UpstreamAction::Each(all)
    })?;
    let honest = ScriptedUpstream::answering(60)?;
    let server = server(&format!("{} {}", hostile.addr(), honest.addr()))?;
    let local = LoadPlan::new("local.test", 20, Duration::from_secs(6));
    let local = start_load(&server, &local)?;
    let plan = LoadPlan {
        names: (0..100).map(|n| format!("n{n}.flood.test")).collect(),
        ..LoadPlan::new("", 20, Duration::from_secs(5))
    };
    let foreign = start_load(&server, &plan)?.wait();
    print_report("one of two floods", &foreign);
    foreign.ensure_all_correct(100)?;
    ensure_unaffected("local names meanwhile", &local.wait(), PROMPT)?;
    assert!(hostile.count() > 0, "nobody asked it");
    // The resident size would include as much of the debug binary as the kernel chooses to map.
    let memory = server.process.anonymous_kib()?;
    eprintln!("{memory} KiB");
    assert!(memory < 20_000, "{memory} KiB");
    Ok(())
}

#[test]
fn large_response_passes_over_tcp_and_is_truncated_for_udp_timing() -> anyhow::Result<()> {
    // Each record has a different owner, which stresses name compression.
    let upstream = ScriptedUpstream::start(|query| {
        if !query.tcp {
            return ReplyBuilder::to(query).truncated().send();
        }
        let whole = (0..1_750).fold(ReplyBuilder::to(query).a(REAL_ADDRESS, 60), |reply, n| {
            reply.answer_of(
                &name(&format!("n{n}.x.large.test")),
                Rtype::A,
                60,
                &REAL_ADDRESS,
            )
        });
        whole.send()
    })?;
    let server = server(&upstream.addr().to_string())?;
    let mut times = Vec::new();
    for number in 0..10 {
        let start = clock();
        let host = format!("n{number}.large.test");
        let large = server.tcp().query(&host, RecordType::A)?;
        times.push(start.elapsed());
        assert_eq!(rcode(&large), ResponseCode::NoError);
        assert_eq!(large.answers.len(), 1_751);
        let cut = server.udp().query(&host, RecordType::A)?;
        assert!(cut.metadata.truncation, "{number}");
        let local = server.udp().query("local.test", RecordType::A)?;
        assert_eq!(addresses(&local), ips(&["192.0.2.7"]));
    }
    assert_median("60,000 octets over TCP", times, Duration::from_millis(350));
    Ok(())
}

fn name(text: &str) -> Name {
    text.parse().expect("a name")
}

/// Applies `change` to a message and returns the result.
fn with(mut message: Vec<u8>, change: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    change(&mut message);
    message
}

/// Returns the offset of the end of the question section.
fn question_end(message: &[u8]) -> usize {
    let mut at = 12;
    while message[at] != 0 {
        at += usize::from(message[at]) + 1;
    }
    at + 5
}

/// Changes the QTYPE of the question.
fn flip_type(message: &mut [u8]) {
    let end = question_end(message);
    message[end - 3] ^= 0x10;
}

/// Changes the QCLASS of the question.
fn flip_class(message: &mut [u8]) {
    let end = question_end(message);
    message[end - 1] ^= 0x02;
}

/// Builds a response with a compression loop: the owner name points `distance` bytes ahead, either
/// at itself or at a pointer that points back.
fn looped(query: &ReceivedQuery, distance: usize) -> Vec<u8> {
    let mut message = ReplyBuilder::to(query)
        .without_edns()
        .a(FORGED_ADDRESS, 60)
        .build();
    let at = question_end(&message);
    let pointer = |to: usize| u16::try_from(0xc000 + to).expect("a pointer").to_be_bytes();
    message[at..at + 2].copy_from_slice(&pointer(at + distance));
    message.extend(pointer(at));
    message
}

/// Builds a response with a CNAME whose target is a compression pointer to itself.
fn looped_alias(query: &ReceivedQuery) -> Vec<u8> {
    let bare = ReplyBuilder::to(query).without_edns();
    let at = bare.build().len() + 12;
    let pointer = u16::try_from(0xc000 + at).expect("a pointer").to_be_bytes();
    bare.answer(Rtype::CNAME, 60, &pointer).build()
}

/// Prints the median of `times`, and checks it against the figure for an idle machine.
fn assert_median(what: &str, mut times: Vec<Duration>, promised: Duration) {
    times.sort_unstable();
    let median = times[times.len() / 2];
    eprintln!("{what}: median {median:?}");
    assert!(median <= median_limit(promised), "{what}: {times:?}");
}
