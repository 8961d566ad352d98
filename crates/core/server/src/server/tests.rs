mod inherited;

use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};

use portolan_corefile::key::ServerBlockScheme;
use portolan_forward::UpstreamConfig;
use portolan_proto::{Message, Rcode, Rdata, Rtype};
use portolan_testkit::process::free_port;
use portolan_testkit::wait::{eventually, pause};
use prometheus::Registry;

use super::*;
use crate::ServerBlockComponents;
use crate::testing::{a, block, layer, query, routing, table};

fn server() -> (Server, tokio::runtime::Runtime) {
    server_with(table(&[(0, "x.test", a(1))]), ClientLimits::default())
}

/// Creates a server and its query runtime with the given table and limits.
fn server_with(table: Arc<RecordTable>, limits: ClientLimits) -> (Server, tokio::runtime::Runtime) {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .unwrap();
    let families = ServerMetrics::register(&Registry::new()).unwrap();
    let server = Server::new(runtime.handle().clone(), table, families, limits, 2);
    (server, runtime)
}

/// Returns a block that always forwards over UDP to an upstream that never responds, and that
/// upstream's socket.
fn silent_upstream_block(runtime: &tokio::runtime::Runtime) -> (ServerBlockComponents, UdpSocket) {
    silent_upstream_block_with(runtime, true)
}

/// Returns a block that forwards to an upstream that never responds, with the given `prefer_udp`
/// setting, and that upstream's socket.
fn silent_upstream_block_with(
    runtime: &tokio::runtime::Runtime,
    prefer_udp: bool,
) -> (ServerBlockComponents, UdpSocket) {
    let upstream = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let families = portolan_forward::ForwardMetrics::register(&Registry::new()).unwrap();
    let context = {
        let _runtime = runtime.enter();
        portolan_forward::ForwardContext::new(&portolan_runtime::Tasks::default(), families)
    };
    let config = portolan_forward::ForwardConfig {
        upstreams: vec![UpstreamConfig::Addr(upstream.local_addr().unwrap())],
        prefer_udp,
        ..Default::default()
    };
    let forward = portolan_forward::ForwardStanza::build(config, &context);
    let forward = runtime.block_on(forward).unwrap();
    let resolver = portolan_forward::Resolver::new(None, vec![forward], &context);
    let block = ServerBlockComponents {
        resolver: Some(resolver),
        ..block(Vec::new())
    };
    (block, upstream)
}

fn loopback(port: u16) -> ListenAddr {
    ListenAddr {
        ip: Some(IpAddr::V4(Ipv4Addr::LOCALHOST)),
        scope: 0,
        port,
        scheme: ServerBlockScheme::Dns,
    }
}

/// Reconfigures the server to listen on exactly these ports.
fn serve(server: &Server, ports: &[u16]) {
    let routings = ports
        .iter()
        .map(|port| (loopback(*port), routing(block(vec![layer(0)]))));
    let prepared = server.prepare(routings.collect()).unwrap();
    server.commit(prepared);
}

/// Queries `x.test` from a new client port. Returns `None` if there is no response.
fn query_port(port: u16) -> Option<Message> {
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    socket.connect((Ipv4Addr::LOCALHOST, port)).unwrap();
    socket
        .set_read_timeout(Some(Duration::from_millis(500)))
        .unwrap();
    socket.send(&query("x.test", Rtype::A)).ok()?;
    let mut buffer = [0; 512];
    let length = socket.recv(&mut buffer).ok()?;
    Message::parse(buffer.get(..length)?.to_vec()).ok()
}

/// Returns whether `port` accepts TCP connections.
fn accepts(port: u16) -> bool {
    TcpStream::connect(SocketAddr::from((Ipv4Addr::LOCALHOST, port))).is_ok()
}

#[test]
fn reconfiguration_keeps_adds_and_stops_listeners() {
    let (server, runtime) = server();
    let stays = free_port();
    let ends = free_port();
    let begins = free_port();
    serve(&server, &[stays, ends]);
    assert_eq!(query_port(stays).unwrap().rcode(), Rcode::NOERROR);
    assert_eq!(query_port(ends).unwrap().rcode(), Rcode::NOERROR);

    serve(&server, &[stays, begins]);
    assert_eq!(query_port(stays).unwrap().rcode(), Rcode::NOERROR);
    assert_eq!(query_port(begins).unwrap().rcode(), Rcode::NOERROR);
    eventually(|| (query_port(ends).is_none() && !accepts(ends)).then_some(())).expect("it ends");

    assert!(runtime.block_on(server.shut_down(Duration::from_secs(5))));
    assert!(query_port(stays).is_none());
}

