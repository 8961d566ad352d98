//! A scriptable DNS server for tests, with UDP and TCP on one port.
//!
//! A closure maps each query to an [`UpstreamAction`]: one reply, several, delayed ones or none.
//! Every query is recorded before the closure is called.

mod incomplete;
mod reply;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

pub use incomplete::{INCOMPLETE_RESPONSES, LabeledScript};
use parking_lot::Mutex;
use portolan_proto::{Flags, OPTION_TCP_KEEPALIVE, Qname, Query, Rtype};
pub use reply::ReplyBuilder;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

use crate::servers::free_address;

/// A DNS server whose responses are scripted by a test. It stops when dropped.
#[derive(Debug)]
pub struct FakeUpstream {
    addr: SocketAddr,
    log: Arc<TrafficLog>,
    /// Cancels the server's tasks.
    token: CancellationToken,
    tracker: TaskTracker,
    _cancel_on_drop: DropGuard,
}

/// A query received by the fake upstream.
#[derive(Clone, Debug)]
pub struct ReceivedQuery {
    /// Message id.
    pub id: u16,
    /// Header flags.
    pub flags: Flags,
    /// The query name, in lowercase.
    pub qname: Qname,
    /// The query type.
    pub qtype: Rtype,
    /// The question section exactly as sent.
    pub question: Vec<u8>,
    /// The advertised EDNS UDP payload size, or `None` without EDNS.
    pub edns_payload: Option<u16>,
    /// Whether the DO bit is set.
    pub dnssec_ok: bool,
    /// The data of the TCP keepalive option (RFC 7828), if present.
    pub keepalive: Option<Vec<u8>>,
    /// The code and data of each EDNS option.
    pub options: Vec<(u16, Vec<u8>)>,
    /// Whether the query arrived over TCP.
    pub tcp: bool,
    /// The sender's address.
    pub source: SocketAddr,
    /// The number of queries received before this one.
    pub index: usize,
}

/// The fake upstream's reaction to a query.
#[derive(Clone, Debug)]
pub enum UpstreamAction {
    /// Send a message.
    Send(Vec<u8>),
    /// Send a message from another local address. Does nothing over TCP.
    SendFrom(SocketAddr, Vec<u8>),
    /// Send raw bytes, without a length prefix over TCP.
    Octets(Vec<u8>),
    /// Perform an action after a delay.
    After(Duration, Box<Self>),
    /// Perform several actions in order.
    Each(Vec<Self>),
    /// Send no response.
    Drop,
    /// Close the TCP connection. Does nothing over UDP.
    Close,
}

/// A test's callback that chooses the fake upstream's reaction to each query.
type UpstreamScript = dyn Fn(&ReceivedQuery) -> UpstreamAction + Send + Sync;

/// The queries and the number of TCP connections that a fake upstream has received.
#[derive(Debug, Default)]
struct TrafficLog {
    queries: Mutex<Vec<ReceivedQuery>>,
    connections: Mutex<usize>,
}

impl FakeUpstream {
    /// Starts a server on a free loopback port.
    ///
    /// # Errors
    ///
    /// Fails if no port is free for both UDP and TCP.
    pub async fn start(
        script: impl Fn(&ReceivedQuery) -> UpstreamAction + Send + Sync + 'static,
    ) -> anyhow::Result<Self> {
        Self::start_at(free_address(), script).await
    }

    /// Starts a server at `addr`, for example to replace one that was stopped.
    ///
    /// # Errors
    ///
    /// Fails if the address is in use.
    pub async fn start_at(
        addr: SocketAddr,
        script: impl Fn(&ReceivedQuery) -> UpstreamAction + Send + Sync + 'static,
    ) -> anyhow::Result<Self> {
        let udp = UdpSocket::bind(addr).await?;
        let tcp = TcpListener::bind(addr).await?;
        Ok(Self::run(udp, Some(tcp), addr, Arc::new(script)))
    }

    /// Starts a server that refuses TCP connections.
    ///
    /// # Errors
    ///
    /// If there is no free port.
    pub async fn start_udp_only(
        script: impl Fn(&ReceivedQuery) -> UpstreamAction + Send + Sync + 'static,
    ) -> anyhow::Result<Self> {
        let udp = UdpSocket::bind(free_address()).await?;
        let addr = udp.local_addr()?;
        Ok(Self::run(udp, None, addr, Arc::new(script)))
    }

    /// Starts a server that answers every query with the A record 192.0.2.1 and a TTL of 60 s.
    ///
    /// # Errors
    ///
    /// As [`Self::start`].
    pub async fn answering() -> anyhow::Result<Self> {
        Self::start(|query| ReplyBuilder::to(query).a([192, 0, 2, 1], 60).send()).await
    }

