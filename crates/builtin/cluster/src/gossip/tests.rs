use std::net::{IpAddr, Ipv4Addr};

use rand::rngs::SmallRng;
use rand::{Rng as _, RngExt as _, SeedableRng as _};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream, UdpSocket};
use tokio::time::{Instant, sleep};

use super::*;
use crate::testing::{SteppedClock, admission};

mod dead_members;
mod stalls;
mod strangers;

#[tokio::test(start_paused = true)]
async fn members_join_talk_and_leave() {
    let _clock = SteppedClock::start();
    for keys in [vec![], vec![KEY.to_vec()]] {
        let mut a = TestNode::start(ip(1, 1), &keys).await;
        let mut b = TestNode::start(ip(1, 2), &keys).await;
        let began = Instant::now();
        b.gossip.join(a.gossip.address()).await.unwrap();
        println!("join {:?}", began.elapsed());
        a.expect(&b.joined()).await;
        b.expect(&a.joined()).await;
        println!("both know {:?}", began.elapsed());
        a.expect(&GossipEvent::Exchange(b.state())).await;
        b.expect(&GossipEvent::Exchange(a.state())).await;

        for (n, reliable) in [(1, false), (2, true)] {
            for (from, to) in [(&a, &b), (&b, &a)] {
                let message = Bytes::from(vec![n; 1_250]);
                from.gossip
                    .send(to.gossip.address(), reliable, message)
                    .await
                    .unwrap();
            }
            a.expect(&GossipEvent::Message(vec![n; 1_250].into())).await;
            b.expect(&GossipEvent::Message(vec![n; 1_250].into())).await;
        }
        a.gossip.broadcast(Bytes::from_static(b"gossip"));
        b.expect(&GossipEvent::Message(Bytes::from_static(b"gossip")))
            .await;

        let began = Instant::now();
        b.gossip.leave(Duration::from_secs(2)).await;
        println!("leave {:?}", began.elapsed());
        a.expect(&GossipEvent::Left(b.id.clone())).await;
        println!("left {:?}", began.elapsed());
        assert!(
            b.gossip
                .send(a.gossip.address(), false, Bytes::from_static(b"x"))
                .await
                .is_err()
        );
        assert_eq!(a.online().await, [a.id.clone()]);
        a.stop().await;
        b.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn leaving_is_quick_and_seen_by_all() {
    let _clock = SteppedClock::start();
    let mut a = TestNode::start(ip(2, 1), &[]).await;
    let mut b = TestNode::start(ip(2, 2), &[]).await;
    let c = TestNode::start(ip(2, 3), &[]).await;
    b.gossip.join(a.gossip.address()).await.unwrap();
    c.gossip.join(b.gossip.address()).await.unwrap();
    a.expect(&c.joined()).await;
    let began = Instant::now();
    c.gossip.leave(Duration::from_secs(2)).await;
    let took = began.elapsed();
    a.expect(&GossipEvent::Left(c.id.clone())).await;
    b.expect(&GossipEvent::Left(c.id.clone())).await;
    println!("leave {took:?}, heard {:?}", began.elapsed());
    assert!(took < Duration::from_millis(1_500), "{took:?}");
    // There is no member left to notify.
    for node in [c, b, a] {
        node.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_that_dies_is_gone_for_all_others() {
    let _clock = SteppedClock::start();
    let mut nodes = Vec::new();
    for n in 1..=4 {
        nodes.push(TestNode::start(ip(3, n), &[]).await);
    }
    let seed = nodes[0].gossip.address();
    for node in &nodes[1..] {
        node.gossip.join(seed).await.unwrap();
    }
    let dead = nodes.pop().unwrap();
    for node in &mut nodes {
        node.expect(&dead.joined()).await;
    }
    let began = Instant::now();
    dead.gossip.shutdown().await;
    for node in &mut nodes {
        node.expect_within(&GossipEvent::Left(dead.id.clone()), Duration::from_secs(15))
            .await;
        println!("gone after {:?}", began.elapsed());
    }
    for node in nodes {
        node.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn earlier_restarts_do_not_delay_failure_detection() {
    let _clock = SteppedClock::start();
    let mut a = TestNode::start(ip(17, 1), &[]).await;
    // Members that are gone are remembered for half a minute.
    for n in 3..=4 {
        let former = TestNode::start(ip(17, n), &[]).await;
        former.gossip.join(a.gossip.address()).await.unwrap();
        a.expect(&former.joined()).await;
        former.gossip.leave(Duration::from_secs(2)).await;
        a.expect(&GossipEvent::Left(former.id.clone())).await;
        former.stop().await;
    }
    let b = TestNode::start(ip(17, 2), &[]).await;
    b.gossip.join(a.gossip.address()).await.unwrap();
    a.expect(&b.joined()).await;
    b.gossip.shutdown().await;
    a.expect_within(&GossipEvent::Left(b.id.clone()), Duration::from_secs(11))
        .await;
    a.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_port_is_free_after_shutdown() {
    let _clock = SteppedClock::start();
    let a = TestNode::start(ip(4, 1), &[]).await;
    let address = a.gossip.address();
    // A remaining clone must not keep the port open.
    let clone = a.gossip.clone();
    a.stop().await;
    let mut config = config(ip(4, 1), &[], "home");
    config.bind = address;
    let (events, _keep) = mpsc::channel(16);
    let again = GossipNode::start(config.clone(), events.clone(), Arc::default())
        .await
        .unwrap();
    let refused = GossipNode::start(config, events, Arc::default())
        .await
        .unwrap_err();
    assert!(
        refused
            .to_string()
            .contains("cluster cannot listen on 127.44.4.1"),
        "{refused}"
    );
    again.shutdown().await;
    drop(clone);
}

#[tokio::test(start_paused = true)]
async fn inputs_that_crash_memberlist_are_harmless() {
    let _clock = SteppedClock::start();
    let killers: [&[u8]; 10] = [
        b"\x02",
        b"\x02\x80",
        b"\x02\x80\x80\x80\x80",
        b"\x0f\x01\xff\xff\xff\x00",
        b"\x0f\x01\x02\x00\x00\x01",
        b"\x01\x02\xff\xff\xff\xff",
        b"\x0d\x01\xff\xff\xff\xff",
        b"\x0e\x01\xff\xff\xff\xff\xff\xff\xff\xff\xff",
        b"\x08\xff\xff\xff\xff\x0f",
        b"\x08\xff\xff\xff\xff\xff\xff",
    ];
    for keys in [vec![], vec![KEY.to_vec()]] {
        let a = TestNode::start(ip(5, 1), &keys).await;
        let b = TestNode::start(ip(5, 2), &keys).await;
        let label = [&b"\x0c\x0fportolan/1/home"[..], &[]].concat();
        let mut open = Vec::new();
        let before = memory();
        for killer in killers {
            for prefix in [&label[..], b""] {
                for close in [false, true] {
                    let mut stream = connect_from(ip(5, 9), a.gossip.address()).await;
                    stream.write_all(prefix).await.unwrap();
                    stream.write_all(killer).await.unwrap();
                    if close {
                        drop(stream);
                    } else {
                        open.push(stream);
                    }
                    // Stay within the limit of 16 connections per address.
                    if open.len() == 8 {
                        open.clear();
                        sleep(Duration::from_millis(50)).await;
                    }
                }
            }
        }
        // Time passes only if no task spins.
        sleep(Duration::from_secs(1)).await;
        assert!(memory() < before + (1 << 30), "{} MiB", memory() >> 20);
        let least = if keys.is_empty() { 8 } else { 4 };
        assert!(
            a.gossip.drop_counts().oversized >= least,
            "{:?}",
            a.gossip.drop_counts()
        );
        let began = Instant::now();
        b.gossip.join(a.gossip.address()).await.unwrap();
        assert!(
            began.elapsed() < Duration::from_millis(200),
            "{:?}",
            began.elapsed()
        );
        a.stop().await;
        b.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn garbage_input_is_harmless() {
    let _clock = SteppedClock::start();
    for keys in [vec![], vec![KEY.to_vec()]] {
        let mut a = TestNode::start(ip(6, 1), &keys).await;
        let b = TestNode::start(ip(6, 2), &keys).await;
        b.gossip.join(a.gossip.address()).await.unwrap();
        let mut random = SmallRng::seed_from_u64(7);
        let udp = UdpSocket::bind((ip(6, 9), 0)).await.unwrap();
        for n in 0..20_000 {
            let mut junk = random_junk(&mut random, 1_400);
            if n % 2 == 0 {
                junk.splice(..0, *b"\x0c\x0fportolan/1/home");
            }
            udp.send_to(&junk, a.gossip.address()).await.unwrap();
            if n % 64 == 0 {
                tokio::task::yield_now().await;
            }
        }
        for n in 0..600_u16 {
            let mut stream =
                connect_from(ip(6, 10 + n.to_le_bytes()[0] % 20), a.gossip.address()).await;
            let mut junk = random_junk(&mut random, 3_000);
            if n % 2 == 0 {
                junk.splice(..0, *b"\x0c\x0fportolan/1/home");
            }
            // The connection may already be closed.
            drop(stream.write_all(&junk).await);
        }
        // Time passes only if no task spins.
        sleep(Duration::from_secs(3)).await;
        let refusals = a.gossip.drop_counts();
        println!("{refusals:?}");
        assert!(refusals.foreign > 9_000, "{refusals:?}");
        assert_eq!(a.online().await, [a.id.clone(), b.id.clone()]);
        b.gossip
            .send(a.gossip.address(), true, Bytes::from_static(b"still"))
            .await
            .unwrap();
        a.expect(&GossipEvent::Message(Bytes::from_static(b"still")))
            .await;
        a.stop().await;
        b.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn foreign_peer_gets_the_reason_for_its_rejection() {
    let _clock = SteppedClock::start();
    let table: [(&str, &[u8], &str); 5] = [
        ("home", KEY, ""),
        ("home", OTHER_KEY, "it uses a different cluster secret"),
        (
            "home",
            b"",
            "only one of the two servers has a cluster secret",
        ),
        ("away", KEY, "it belongs to another cluster"),
        ("away", b"", "it belongs to another cluster"),
    ];
    for (label, key, expected) in table {
        let secret = TestNode::start(ip(7, 1), &[KEY.to_vec()]).await;
        let keys: Vec<Vec<u8>> = (!key.is_empty())
            .then(|| key.to_vec())
            .into_iter()
            .collect();
        let other = TestNode::with(config(ip(7, 2), &keys, label)).await;
        for (from, to) in [(&other, &secret), (&secret, &other)] {
            let joined = from.gossip.join(to.gossip.address()).await;
            println!("{label} {expected}: {joined:?}");
            if expected.is_empty() {
                joined.unwrap();
            } else {
                let error = joined.unwrap_err().to_string();
                assert!(error.starts_with(expected), "{error}");
                assert_eq!(from.online().await.len(), 1);
                assert_eq!(to.gossip.drop_counts().foreign, 1, "told there, too");
                let message = Bytes::from_static(b"x");
                drop(
                    from.gossip
                        .send(to.gossip.address(), false, message.clone())
                        .await,
                );
                drop(from.gossip.send(to.gossip.address(), true, message).await);
            }
        }
        sleep(Duration::from_millis(300)).await;
        for mut node in [secret, other] {
            let messages = node
                .drain()
                .into_iter()
                .filter(|e| matches!(e, GossipEvent::Message(_)));
            assert_eq!(messages.count(), 0);
            node.stop().await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn keys_rotate_without_interruption() {
    let _clock = SteppedClock::start();
    let mut a = TestNode::start(ip(8, 1), &[KEY.to_vec()]).await;
    let b = TestNode::start(ip(8, 2), &[KEY.to_vec()]).await;
    b.gossip.join(a.gossip.address()).await.unwrap();
    let keys = |keys: &[&[u8]]| keys.iter().map(|key| key.to_vec()).collect::<Vec<_>>();
    let ours = a.gossip.clone();
    let theirs = b.gossip.clone();
    let steps = [
        (&ours, keys(&[KEY, OTHER_KEY])),
        (&theirs, keys(&[KEY, OTHER_KEY])),
        (&ours, keys(&[OTHER_KEY, KEY])),
        (&theirs, keys(&[OTHER_KEY, KEY])),
        (&ours, keys(&[OTHER_KEY])),
        (&theirs, keys(&[OTHER_KEY])),
    ];
    for (n, (gossip, keys)) in (0_u8..).zip(steps) {
        gossip.set_keys(&keys).unwrap();
        let reliable = n % 2 == 0;
        b.gossip
            .send(a.gossip.address(), reliable, Bytes::from(vec![n; 9]))
            .await
            .unwrap();
        a.expect(&GossipEvent::Message(vec![n; 9].into())).await;
    }
    let late = TestNode::start(ip(8, 3), &[KEY.to_vec()]).await;
    let error = late.gossip.join(a.gossip.address()).await.unwrap_err();
    assert!(
        error
            .to_string()
            .starts_with("it uses a different cluster secret"),
        "{error}"
    );
    assert_eq!(a.gossip.set_keys(&[]), Err(KeyChangeError::Restart));
    assert_eq!(
        a.gossip.set_keys(&[vec![0; 5]]),
        Err(KeyChangeError::Length(5))
    );
    for node in [a, b, late] {
        node.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn message_sent_one_octet_at_a_time_is_read() {
    let _clock = SteppedClock::start();
    let mut a = TestNode::start(ip(14, 1), &[]).await;
    let mut stream = connect_from(ip(14, 9), a.gossip.address()).await;
    stream.set_nodelay(true).unwrap();
    let message = [&b"\x0c\x0fportolan/1/home\x09\x05"[..], b"hello"].concat();
    for octet in message {
        stream.write_all(&[octet]).await.unwrap();
        sleep(Duration::from_millis(5)).await;
    }
    a.expect(&GossipEvent::Message(Bytes::from_static(b"hello")))
        .await;
    assert_eq!(a.gossip.drop_counts(), DropCounts::default());
    a.stop().await;
}

#[tokio::test(start_paused = true)]
async fn idle_connections_are_limited_and_time_out() {
    let _clock = SteppedClock::start();
    let a = TestNode::start(ip(9, 1), &[]).await;
    let b = TestNode::start(ip(9, 2), &[]).await;
    let mut silent = Vec::new();
    for _ in 0..40 {
        silent.push(connect_from(ip(9, 9), a.gossip.address()).await);
    }
    sleep(Duration::from_millis(200)).await;
    assert_eq!(a.gossip.drop_counts().connections, 24);
    b.gossip.join(a.gossip.address()).await.unwrap();
    let began = Instant::now();
    for mut stream in silent {
        let end = timeout(Duration::from_secs(5), stream.read(&mut [0; 64])).await;
        drop(end.expect("closed in time"));
    }
    println!("closed after {:?}", began.elapsed());
    let mut again = connect_from(ip(9, 9), a.gossip.address()).await;
    again.write_all(b"x").await.unwrap();
    assert_eq!(a.gossip.drop_counts().connections, 24);
    a.stop().await;
    b.stop().await;
}

#[tokio::test(start_paused = true)]
async fn peers_outside_the_allowed_networks_are_rejected() {
    let _clock = SteppedClock::start();
    let mut inside = config(ip(10, 1), &[], "home");
    inside.admission = admission(&["127.44.10.0/29"]);
    let mut a = TestNode::with(inside).await;
    let b = TestNode::start(ip(10, 2), &[]).await;
    let c = TestNode::start(ip(10, 9), &[]).await;
    assert!(c.gossip.join(a.gossip.address()).await.is_err());
    let error = a.gossip.join(c.gossip.address()).await.unwrap_err();
    assert!(
        error.to_string().contains("outside cluster_networks"),
        "{error}"
    );
    c.gossip
        .send(a.gossip.address(), false, Bytes::from_static(b"x"))
        .await
        .unwrap();
    // Joining through an allowed member does not work either.
    b.gossip.join(a.gossip.address()).await.unwrap();
    c.gossip.join(b.gossip.address()).await.unwrap();
    sleep(Duration::from_millis(600)).await;
    assert_eq!(a.online().await, [a.id.clone(), b.id.clone()]);
    let refusals = a.gossip.drop_counts();
    assert!(
        refusals.connections >= 1 && refusals.datagrams >= 1,
        "{refusals:?}"
    );
    assert!(
        a.drain()
            .iter()
            .all(|event| !matches!(event, GossipEvent::Message(_)))
    );
    for node in [a, b, c] {
        node.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn one_join_heals_a_partition() {
    let _clock = SteppedClock::start();
    let mut a = TestNode::start(ip(11, 1), &[]).await;
    let mut b = TestNode::start(ip(11, 2), &[]).await;
    b.gossip.join(a.gossip.address()).await.unwrap();
    a.expect(&b.joined()).await;
    a.gossip.gate.cut(&[IpAddr::V4(ip(11, 2))]);
    let began = Instant::now();
    a.expect_within(&GossipEvent::Left(b.id.clone()), Duration::from_secs(15))
        .await;
    b.expect_within(&GossipEvent::Left(a.id.clone()), Duration::from_secs(15))
        .await;
    println!("cut noticed after {:?}", began.elapsed());
    assert!(a.gossip.join(b.gossip.address()).await.is_err());
    a.gossip.gate.cut(&[]);
    let began = Instant::now();
    a.gossip.join(b.gossip.address()).await.unwrap();
    a.expect(&b.joined()).await;
    b.expect(&a.joined()).await;
    println!("healed after {:?}", began.elapsed());
    a.stop().await;
    b.stop().await;
}

#[tokio::test(start_paused = true)]
async fn the_largest_message_is_gossiped_with_the_longest_label() {
    let _clock = SteppedClock::start();
    for (label, keys) in [
        ("home", vec![KEY.to_vec()]),
        (&*"x".repeat(200), vec![KEY.to_vec()]),
    ] {
        let a = TestNode::with(config(ip(12, 1), &keys, label)).await;
        let mut b = TestNode::with(config(ip(12, 2), &keys, label)).await;
        b.gossip.join(a.gossip.address()).await.unwrap();
        b.expect(&a.joined()).await;
        let room = options::max_packet(&options::label(label).unwrap(), true) - 6 - 4;
        println!("{} octets", room);
        assert!(room >= 1_250);
        let message = Bytes::from(vec![7; room]);
        a.gossip.broadcast(message.clone());
        b.expect(&GossipEvent::Message(message)).await;
        a.stop().await;
        b.stop().await;
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "needs ipv6"]
async fn ipv4_and_ipv6_both_work() {
    let _clock = SteppedClock::start();
    let mut any = config(ip(13, 1), &[], "home");
    any.bind = "[::]:0".parse().unwrap();
    any.advertise = SocketAddr::new(IpAddr::V4(ip(13, 1)), 0);
    let a = TestNode::with(any).await;
    let mut b = TestNode::start(ip(13, 2), &[]).await;
    let mut six = config(ip(13, 3), &[], "home");
    six.bind = "[::1]:0".parse().unwrap();
    six.advertise = six.bind;
    let mut c = TestNode::with(six).await;
    b.gossip.join(a.gossip.address()).await.unwrap();
    let port = a.gossip.address().port();
    c.gossip
        .join(SocketAddr::new("::1".parse().unwrap(), port))
        .await
        .unwrap();
    a.gossip
        .send(b.gossip.address(), false, Bytes::from_static(b"4"))
        .await
        .unwrap();
    b.expect(&GossipEvent::Message(Bytes::from_static(b"4")))
        .await;
    a.gossip
        .send(c.gossip.address(), false, Bytes::from_static(b"6"))
        .await
        .unwrap();
    c.expect(&GossipEvent::Message(Bytes::from_static(b"6")))
        .await;
    for node in [a, b, c] {
        node.stop().await;
    }
}

/// A gossip node under test, with its received events.
struct TestNode {
    id: MemberId,
    gossip: GossipNode,
    events: mpsc::Receiver<GossipEvent>,
}

impl TestNode {
    async fn start(ip: Ipv4Addr, keys: &[Vec<u8>]) -> Self {
        Self::with(config(ip, keys, "home")).await
    }

    async fn with(config: GossipConfig) -> Self {
        Self::with_timing(options::timing(), config).await
    }

    async fn with_timing(timing: Options, config: GossipConfig) -> Self {
        let (sender, events) = mpsc::channel(10_000);
        let id = config.id.clone();
        let exchange = Arc::new(ArcSwap::from_pointee(Bytes::from(id.as_str().to_owned())));
        let gossip = GossipNode::start_with(timing, config, sender, exchange)
            .await
            .unwrap();
        Self { id, gossip, events }
    }

    fn joined(&self) -> GossipEvent {
        GossipEvent::Joined(self.id.clone(), self.gossip.address())
    }

    fn state(&self) -> Bytes {
        Bytes::from(self.id.as_str().to_owned())
    }

    async fn online(&self) -> Vec<MemberId> {
        let mut online: Vec<_> = self
            .gossip
            .online()
            .await
            .into_iter()
            .map(|(id, ..)| id)
            .collect();
        online.sort();
        online
    }

    /// Waits for an event, skipping any others before it.
    async fn expect(&mut self, expected: &GossipEvent) {
        self.expect_within(expected, Duration::from_secs(3)).await;
    }

    async fn expect_within(&mut self, expected: &GossipEvent, within: Duration) {
        let received = async {
            while let Some(event) = self.events.recv().await {
                if event == *expected {
                    return;
                }
            }
            panic!("no more events");
        };
        let received = timeout(within, received).await;
        assert!(received.is_ok(), "{} has not heard {expected:?}", self.id);
    }

    /// Returns all pending events.
    fn drain(&mut self) -> Vec<GossipEvent> {
        std::iter::from_fn(|| self.events.try_recv().ok()).collect()
    }

    async fn stop(self) {
        self.gossip.shutdown().await;
    }
}

/// Returns fewer than `longest` random octets.
fn random_junk(random: &mut SmallRng, longest: usize) -> Vec<u8> {
    let mut junk = vec![0; random.random_range(0..longest)];
    random.fill_bytes(&mut junk);
    // Usually start with a tag that memberlist knows.
    if let Some(tag) = junk.first_mut() {
        *tag %= 18;
    }
    junk
}

fn config(ip: Ipv4Addr, keys: &[Vec<u8>], label: &str) -> GossipConfig {
    let octets = ip.octets();
    let boot = u64::from(u32::from_be_bytes(octets));
    GossipConfig {
        id: MemberId::new(&format!("node-{}", octets[3]), boot),
        bind: SocketAddr::new(IpAddr::V4(ip), 0),
        advertise: SocketAddr::new(IpAddr::V4(ip), 0),
        label: label.to_owned(),
        admission: admission(&[]),
        keys: keys.to_vec(),
    }
}

/// Returns a loopback address in a subnet that is unique to the test.
fn ip(test: u8, node: u8) -> Ipv4Addr {
    Ipv4Addr::new(127, 44, test, node)
}

/// Connects to `to` from the source address `ip`.
async fn connect_from(ip: Ipv4Addr, to: SocketAddr) -> TcpStream {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(SocketAddr::new(IpAddr::V4(ip), 0)).unwrap();
    socket.connect(to).await.unwrap()
}

/// Returns this process's peak virtual memory size in bytes.
fn memory() -> usize {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let peak = status
        .lines()
        .find_map(|line| line.strip_prefix("VmPeak:"))
        .unwrap();
    peak.trim()
        .trim_end_matches(" kB")
        .parse::<usize>()
        .unwrap()
        << 10
}

const KEY: &[u8] = &[1; 32];

const OTHER_KEY: &[u8] = &[2; 16];
