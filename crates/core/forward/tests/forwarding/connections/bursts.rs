//! Tests of bursts of queries to TCP and TLS upstreams that limit or end their connections.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use portolan_forward::UpstreamConfig;
use portolan_proto::Query;
use portolan_testkit::tls::TlsFront;
use portolan_testkit::upstream::UpstreamAction;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep};
use tokio_util::task::TaskTracker;

use crate::encrypted::TlsFixture;
use crate::support::{ResolverFixture, address, assert_faster, question, scripted, sleep_ms};

#[tokio::test(start_paused = true)]
async fn a_burst_is_answered_although_the_upstream_closes_surplus_connections() {
    for is_encrypted in [false, true] {
        let (upstream, addr) = LimitedUpstream::start(UpstreamBehavior {
            delay: Duration::from_millis(400),
            max_connections: 2,
            surplus_lifetime: Duration::from_millis(200),
            ..UpstreamBehavior::UNLIMITED
        })
        .await;
        let (setup, _front) = connect(addr, is_encrypted).await;
        assert_burst_is_answered(&setup, "first", 60).await;

        let accepted = upstream.accepted.load(Relaxed);
        assert_burst_is_answered(&setup, "second", 60).await;
        assert_eq!(upstream.accepted.load(Relaxed), accepted, "opened again");
    }
}