    /// Starts a server that never responds.
    ///
    /// # Errors
    ///
    /// As [`Self::start`].
    pub async fn black_hole() -> anyhow::Result<Self> {
        Self::start(|_| UpstreamAction::Drop).await
    }

    fn run(
        udp: UdpSocket,
        tcp: Option<TcpListener>,
        addr: SocketAddr,
        script: Arc<UpstreamScript>,
    ) -> Self {
        let token = CancellationToken::new();
        let tracker = TaskTracker::new();
        let log = Arc::new(TrafficLog::default());
        let server = FakeUpstreamTasks {
            script,
            log: Arc::clone(&log),
            token: token.clone(),
            tracker: tracker.clone(),
        };
        tracker.spawn(server.clone().udp(Arc::new(udp)));
        if let Some(tcp) = tcp {
            tracker.spawn(server.tcp(tcp));
        }
        Self {
            addr,
            log,
            _cancel_on_drop: token.clone().drop_guard(),
            token,
            tracker,
        }
    }

    /// Returns the listen address.
    pub fn addr(&self) -> SocketAddr {
        self.addr
    }

    /// Stops the server and waits until its ports are closed.
    pub async fn stop(self) {
        self.token.cancel();
        self.tracker.close();
        self.tracker.wait().await;
    }

    /// Returns the queries received so far.
    pub fn queries(&self) -> Vec<ReceivedQuery> {
        self.log.queries.lock().clone()
    }

    /// Returns the number of queries received.
    pub fn count(&self) -> usize {
        self.log.queries.lock().len()
    }

    /// Returns the number of queries received, excluding `. NS` health probes.
    pub fn count_without_probes(&self) -> usize {
        self.log
            .queries
            .lock()
            .iter()
            .filter(|q| !q.is_probe())
            .count()
    }

    /// Returns the number of TCP connections accepted.
    pub fn connections(&self) -> usize {
        *self.log.connections.lock()
    }
}

impl ReceivedQuery {
    /// Returns whether this query is the default health probe, `. NS`.
    pub fn is_probe(&self) -> bool {
        self.qtype == Rtype::NS && self.qname.as_wire() == [0]
    }
}

impl TrafficLog {
    /// Parses and records a query. Returns `None` if the message is not a valid query.
    fn add(&self, message: &[u8], source: SocketAddr, tcp: bool) -> Option<ReceivedQuery> {
        let query = Query::read(message).ok()?;
        let mut queries = self.queries.lock();
        let received = ReceivedQuery {
            id: query.id,
            flags: query.flags,
            qname: query.qname,
            qtype: query.qtype,
            question: query.question.to_vec(),
            edns_payload: query.edns.map(|edns| edns.udp_payload),
            dnssec_ok: query.dnssec_ok(),
            options: query
                .edns
                .iter()
                .flat_map(|edns| edns.options.iter())
                .map(|(code, data)| (code, data.to_vec()))
                .collect(),
            keepalive: query
                .edns
                .and_then(|edns| edns.options.find(OPTION_TCP_KEEPALIVE))
                .map(<[u8]>::to_vec),
            tcp,
            source,
            index: queries.len(),
        };
        queries.push(received.clone());
        Some(received)
    }
}

/// The state shared by the tasks of a fake upstream.
#[derive(Clone)]
struct FakeUpstreamTasks {
    script: Arc<UpstreamScript>,
    log: Arc<TrafficLog>,
    token: CancellationToken,
    tracker: TaskTracker,
}

impl FakeUpstreamTasks {
    /// Serves datagrams.
    async fn udp(self, socket: Arc<UdpSocket>) {
        let mut buffer = vec![0; 4096];
        loop {
            let received = tokio::select! {
                () = self.token.cancelled() => return,
                received = socket.recv_from(&mut buffer) => received,
            };
            // An error here comes from an ICMP message about an earlier reply.
            let Ok((length, source)) = received else {
                continue;
            };
            let message = buffer.get(..length).unwrap_or_default();
            let Some(query) = self.log.add(message, source, false) else {
                continue;
            };
            let action = (self.script)(&query);
            let socket = Arc::clone(&socket);
            let token = self.token.clone();
            self.tracker.spawn(async move {
                let mut steps = Vec::new();
                flatten(action, Duration::ZERO, &mut steps);
                for (after, step) in steps {
                    tokio::select! {
                        () = token.cancelled() => return,
                        () = tokio::time::sleep(after) => {}
                    }
                    match step {
                        ActionStep::Message(octets) | ActionStep::Octets(octets) => {
                            socket.send_to(&octets, source).await.ok();
                        }
                        ActionStep::From(addr, octets) => {
                            if let Ok(other) = UdpSocket::bind(addr).await {
                                other.send_to(&octets, source).await.ok();
                            }
                        }
                        ActionStep::Close => {}
                    }
                }
            });
        }
    }

