//! The UDP sockets of the query runtime to one upstream, some of which are used
//! again ([`crate::upstream::udp::idle`]). A query that is repeated has a new
//! one in any case.

use std::io;
use std::net::SocketAddr;
use std::net::UdpSocket;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering;

use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::time::Instant;
use tokio::time::timeout_at;

use crate::sockets::SocketRegistration;
use crate::sockets::SocketRegistry;
use crate::upstream::error::ExchangeErrorKind;
use crate::upstream::exchange::UpstreamEndpoints;
use crate::upstream::udp::idle::IdleSockets;
use crate::upstream::udp::idle::ReusableSocket;

/// Events that a socket waits for: datagrams and ICMP errors. Not that it may send
/// again, which would wake it after every datagram that leaves.
const INTEREST: Interest = Interest::READABLE.add(Interest::ERROR);

/// Octets of a datagram that are read. More than is offered, for an upstream
/// that does not care.
const RECEIVE_BUFFER_SIZE: usize = 4096;

/// The sockets to one upstream.
#[derive(Debug)]
pub(crate) struct UdpSocketPool {
    /// The address of the upstream, and the one to send from.
    link: UpstreamEndpoints,
    /// Where open sockets are registered.
    sockets: SocketRegistry,
    /// The idle sockets.
    idle: Mutex<IdleSockets<AsyncUpstreamSocket>>,
    /// How often all sockets that were open have been made invalid.
    invalidations: AtomicU64,
}

/// A socket that is connected to an upstream.
#[derive(Debug)]
pub(crate) struct ConnectedSocket {
    /// The socket, which does not block.
    pub(crate) io: UdpSocket,
    /// When it was opened.
    pub(crate) opened: Instant,
    /// Queries that it was used for.
    pub(crate) uses: u32,
    /// Registers the socket while it is open: a later field is dropped later.
    /// Boxed, as nobody reads it meanwhile.
    pub(crate) registration: Box<SocketRegistration>,
}

/// A connected socket, for the query runtime.
#[derive(Debug)]
pub(crate) struct AsyncUpstreamSocket {
    /// The socket.
    io: AsyncFd<UdpSocket>,
    /// The local address.
    pub(crate) local: SocketAddr,
    /// When it was opened.
    opened: Instant,
    /// Queries that it was used for.
    uses: u32,
    /// Registers the socket while it is open: a later field is dropped later.
    _registration: Box<SocketRegistration>,
}

// === impl SocketPool ===

impl UdpSocketPool {
    /// No sockets yet.
    pub(crate) fn new(link: UpstreamEndpoints, sockets: SocketRegistry) -> Self {
        Self {
            link,
            sockets,
            idle: Mutex::default(),
            invalidations: AtomicU64::new(0),
        }
    }

    /// The upstream.
    pub(crate) fn peer(&self) -> SocketAddr {
        self.link.peer
    }

    /// Opens a socket for the query runtime.
    pub(crate) fn open(&self) -> io::Result<AsyncUpstreamSocket> {
        AsyncUpstreamSocket::new(self.connect()?)
    }

    /// Opens a socket on a port of the system's choice, which is random.
    pub(crate) fn connect(&self) -> io::Result<ConnectedSocket> {
        let io = UdpSocket::bind(self.link.local())?;
        io.set_nonblocking(true)?;
        io.connect(self.link.peer)?;
        let local = io.local_addr()?;
        Ok(ConnectedSocket {
            io,
            opened: Instant::now(),
            uses: 0,
            registration: Box::new(self.sockets.register(local)),
        })
    }

    /// Sends a query from an idle socket, if there is one that can.
    pub(crate) fn reuse(&self, query: &[u8]) -> Option<AsyncUpstreamSocket> {
        let chosen = self.lock().choose(Instant::now());
        let mut socket = chosen?.ok()?;
        (socket.is_untouched() && socket.send(query).is_ok()).then_some(socket)
    }

    /// Takes back a socket that has had its answer.
    pub(crate) fn put_back(&self, socket: AsyncUpstreamSocket) {
        let closed = self
            .lock()
            .put_back(socket, Instant::now(), self.sockets.has_room());
        // Closed without the lock.
        drop(closed);
    }

    /// Closes a socket that failed. If it was used before, all that are open are
    /// invalid.
    pub(crate) fn fail(&self, socket: AsyncUpstreamSocket) {
        if socket.is_reused() {
            self.invalidate();
        }
    }

    /// Makes all sockets invalid that were opened up to now, those of lanes too.
    pub(crate) fn invalidate(&self) {
        self.invalidations.fetch_add(1, Ordering::Relaxed);
        self.lock().invalidate(Instant::now());
    }

    /// How often [`Self::invalidate`] was called. Lanes compare it.
    pub(crate) fn invalidations(&self) -> u64 {
        self.invalidations.load(Ordering::Relaxed)
    }

    /// Closes idle sockets that are not to be used again.
    pub(crate) async fn sweep_idle(&self) {
        let close = || {
            let invalid = self.lock().pop_invalid(Instant::now());
            invalid.is_some()
        };
        while close() {
            // There may be many sockets, and queries are not to wait for them.
            tokio::task::yield_now().await;
        }
    }

