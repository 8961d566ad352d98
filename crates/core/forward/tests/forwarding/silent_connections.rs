//! Tests of connections over a line that is slow, or whose router forgets them.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use portolan_testkit::upstream::FakeUpstream;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::task::TaskTracker;

use crate::encrypted::TlsFixture;
use crate::hedging::{assert_slowest, latencies_at_50_qps};
use crate::support::sleep_ms;

#[tokio::test(start_paused = true)]
async fn a_forgotten_connection_is_replaced_after_a_few_round_trips() {
    let trust = TlsFixture::new();
    let upstream = FakeUpstream::answering().await.unwrap();
    let front = trust.front_of(upstream.addr()).await;
    let (line, addr) = FakeLine::start(front.addr()).await;
    let setup = trust.setup(&[addr], |_| {}).await;
    for _ in 0..3 {
        latencies_at_50_qps(&setup, 25).await;
        line.forgotten.store(line.accepted.load(Relaxed), Relaxed);
        assert_slowest(&latencies_at_50_qps(&setup, 10).await, 300, "forgotten");
    }
}

#[tokio::test(start_paused = true)]
async fn a_handshake_counts_against_neither_the_read_timeout_nor_a_probe() {
    let trust = TlsFixture::new();
    let upstream = FakeUpstream::answering().await.unwrap();
    let backup = FakeUpstream::answering().await.unwrap();
    let fronts = [
        trust.front_of(upstream.addr()).await,
        trust.front_of(backup.addr()).await,
    ];
    let (line, addr) = FakeLine::start(fronts[0].addr()).await;
    line.delay_millis.store(750, Relaxed);
    let setup = trust
        .setup(&[addr, fronts[1].addr()], |config| {
            config.read_timeout = Duration::from_secs(1);
        })
        .await;
    let took = latencies_at_50_qps(&setup, 1).await[0];
    assert!(took >= Duration::from_millis(1_500), "{took:?}");
    assert_eq!(backup.count(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_connection_stays_in_use_when_the_line_becomes_slow() {
    let trust = TlsFixture::new();
    let upstream = FakeUpstream::answering().await.unwrap();
    let front = trust.front_of(upstream.addr()).await;
    let (line, addr) = FakeLine::start(front.addr()).await;
    let setup = trust.setup(&[addr], |_| {}).await;
    latencies_at_50_qps(&setup, 10).await;
    line.delay_millis.store(750, Relaxed);
    for _ in 0..2 {
        assert_slowest(&latencies_at_50_qps(&setup, 1).await, 820, "one round trip");
    }
}

/// The state of a TCP relay.
#[derive(Default)]
struct FakeLine {
    /// The delay of what the client sends.
    delay_millis: AtomicU64,
    accepted: AtomicU64,
    /// The number of connections, from the first, whose data is dropped.
    forgotten: AtomicU64,
}

impl FakeLine {
    async fn start(server: SocketAddr) -> (Arc<Self>, SocketAddr) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let line = Arc::<Self>::default();
        let started = (Arc::clone(&line), listener.local_addr().unwrap());
        TaskTracker::new().spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                TaskTracker::new().spawn(Arc::clone(&line).relay(client, server));
            }
        });
        started
    }

    async fn relay(
        self: Arc<Self>,
        mut client: TcpStream,
        server: SocketAddr,
    ) -> std::io::Result<()> {
        let number = self.accepted.fetch_add(1, Relaxed);
        let mut server = TcpStream::connect(server).await?;
        client.set_nodelay(true)?;
        server.set_nodelay(true)?;
        let (mut from_client, mut to_client) = client.split();
        let (mut from_server, mut to_server) = server.split();
        let outgoing = async {
            let mut buffer = [0; 4096];
            while from_client.peek(&mut buffer).await? > 0 {
                sleep_ms(self.delay_millis.load(Relaxed)).await;
                let length = from_client.read(&mut buffer).await?;
                if number >= self.forgotten.load(Relaxed) {
                    to_server.write_all(&buffer[..length]).await?;
                }
            }
            Ok(())
        };
        tokio::try_join!(outgoing, tokio::io::copy(&mut from_server, &mut to_client)).map(drop)
    }
}
