//! Tests of DNS over HTTPS: the `Age` header and connections that the server closes.

use std::collections::HashMap;
use std::net::SocketAddr;

use futures_util::future::join_all;
use portolan_forward::{DohPath, EncryptedTransport, ForwardConfig, UpstreamConfig};
use portolan_proto::Query;
use portolan_testkit::tls::TlsFront;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::Instant;
use tokio_util::task::TaskTracker;

use crate::connections::assert_connections_drain;
use crate::connections::bursts::{assert_burst_is_answered, count_failures};
use crate::encrypted::TlsFixture;
use crate::hedging::{assert_slowest, latencies_at_50_qps};
use crate::support::{ResolverFixture, assert_faster, question};

#[tokio::test(start_paused = true)]
async fn the_age_header_is_subtracted_from_ttls() {
    for (age, ttl) in [
        ("0", 600),
        ("250", 350),
        ("700", 0),
        ("99999999999", 0),
        ("x", 600),
    ] {
        let server = FakeDohServer::start(age, |_| StreamAction::Answer).await;
        let answer = server.setup.ask("a.example").await;
        assert_eq!(answer.message.records().next().unwrap().ttl, ttl, "{age}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_silent_connection_is_replaced_after_a_few_round_trips() {
    let script = |number| {
        if number < 30 {
            StreamAction::Answer
        } else {
            StreamAction::Ignore
        }
    };
    let server = FakeDohServer::start("0", script).await;
    assert_slowest(&latencies_at_50_qps(&server.setup, 40).await, 350, "silent");
}

#[tokio::test(start_paused = true)]
async fn no_query_is_lost_when_the_server_closes_a_connection() {
    // Close the connection after a number of requests, as nginx does.
    let limited = |number: usize| {
        if number < 5 {
            StreamAction::Answer
        } else {
            StreamAction::GoAway
        }
    };
    let refusing = |number: usize| {
        if number == 2 {
            StreamAction::Refuse
        } else {
            StreamAction::Answer
        }
    };
    for choose_action in [limited as fn(usize) -> StreamAction, refusing] {
        let server = FakeDohServer::start("0", choose_action).await;
        for round in 0..3 {
            let questions: Vec<_> = (0..12)
                .map(|number| question(&format!("n{number}-{round}.example")))
                .collect();
            let asked = questions
                .iter()
                .map(|question| server.setup.query(question));
            let answers = join_all(asked).await;
            assert!(answers.iter().all(Result::is_ok), "{answers:?}");
        }
        let sent = server.setup.counter("coredns_forward_requests_total");
        assert_eq!(sent, 36.0, "none is a failure");
    }
}

#[tokio::test(start_paused = true)]
async fn queries_that_wait_for_a_stream_survive_the_loss_of_the_connection() {
    let choose_action = |number: usize| match number {
        0 => StreamAction::AnswerAndAllowOneStream,
        1..20 => StreamAction::Answer,
        _ => StreamAction::Close,
    };
    let server = FakeDohServer::start("0", choose_action).await;
    server.setup.ask("first.example").await;
    let questions: Vec<_> = (0..30)
        .map(|number| question(&format!("n{number}.example")))
        .collect();
    let asked = questions
        .iter()
        .map(|question| server.setup.query(question));
    let answers = join_all(asked).await;
    assert!(answers.iter().all(Result::is_ok), "{answers:?}");
    let sent = server.setup.counter("coredns_forward_requests_total");
    assert_eq!(sent, 31.0, "none is a failure");
}

#[tokio::test(start_paused = true)]
async fn a_burst_is_answered_although_the_server_closes_without_goaway() {
    let choose_action = |number: usize| match number {
        0..10 => StreamAction::Answer,
        _ => StreamAction::Close,
    };
    let server = FakeDohServer::start("0", choose_action).await;
    assert_burst_is_answered(&server.setup, "only", 100).await;
}

#[tokio::test(start_paused = true)]
async fn a_burst_is_answered_although_the_server_sends_goaway_with_every_request() {
    let server = FakeDohServer::start("0", |_| StreamAction::GoAwayAndAnswer).await;
    for label in ["first", "second"] {
        assert_burst_is_answered(&server.setup, label, 30).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_that_takes_no_request_is_given_up_at_once() {
    let declining: fn(usize) -> StreamAction = |_| StreamAction::GoAway;
    for choose_action in [declining, |_| StreamAction::Close] {
        let server = FakeDohServer::start("0", choose_action).await;
        let started = Instant::now();
        assert_eq!(count_failures(&server.setup, "only", 30).await, 30);
        assert_faster(started, 400);
    }
}

#[tokio::test(start_paused = true)]
async fn a_query_outlives_a_reload() {
    let server = FakeDohServer::start("0", |_| StreamAction::Answer).await;
    assert_connections_drain(server.setup).await;
}

#[tokio::test(start_paused = true)]
async fn a_server_that_falls_silent_costs_one_hedge_delay() {
    let breaking = |number: usize| match number {
        0..25 => StreamAction::Answer,
        _ => StreamAction::Ignore,
    };
    let trust = TlsFixture::new();
    let first = trust.front_of(listen("0", breaking).await).await;
    let second = trust
        .front_of(listen("0", |_| StreamAction::Answer).await)
        .await;
    let setup = trust.setup(&[first.addr(), second.addr()], use_https).await;
    assert_slowest(&latencies_at_50_qps(&setup, 125).await, 300, "HTTPS");
}

/// The fake HTTP/2 server's reaction to one request.
#[derive(Clone, Copy)]
enum StreamAction {
    Answer,
    /// Answer, and set `SETTINGS_MAX_CONCURRENT_STREAMS` to 1.
    AnswerAndAllowOneStream,
    Ignore,
    /// Close the connection without GOAWAY.
    Close,
    /// Reset the stream with `REFUSED_STREAM`.
    Refuse,
    /// Send GOAWAY, rejecting this request and all later ones.
    GoAway,
    /// Send GOAWAY, rejecting all later requests, and then answer this one.
    GoAwayAndAnswer,
}

/// A fake DNS-over-HTTPS server with a minimal HTTP/2 implementation, and a resolver that forwards
/// to it.
struct FakeDohServer {
    _trust: TlsFixture,
    _front: TlsFront,
    setup: ResolverFixture,
}

impl FakeDohServer {
    /// Starts a server whose answers have a TTL of 600 and `age` as their `Age` header.
    /// `choose_action` receives the number of earlier requests on the connection.
    async fn start(age: &'static str, choose_action: fn(usize) -> StreamAction) -> Self {
        let trust = TlsFixture::new();
        let front = trust.front_of(listen(age, choose_action).await).await;
        Self {
            setup: trust.setup(&[front.addr()], use_https).await,
            _trust: trust,
            _front: front,
        }
    }
}

/// Starts an HTTP/2 server without TLS, and returns its address.
async fn listen(age: &'static str, choose_action: fn(usize) -> StreamAction) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = listener.local_addr().unwrap();
    let connections = TaskTracker::new();
    connections.clone().spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            connections.spawn(serve(stream, age, choose_action));
        }
    });
    addr
}

/// Switches all upstreams from TLS to HTTPS.
fn use_https(config: &mut ForwardConfig) {
    for upstream in &mut config.upstreams {
        if let UpstreamConfig::Encrypted { transport, .. } = upstream {
            *transport = EncryptedTransport::Https(DohPath::default());
        }
    }
}

/// HTTP/2 frame types (RFC 9113 §6).
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const GOAWAY: u8 = 7;

async fn serve(
    mut stream: TcpStream,
    age: &str,
    choose_action: fn(usize) -> StreamAction,
) -> std::io::Result<()> {
    stream.set_nodelay(true)?;
    stream.read_exact(&mut [0; 24]).await?;
    stream.write_all(&frame(SETTINGS, 0, 0, &[])).await?;
    let mut bodies: HashMap<u32, Vec<u8>> = HashMap::new();
    let mut number = 0;
    let mut has_gone_away = false;
    loop {
        let mut head = [0; 9];
        stream.read_exact(&mut head).await?;
        let [l0, l1, l2, kind, flags, s0, s1, s2, s3] = head;
        let mut payload = vec![0; u32::from_be_bytes([0, l0, l1, l2]) as usize];
        stream.read_exact(&mut payload).await?;
        let id = u32::from_be_bytes([s0, s1, s2, s3]);
        if kind == SETTINGS && flags == 0 {
            stream.write_all(&frame(SETTINGS, 1, 0, &[])).await?;
        }
        if kind != DATA {
            continue;
        }
        bodies.entry(id).or_default().extend(payload);
        if flags & 1 == 0 || has_gone_away {
            continue;
        }
        let out = match choose_action(number) {
            StreamAction::Answer => response_frames(id, &bodies[&id], age),
            StreamAction::AnswerAndAllowOneStream => {
                let limit = frame(SETTINGS, 0, 0, &[0, 3, 0, 0, 0, 1]);
                [limit, response_frames(id, &bodies[&id], age)].concat()
            }
            StreamAction::Ignore => Vec::new(),
            StreamAction::Close => {
                // Unread requests would turn the close into a reset, which may overtake the answers.
                stream.shutdown().await?;
                tokio::io::copy(&mut stream, &mut tokio::io::sink()).await?;
                return Ok(());
            }
            StreamAction::Refuse => frame(RST_STREAM, 0, id, &[0, 0, 0, 7]),
            StreamAction::GoAway => {
                has_gone_away = true;
                goaway_frame(id.saturating_sub(2))
            }
            StreamAction::GoAwayAndAnswer => {
                has_gone_away = true;
                [goaway_frame(id), response_frames(id, &bodies[&id], age)].concat()
            }
        };
        stream.write_all(&out).await?;
        number += 1;
    }
}

/// Builds the HEADERS and DATA frames that answer `query` on stream `id`.
fn response_frames(id: u32, query: &[u8], age: &str) -> Vec<u8> {
    let question = Query::read(query).unwrap().question.to_vec();
    let mut message = b"\0\0\x81\x80\0\x01\0\x01\0\0\0\0".to_vec();
    message.extend(question);
    message.extend(b"\xc0\x0c\0\x01\0\x01\0\0\x02\x58\0\x04\xc0\0\x02\x01");
    // RFC 7541, appendix A: `:status: 200` is 8, `content-type` 31, `age` 21.
    let mut headers = vec![0x88];
    for (name, value) in [(31, "application/dns-message"), (21, age)] {
        headers.extend([0x0f, name - 15, u8::try_from(value.len()).unwrap()]);
        headers.extend(value.as_bytes());
    }
    [
        frame(HEADERS, 4, id, &headers),
        frame(DATA, 1, id, &message),
    ]
    .concat()
}

/// Builds a GOAWAY frame that accepts the streams up to `last`.
fn goaway_frame(last: u32) -> Vec<u8> {
    frame(GOAWAY, 0, 0, &[last.to_be_bytes(), [0; 4]].concat())
}

fn frame(kind: u8, flags: u8, id: u32, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
    let mut frame = length[1..].to_vec();
    frame.extend([kind, flags]);
    frame.extend(id.to_be_bytes());
    frame.extend(payload);
    frame
}