    /// The idle sockets.
    fn lock(&self) -> MutexGuard<'_, IdleSockets<AsyncUpstreamSocket>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

// === impl AsyncSocket ===

impl AsyncUpstreamSocket {
    /// Takes over a connected socket.
    pub(crate) fn new(connected: ConnectedSocket) -> io::Result<Self> {
        let ConnectedSocket {
            io,
            opened,
            uses,
            registration,
        } = connected;
        #[expect(
            deprecated,
            reason = "its successor is unsafe, for types that lie about their descriptor"
        )]
        let io = AsyncFd::with_interest(io, INTEREST)?;
        Ok(Self {
            io,
            local: registration.local(),
            opened,
            uses,
            _registration: registration,
        })
    }

    /// Whether it was used for another query before.
    pub(crate) fn is_reused(&self) -> bool {
        self.uses > 1
    }

    /// Sends a query.
    pub(crate) fn send(&mut self, query: &[u8]) -> io::Result<()> {
        self.uses += 1;
        self.io.get_ref().send(query).map(drop)
    }

    /// Hands each datagram to `read` until that returns something, until
    /// `deadline`.
    pub(crate) async fn receive<T>(
        &self,
        deadline: Instant,
        mut read: impl FnMut(&[u8]) -> Option<T>,
    ) -> Result<T, ExchangeErrorKind> {
        let received = async {
            loop {
                let receive = |socket: &UdpSocket| {
                    // On the stack, and not while the query waits.
                    let mut buffer = [0; RECEIVE_BUFFER_SIZE];
                    let length = socket.recv(&mut buffer)?;
                    Ok(read(buffer.get(..length).unwrap_or_default()))
                };
                if let Some(done) = self.io.async_io(INTEREST, receive).await? {
                    return Ok(done);
                }
                tracing::trace!(plugin = "forward", from = %self.local, "stray datagram ignored");
            }
        };
        match timeout_at(deadline, received).await {
            Ok(received) => received.map_err(|error: io::Error| error.into()),
            Err(_) => Err(ExchangeErrorKind::Timeout),
        }
    }

    /// Whether nothing has come since the answer, neither a datagram nor an
    /// error.
    fn is_untouched(&self) -> bool {
        // The socket counts as readable from the answer on, so that this does
        // ask the system.
        let peeked = self
            .io
            .try_io(Interest::READABLE, |socket| socket.recv(&mut []));
        peeked.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
    }
}

impl ReusableSocket for AsyncUpstreamSocket {
    fn opened(&self) -> Instant {
        self.opened
    }