    /// Accepts connections.
    async fn tcp(self, listener: TcpListener) {
        loop {
            let accepted = tokio::select! {
                () = self.token.cancelled() => return,
                accepted = listener.accept() => accepted,
            };
            if let Ok((stream, source)) = accepted {
                *self.log.connections.lock() += 1;
                let server = self.clone();
                self.tracker.spawn(async move {
                    tokio::select! {
                        () = server.token.cancelled() => {}
                        _ = server.connection(stream, source) => {}
                    }
                });
            }
        }
    }

    /// Serves one connection, one query after another.
    async fn connection(&self, mut stream: TcpStream, source: SocketAddr) -> std::io::Result<()> {
        loop {
            let length = stream.read_u16().await?;
            let mut message = vec![0; usize::from(length)];
            stream.read_exact(&mut message).await?;
            let Some(query) = self.log.add(&message, source, true) else {
                return Ok(());
            };
            let mut steps = Vec::new();
            flatten((self.script)(&query), Duration::ZERO, &mut steps);
            for (after, step) in steps {
                tokio::time::sleep(after).await;
                match step {
                    ActionStep::Message(message) => {
                        let length = u16::try_from(message.len()).unwrap_or(u16::MAX);
                        // Use a single write, or Nagle's algorithm would delay the second until the
                        // first is acknowledged.
                        let framed = [&length.to_be_bytes()[..], &message].concat();
                        stream.write_all(&framed).await?;
                    }
                    ActionStep::Octets(octets) => stream.write_all(&octets).await?,
                    ActionStep::From(..) => {}
                    ActionStep::Close => return Ok(()),
                }
            }
        }
    }
}

/// One step of a flattened `UpstreamAction`.
enum ActionStep {
    Message(Vec<u8>),
    /// Send raw bytes.
    Octets(Vec<u8>),
    /// Send a datagram from another address.
    From(SocketAddr, Vec<u8>),
    Close,
}

/// Flattens an action into steps, each with the delay that precedes it.
fn flatten(action: UpstreamAction, after: Duration, out: &mut Vec<(Duration, ActionStep)>) {
    match action {
        UpstreamAction::Send(message) => out.push((after, ActionStep::Message(message))),
        UpstreamAction::SendFrom(addr, message) => {
            out.push((after, ActionStep::From(addr, message)));
        }
        UpstreamAction::Octets(octets) => out.push((after, ActionStep::Octets(octets))),
        UpstreamAction::After(more, action) => flatten(*action, after + more, out),
        UpstreamAction::Each(actions) => {
            let mut after = after;
            for action in actions {
                flatten(action, after, out);
                after = Duration::ZERO;
            }
        }
        UpstreamAction::Close => out.push((after, ActionStep::Close)),
        UpstreamAction::Drop => {}
    }
}

#[cfg(test)]
mod tests {
    use portolan_proto::Message;

    use super::*;

    #[tokio::test]
    async fn it_answers_over_both_transports_and_counts() {
        let upstream = FakeUpstream::answering().await.unwrap();
        let query = b"\0\x07\x01\0\0\x01\0\0\0\0\0\0\x01a\0\0\x01\0\x01";

        let udp = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        udp.send_to(query, upstream.addr()).await.unwrap();
        let mut buffer = [0; 512];
        let length = udp.recv(&mut buffer).await.unwrap();
        let message = Message::parse(buffer[..length].to_vec()).unwrap();
        assert_eq!(message.id(), 7);
        assert_eq!(message.records().next().unwrap().rdata(), [192, 0, 2, 1]);

        let mut tcp = TcpStream::connect(upstream.addr()).await.unwrap();
        tcp.write_u16(19).await.unwrap();
        tcp.write_all(query).await.unwrap();
        let length = tcp.read_u16().await.unwrap();
        let mut answer = vec![0; usize::from(length)];
        tcp.read_exact(&mut answer).await.unwrap();
        assert_eq!(answer, buffer[..answer.len()]);

        assert_eq!(upstream.count(), 2);
        assert_eq!(upstream.connections(), 1);
        let transports: Vec<bool> = upstream.queries().iter().map(|query| query.tcp).collect();
        assert_eq!(transports, [false, true]);
    }
}