#[test]
fn a_listener_stops_although_queries_keep_coming() {
    let (server, _runtime) = server();
    let stays = free_port();
    let ends = free_port();
    serve(&server, &[stays, ends]);
    let done = AtomicBool::new(false);
    let ended = thread::scope(|scope| {
        // Never pause for as long as the worker's read timeout.
        for _ in 0..4 {
            scope.spawn(|| {
                let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
                while !done.load(Ordering::Relaxed) {
                    let target = (Ipv4Addr::LOCALHOST, ends);
                    drop(socket.send_to(&query("x.test", Rtype::A), target));
                    pause(Duration::from_millis(5));
                }
            });
        }
        pause(Duration::from_millis(50));
        serve(&server, &[stays]);
        let ended = eventually(|| UdpSocket::bind((Ipv4Addr::LOCALHOST, ends)).ok());
        done.store(true, Ordering::Relaxed);
        ended
    });
    assert!(ended.is_some(), "the port is still taken");
}

#[test]
fn a_listener_stops_although_queries_wait_for_an_upstream() {
    let (server, runtime) = server();
    // Without `prefer_udp`, the worker forwards the queries inline.
    let (block, upstream) = silent_upstream_block_with(&runtime, false);
    let port = free_port();
    let routings = BTreeMap::from([(loopback(port), routing(block))]);
    server.commit(server.prepare(routings).unwrap());
    let done = AtomicBool::new(false);
    let ended = thread::scope(|scope| {
        scope.spawn(|| {
            let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
            for number in 0_u64.. {
                let query = query(&format!("n{number}.test"), Rtype::A);
                drop(socket.send_to(&query, (Ipv4Addr::LOCALHOST, port)));
                pause(Duration::from_millis(2));
                if done.load(Ordering::Relaxed) {
                    break;
                }
            }
        });
        let mut buffer = [0; 512];
        for _ in 0..20 {
            upstream.recv_from(&mut buffer).unwrap();
        }
        serve(&server, &[free_port()]);
        let ended = eventually(|| UdpSocket::bind((Ipv4Addr::LOCALHOST, port)).ok());
        done.store(true, Ordering::Relaxed);
        ended
    });
    assert!(ended.is_some(), "the port is still taken");
}

#[test]
fn a_port_that_is_taken_is_refused_and_nothing_changes() {
    let (server, _runtime) = server();
    let free = free_port();
    let taken = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let port = taken.local_addr().unwrap().port();
    let routings = BTreeMap::from([
        (loopback(free), routing(block(vec![layer(0)]))),
        (loopback(port), routing(block(vec![layer(0)]))),
    ]);
    let error = server.prepare(routings).unwrap_err().to_string();
    assert_eq!(
        error,
        format!("listen udp 127.0.0.1:{port}: bind: address already in use")
    );
    assert!(!accepts(free));
    assert!(UdpSocket::bind((Ipv4Addr::LOCALHOST, free)).is_ok());
}

#[test]
fn an_evicted_connection_does_not_wait_for_its_client() {
    // Responses are a hundred times as large as their queries.
    let rows: Vec<_> = (0..128).map(|last| (0, "x.test", a(last))).collect();
    let long = Duration::from_mins(10);
    let limits = ClientLimits {
        connections: 1,
        idle: long,
        read: long,
        write: long,
        finish: long,
        ..ClientLimits::default()
    };
    let (server, _runtime) = server_with(table(&rows), limits);
    let port = free_port();
    serve(&server, &[port]);
    let connect = || TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap();

    // The client keeps sending and reads no response, until the connection stalls.
    let mut greedy = connect();
    let query = query("x.test", Rtype::A);
    let length = u16::try_from(query.len()).unwrap().to_be_bytes();
    let framed = [&length[..], &query].concat().repeat(1000);
    let timeout = Some(Duration::from_millis(300));
    greedy.set_write_timeout(timeout).unwrap();
    while greedy.write_all(&framed).is_ok() {}

    let _other = connect();
    let evicted = &server.shared.families.evicted;
    eventually(|| (evicted.get() == 1).then_some(())).expect("room is made");
    let acceptor = 1;
    let other = 1;
    let of_udp_workers = 2;
    let expected = acceptor + other + of_udp_workers;
    let left = eventually(|| (server.queries.tasks().len() == expected).then_some(()));
    assert!(left.is_some(), "{} tasks", server.queries.tasks().len());
}