    fn uses(&self) -> u32 {
        self.uses
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;
    use std::time::Duration;

    use super::*;
    use crate::sockets::SocketBudget;
    use crate::upstream::udp::idle::MAX_AGE;
    use crate::upstream::udp::idle::MAX_USES;

    #[tokio::test]
    async fn ports_are_reused_only_after_many_others_and_a_limited_number_of_times() {
        /// Enough to use sockets up.
        const QUERIES: usize = 20_000;
        let upstream = ManualUpstream::new();
        let pool = upstream.pool(1 << 20);
        let mut last = HashMap::new();
        let mut uses: HashMap<u16, u32> = HashMap::new();
        for number in 0..QUERIES {
            let port = upstream.round_trip(&pool).await;
            if let Some(before) = last.insert(port, number) {
                // Where the system gives a port again that was closed, that
                // is by chance; here it has thousands to choose from.
                assert!(
                    number - before >= TEST_MIN_IDLE / 2,
                    "{port}: {before}, {number}"
                );
            }
            *uses.entry(port).or_default() += 1;
        }
        let most = uses.values().max().copied().unwrap();
        assert!((MAX_USES / 2..=2 * MAX_USES).contains(&most), "{most}");
        assert!(uses.len() > QUERIES / MAX_USES as usize, "{}", uses.len());
    }

    #[tokio::test]
    async fn without_descriptors_every_query_has_a_new_socket() {
        let upstream = ManualUpstream::new();
        let pool = upstream.pool(64);
        for _ in 0..2 * TEST_MIN_IDLE {
            upstream.round_trip(&pool).await;
        }
        assert!(pool.lock().is_empty());
    }

    #[tokio::test]
    async fn a_socket_that_received_data_while_idle_is_not_reused() {
        let upstream = ManualUpstream::new();
        let pool = upstream.pool(1 << 20);
        let ports = upstream.fill(&pool).await;
        for port in ports {
            upstream
                .socket
                .send_to(b"guess", SocketAddr::from(([127, 0, 0, 1], port)))
                .unwrap();
        }
        assert!(pool.reuse(b"query").is_none());
    }

    #[tokio::test]
    async fn a_socket_with_an_error_is_not_used() {
        let upstream = ManualUpstream::new();
        let pool = upstream.pool(1 << 20);
        upstream.fill(&pool).await;
        drop(upstream);
        for socket in pool.lock().iter_mut() {
            socket.send(b"nobody is there").unwrap();
        }
        assert!(pool.reuse(b"query").is_none());
    }

    #[tokio::test]
    async fn sockets_opened_before_a_failure_are_not_reused() {
        let upstream = ManualUpstream::new();
        let pool = upstream.pool(1 << 20);
        upstream.fill(&pool).await;
        upstream.fill(&pool).await;
        let failed = pool.reuse(b"query").unwrap();
        upstream.socket.recv_from(&mut []).unwrap();
        pool.fail(failed);
        assert!(pool.reuse(b"query").is_none());
        pool.sweep_idle().await;
        assert!(pool.lock().is_empty());
        // Those that were opened since are as good as any.
        upstream.fill(&pool).await;
        assert!(pool.reuse(b"query").is_some());
    }

    #[tokio::test]
    async fn a_failure_of_a_new_socket_does_not_invalidate_others() {
        let upstream = ManualUpstream::new();
        let pool = upstream.pool(1 << 20);
        upstream.fill(&pool).await;
        pool.fail(pool.open().unwrap());
        assert!(pool.reuse(b"query").is_some());
    }

    #[tokio::test]
    async fn old_sockets_are_closed() {
        let upstream = ManualUpstream::new();
        let pool = upstream.pool(1 << 20);
        upstream.fill(&pool).await;
        tokio::time::pause();
        tokio::time::advance(MAX_AGE).await;
        assert!(pool.reuse(b"query").is_none());
        pool.sweep_idle().await;
        assert!(pool.lock().is_empty());
    }

    #[tokio::test]
    async fn a_refusal_is_reported_immediately() {
        let upstream = ManualUpstream::new();
        let pool = upstream.pool(64);
        drop(upstream);
        let mut socket = pool.open().unwrap();
        socket.send(b"query").unwrap();
        let deadline = Instant::now() + Duration::from_secs(60);
        let refused = socket.receive(deadline, |_| Some(())).await.unwrap_err();
        assert_eq!(refused.to_string(), "connection refused");
    }

    #[tokio::test]
    async fn stray_datagrams_are_ignored_until_the_deadline() {
        let upstream = ManualUpstream::new();
        let pool = upstream.pool(64);
        let mut socket = pool.open().unwrap();
        socket.send(b"query").unwrap();
        for text in [&b"stray"[..], b"stray", b"answer"] {
            upstream.socket.send_to(text, socket.local).unwrap();
        }
        let read = |datagram: &[u8]| (datagram == b"answer").then_some(());
        let deadline = Instant::now() + Duration::from_secs(5);
        socket.receive(deadline, read).await.unwrap();
        let deadline = Instant::now() + Duration::from_millis(20);
        let late = socket.receive(deadline, read).await;
        assert!(matches!(late, Err(ExchangeErrorKind::Timeout)), "{late:?}");
    }

    /// As many idle sockets are chosen from here.
    const TEST_MIN_IDLE: usize = 32;

    /// An upstream that answers when it is told to.
    struct ManualUpstream {
        /// Its socket.
        socket: UdpSocket,
    }

    impl ManualUpstream {
        /// On a port of its own.
        fn new() -> Self {
            let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
            Self { socket }
        }

        /// A pool of sockets to it, in a process with so many descriptors.
        fn pool(&self, descriptors: u64) -> UdpSocketPool {
            let link = UpstreamEndpoints {
                peer: self.socket.local_addr().unwrap(),
                source: None,
            };
            let budget = SocketBudget::from_limits(descriptors, u64::MAX, 1);
            UdpSocketPool {
                idle: Mutex::new(IdleSockets::with_bounds(TEST_MIN_IDLE, TEST_MIN_IDLE / 2)),
                ..UdpSocketPool::new(link, SocketRegistry::new(budget))
            }
        }

        /// Has a query answered. Gives the port that it came from.
        async fn round_trip(&self, pool: &UdpSocketPool) -> u16 {
            let socket = pool.reuse(b"query").unwrap_or_else(|| {
                let mut socket = pool.open().unwrap();
                socket.send(b"query").unwrap();
                socket
            });
            self.answer(pool, socket).await
        }

        /// Answers the query of a socket, which goes back.
        async fn answer(&self, pool: &UdpSocketPool, socket: AsyncUpstreamSocket) -> u16 {
            let (_, client) = self.socket.recv_from(&mut [0; 16]).unwrap();
            assert_eq!(client, socket.local);
            self.socket.send_to(b"answer", client).unwrap();
            let deadline = Instant::now() + Duration::from_secs(5);
            let read = |datagram: &[u8]| (datagram == b"answer").then_some(());
            socket.receive(deadline, read).await.unwrap();
            pool.put_back(socket);
            client.port()
        }

        /// Has enough idle sockets to choose from. Gives the ports of all.
        async fn fill(&self, pool: &UdpSocketPool) -> Vec<u16> {
            let mut ports = Vec::new();
            for _ in 0..TEST_MIN_IDLE {
                let mut socket = pool.open().unwrap();
                socket.send(b"query").unwrap();
                ports.push(self.answer(pool, socket).await);
            }
            ports
        }
    }
}