#[tokio::test(start_paused = true)]
async fn a_burst_is_answered_although_the_upstream_ends_connections_early() {
    for (is_encrypted, answers_per_connection) in [(false, 1), (false, 2), (true, 2)] {
        let (_, addr) = LimitedUpstream::start(UpstreamBehavior {
            answers_per_connection,
            ..UpstreamBehavior::UNLIMITED
        })
        .await;
        let (setup, _front) = connect(addr, is_encrypted).await;
        assert_burst_is_answered(&setup, "only", 120).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_upstream_that_closes_every_connection_is_given_up_at_once() {
    for is_encrypted in [false, true] {
        let (_, addr) = LimitedUpstream::start(UpstreamBehavior {
            max_connections: 0,
            ..UpstreamBehavior::UNLIMITED
        })
        .await;
        let (setup, _front) = connect(addr, is_encrypted).await;
        let started = Instant::now();
        assert_eq!(count_failures(&setup, "only", 40).await, 40);
        assert_faster(started, 200);
    }
}

#[tokio::test(start_paused = true)]
async fn a_query_that_closes_every_connection_costs_few_of_them_and_no_other_query() {
    let upstream = scripted(|query| match &*query.qname.to_string() {
        "fails.example." => UpstreamAction::Close,
        _ => address(query),
    })
    .await;
    let trust = TlsFixture::new();
    let front = trust.front_of(upstream.addr()).await;
    let setup = &trust.setup(&[front.addr()], |_| {}).await;
    setup.ask("first.example").await;

    let others = (0..300).map(|number| async move {
        sleep_ms(number).await;
        setup.ask(&format!("n{number}.example")).await;
    });
    let fails = question("fails.example");
    let (result, _) = tokio::join!(setup.query(&fails), join_all(others));
    result.unwrap_err();
    assert!(upstream.connections() < 40, "{}", upstream.connections());
}

/// Asks for `count` names at once, and asserts that each is answered in its first attempt.
pub(crate) async fn assert_burst_is_answered(setup: &ResolverFixture, label: &str, count: u32) {
    let attempts = || setup.counter("coredns_forward_requests_total");
    let before = attempts();
    assert_eq!(count_failures(setup, label, count).await, 0);
    assert_eq!(attempts() - before, f64::from(count), "none is a failure");
}

/// Asks for `count` names at once, and returns how many get no answer.
pub(crate) async fn count_failures(setup: &ResolverFixture, label: &str, count: u32) -> usize {
    let asked = (0..count).map(|number| async move {
        let question = question(&format!("n{number}.{label}.example"));
        setup.query(&question).await
    });
    let results = join_all(asked).await;
    results.iter().filter(|result| result.is_err()).count()
}

/// Creates a resolver that queries `addr` over TCP, or through a TLS front end.
async fn connect(addr: SocketAddr, is_encrypted: bool) -> (ResolverFixture, Option<TlsFront>) {
    if is_encrypted {
        let trust = TlsFixture::new();
        let front = trust.front_of(addr).await;
        return (trust.setup(&[front.addr()], |_| {}).await, Some(front));
    }
    let setup = ResolverFixture::new(&[], |config| {
        config.upstreams = vec![UpstreamConfig::Addr(addr)];
        config.force_tcp = true;
    })
    .await;
    (setup, None)
}

#[derive(Clone, Copy)]
struct UpstreamBehavior {
    /// The time that each query takes.
    delay: Duration,
    answers_per_connection: usize,
    max_connections: usize,
    /// The time after which a connection above `max_connections` is closed, without any answer.
    surplus_lifetime: Duration,
}

impl UpstreamBehavior {
    const UNLIMITED: Self = Self {
        delay: Duration::ZERO,
        answers_per_connection: usize::MAX,
        max_connections: usize::MAX,
        surplus_lifetime: Duration::ZERO,
    };
}

/// A TCP server that works on all queries of a connection at once.
struct LimitedUpstream {
    behavior: UpstreamBehavior,
    accepted: AtomicUsize,
    /// The number of open connections that are not surplus.
    served: AtomicUsize,
}

impl LimitedUpstream {
    async fn start(behavior: UpstreamBehavior) -> (Arc<Self>, SocketAddr) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        let upstream = Arc::new(Self {
            behavior,
            accepted: AtomicUsize::new(0),
            served: AtomicUsize::new(0),
        });
        let server = Arc::clone(&upstream);
        TaskTracker::new().spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                TaskTracker::new().spawn(Arc::clone(&server).serve(stream));
            }
        });
        (upstream, addr)
    }

    async fn serve(self: Arc<Self>, mut stream: TcpStream) -> std::io::Result<u64> {
        self.accepted.fetch_add(1, Relaxed);
        stream.set_nodelay(true)?;
        if self.served.load(Relaxed) < self.behavior.max_connections {
            self.served.fetch_add(1, Relaxed);
            self.answer_queries(&mut stream).await.ok();
            self.served.fetch_sub(1, Relaxed);
        } else {
            sleep(self.behavior.surplus_lifetime).await;
        }
        // Unread queries would turn the close into a reset, which may overtake the answers.
        stream.shutdown().await?;
        tokio::io::copy(&mut stream, &mut tokio::io::sink()).await
    }

    async fn answer_queries(&self, stream: &mut TcpStream) -> std::io::Result<()> {
        let mut working = FuturesUnordered::new();
        let mut answered = 0;
        while answered < self.behavior.answers_per_connection {
            let mut octet = [0];
            tokio::select! {
                biased;
                Some(frame) = working.next() => {
                    let frame: Vec<u8> = frame;
                    stream.write_all(&frame).await?;
                    answered += 1;
                }
                _ = stream.peek(&mut octet) => {
                    let mut query = vec![0; usize::from(stream.read_u16().await?)];
                    stream.read_exact(&mut query).await?;
                    working.push(self.answer(query));
                }
            }
        }
        Ok(())
    }

    /// Returns an empty response with its length prefix.
    async fn answer(&self, query: Vec<u8>) -> Vec<u8> {
        sleep(self.behavior.delay).await;
        let query = Query::read(&query).unwrap();
        let header = b"\x81\x80\0\x01\0\0\0\0\0\0";
        let message = [&query.id.to_be_bytes(), &header[..], query.question].concat();
        let length = u16::try_from(message.len()).unwrap();
        [&length.to_be_bytes(), &message[..]].concat()
    }
}