#[test]
fn a_client_with_too_many_pending_queries_gets_servfail_at_once() {
    let limits = ClientLimits {
        pending_per_client: 1,
        pending_grace: Duration::from_mins(1),
        ..ClientLimits::default()
    };
    let (server, runtime) = server_with(table(&[]), limits);
    let (block, _upstream) = silent_upstream_block(&runtime);
    let port = free_port();
    let routings = BTreeMap::from([(loopback(port), routing(block))]);
    server.commit(server.prepare(routings).unwrap());

    // Three queries on one connection, of which only the first may wait.
    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap();
    stream
        .set_read_timeout(Some(Duration::from_secs(5)))
        .unwrap();
    for id in [1, 2, 3] {
        let mut query = query("x.test", Rtype::A);
        query[1] = id;
        let length = u16::try_from(query.len()).unwrap().to_be_bytes();
        stream.write_all(&[&length[..], &query].concat()).unwrap();
    }
    for id in [2, 3] {
        let mut length = [0; 2];
        stream.read_exact(&mut length).unwrap();
        let mut response = vec![0; usize::from(u16::from_be_bytes(length))];
        stream.read_exact(&mut response).unwrap();
        let response = Message::parse(response).unwrap();
        assert_eq!((response.id(), response.rcode()), (id, Rcode::SERVFAIL));
    }
    // The same client is also rejected over UDP, while another client's query may wait.
    assert_eq!(query_port(port).unwrap().rcode(), Rcode::SERVFAIL);
    let other = UdpSocket::bind(("127.0.0.2", 0)).unwrap();
    let target = (Ipv4Addr::LOCALHOST, port);
    other.send_to(&query("x.test", Rtype::A), target).unwrap();
    let families = &server.shared.families;
    eventually(|| (families.pending.get() == 2).then_some(())).expect("it waits");
    assert_eq!(families.pending_rejected.get(), 3);
}

#[test]
fn a_long_waiting_query_is_evicted_by_a_new_one() {
    let limits = ClientLimits {
        pending: 1,
        pending_grace: Duration::ZERO,
        ..ClientLimits::default()
    };
    let (server, runtime) = server_with(table(&[]), limits);
    let (block, _upstream) = silent_upstream_block(&runtime);
    let port = free_port();
    let routings = BTreeMap::from([(loopback(port), routing(block))]);
    server.commit(server.prepare(routings).unwrap());

    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    socket.connect((Ipv4Addr::LOCALHOST, port)).unwrap();
    socket
        .set_read_timeout(Some(Duration::from_secs(2)))
        .unwrap();
    let families = &server.shared.families;
    // With only one permit, none is protected from eviction.
    for id in 1..=3 {
        let mut query = query("x.test", Rtype::A);
        query[1] = id;
        socket.send(&query).unwrap();
        if id == 1 {
            eventually(|| (families.pending.get() == 1).then_some(())).expect("it waits");
            continue;
        }
        // The response arrives long before the upstream timeout.
        let mut buffer = [0; 512];
        let length = socket.recv(&mut buffer).unwrap();
        let response = Message::parse(buffer[..length].to_vec()).unwrap();
        let id = u16::from(id);
        assert_eq!((response.id(), response.rcode()), (id - 1, Rcode::SERVFAIL));
    }
    assert_eq!(families.pending_rejected.get(), 2);
    eventually(|| (families.pending.get() == 1).then_some(())).expect("the last one waits");
}

#[test]
fn a_half_closed_connection_can_still_be_evicted() {
    let target = |n: usize| {
        let labels = [format!("{n:063}"), "a".repeat(63), "b".repeat(63)];
        Rdata::Ptr(labels.join(".").parse().unwrap())
    };
    let rows: Vec<_> = (0..portolan_table::MAX_VALUES)
        .map(|n| (0, "x.test", target(n)))
        .collect();
    // More than the kernel holds for a client that reads nothing.
    let count = 1000;
    let limits = ClientLimits {
        connections: 1,
        pipelined: count + 1,
        unsent: usize::MAX,
        write: Duration::from_mins(1),
        finish: Duration::from_mins(1),
        ..ClientLimits::default()
    };
    let (server, runtime) = server_with(table(&rows), limits);
    let port = free_port();
    serve(&server, &[port]);

    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap();
    let timeout = Some(Duration::from_secs(30));
    stream.set_read_timeout(timeout).unwrap();
    let message = query("x.test", Rtype::PTR);
    let length = u16::try_from(message.len()).unwrap().to_be_bytes();
    let queries = [&length, &message[..]].concat().repeat(count);
    stream.write_all(&queries).unwrap();
    stream.shutdown(std::net::Shutdown::Write).unwrap();
    let mut length = [0; 2];
    stream.read_exact(&mut length).unwrap();
    let whole = (2 + usize::from(u16::from_be_bytes(length))) * count;
    assert!(whole > 20_000_000, "{whole}");
    // Wait until the server has read everything, including the end of the stream.
    pause(Duration::from_millis(500));

    let other = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap();
    let evicted = &server.shared.families.evicted;
    eventually(|| (evicted.get() == 1).then_some(())).expect("it makes room");
    pause(Duration::from_millis(500));
    // Only the data that the kernel has buffered arrives now.
    let mut rest = Vec::new();
    let outcome = stream.read_to_end(&mut rest);
    assert!(rest.len() + 2 < whole, "all of it came: {outcome:?}");
    drop((stream, other));
    assert!(runtime.block_on(server.shut_down(Duration::from_secs(5))));
}
