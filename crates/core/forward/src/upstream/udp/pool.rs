//! The query runtime's pool of UDP sockets to one upstream, some of which are reused
//! ([`crate::upstream::udp::idle`]). A repeated query always gets a new socket.

use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::time::{Instant, timeout_at};

use crate::sockets::{SocketRegistration, SocketRegistry};
use crate::upstream::error::ExchangeErrorKind;
use crate::upstream::exchange::UpstreamEndpoints;
use crate::upstream::udp::idle::{ChosenSocket, IdleSockets, ReusableSocket};

/// The events that a socket waits for: datagrams and ICMP errors. Writability is left out, because
/// it would cause a wakeup after every send.
const INTEREST: Interest = Interest::READABLE.add(Interest::ERROR);

/// The size of the receive buffer. It exceeds the advertised payload size, for upstreams that
/// ignore that.
const RECEIVE_BUFFER_SIZE: usize = 4096;

/// The pool of UDP sockets to one upstream for queries that run as async tasks.
#[derive(Debug)]
pub(crate) struct UdpSocketPool {
    link: UpstreamEndpoints,
    sockets: SocketRegistry,
    idle: Mutex<IdleSockets<AsyncUpstreamSocket>>,
    /// The number of times that all open sockets have been marked as not reusable.
    invalidations: AtomicU64,
}

/// A non-blocking UDP socket that is connected to an upstream, with its age and use count.
#[derive(Debug)]
pub(crate) struct ConnectedSocket {
    pub(crate) io: UdpSocket,
    /// The time at which the socket was opened.
    pub(crate) opened: Instant,
    /// The number of queries sent on the socket.
    pub(crate) uses: u32,
    /// Keeps the socket in the `SocketRegistry`. Declared last so that it is dropped after the
    /// socket closes, and boxed because it is rarely read.
    pub(crate) registration: Box<SocketRegistration>,
}

/// A UDP socket that is connected to an upstream and registered with the tokio reactor.
#[derive(Debug)]
pub(crate) struct AsyncUpstreamSocket {
    io: AsyncFd<UdpSocket>,
    pub(crate) local: SocketAddr,
    /// The time at which the socket was opened.
    opened: Instant,
    /// The number of queries sent on the socket.
    uses: u32,
    /// Keeps the socket in the `SocketRegistry`. Declared last so that it is dropped after the
    /// socket closes.
    _registration: Box<SocketRegistration>,
}

impl UdpSocketPool {
    pub(crate) fn new(link: UpstreamEndpoints, sockets: SocketRegistry) -> Self {
        Self {
            link,
            sockets,
            idle: Mutex::default(),
            invalidations: AtomicU64::new(0),
        }
    }

    pub(crate) fn peer(&self) -> SocketAddr {
        self.link.peer
    }

    /// Opens a socket to the upstream and registers it with the tokio runtime.
    pub(crate) fn open(&self) -> io::Result<AsyncUpstreamSocket> {
        AsyncUpstreamSocket::new(self.connect()?)
    }

    /// Opens a socket on a random port that the kernel chooses.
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

    /// Sends a query from an idle socket. Returns `None` if no usable one is available.
    pub(crate) fn reuse(&self, query: &[u8]) -> Option<AsyncUpstreamSocket> {
        let chosen = self.idle.lock().choose(Instant::now());
        let ChosenSocket::Reusable(mut socket) = chosen? else {
            return None;
        };
        (socket.is_untouched() && socket.send(query).is_ok()).then_some(socket)
    }

    /// Returns a socket to the pool after it has received its answer.
    pub(crate) fn put_back(&self, socket: AsyncUpstreamSocket) {
        let closed = self
            .idle
            .lock()
            .put_back(socket, Instant::now(), self.sockets.has_room());
        // Close the socket after the lock is released.
        drop(closed);
    }

    /// Closes a socket that failed. If it was a reused one, invalidates all open sockets.
    pub(crate) fn fail(&self, socket: AsyncUpstreamSocket) {
        if socket.is_reused() {
            self.invalidate();
        }
    }

    /// Marks all currently open sockets to the upstream as not reusable, including those that UDP
    /// worker threads own.
    pub(crate) fn invalidate(&self) {
        self.invalidations.fetch_add(1, Ordering::Relaxed);
        self.idle.lock().invalidate(Instant::now());
    }

    /// Returns the number of calls to [`Self::invalidate`]. UDP worker threads watch it to learn
    /// when to discard their own sockets.
    pub(crate) fn invalidations(&self) -> u64 {
        self.invalidations.load(Ordering::Relaxed)
    }

    /// Closes the idle sockets that must not be reused.
    pub(crate) async fn sweep_idle(&self) {
        let close = || {
            let invalid = self.idle.lock().pop_invalid(Instant::now());
            invalid.is_some()
        };
        while close() {
            // There may be many sockets, so yield to avoid delaying queries.
            tokio::task::yield_now().await;
        }
    }
}

impl AsyncUpstreamSocket {
    /// Registers a connected socket with the runtime.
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

    /// Returns whether the socket was used for an earlier query.
    pub(crate) fn is_reused(&self) -> bool {
        self.uses > 1
    }

    pub(crate) fn send(&mut self, query: &[u8]) -> io::Result<()> {
        self.uses += 1;
        self.io.get_ref().send(query).map(drop)
    }

    /// Passes each datagram to `read` until that returns `Some`, or `deadline` passes.
    pub(crate) async fn receive<T>(
        &self,
        deadline: Instant,
        mut read: impl FnMut(&[u8]) -> Option<T>,
    ) -> Result<T, ExchangeErrorKind> {
        let received = async {
            loop {
                let receive = |socket: &UdpSocket| {
                    // The buffer is on the stack, so that it takes no memory while the query waits.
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

    /// Returns whether nothing has arrived since the last answer, neither a datagram nor an error.
    fn is_untouched(&self) -> bool {
        // tokio still considers the socket readable after the answer, so this does make the system
        // call.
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
    use crate::upstream::udp::idle::{MAX_AGE, MAX_USES};

    #[tokio::test]
    async fn ports_are_reused_only_after_many_others_and_a_limited_number_of_times() {
        /// Enough queries for sockets to reach `MAX_USES`.
        const QUERIES: usize = 20_000;
        let upstream = ManualUpstream::new();
        let pool = upstream.pool(1 << 20);
        let mut last = HashMap::new();
        let mut uses: HashMap<u16, u32> = HashMap::new();
        for number in 0..QUERIES {
            let port = upstream.round_trip(&pool).await;
            if let Some(before) = last.insert(port, number) {
                // The kernel may reassign a closed port by chance, but it has thousands to choose
                // from.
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
        assert!(pool.idle.lock().is_empty());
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
        for socket in pool.idle.lock().iter_mut() {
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
        assert!(pool.idle.lock().is_empty());
        // Sockets opened after the failure are reused normally.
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
        assert!(pool.idle.lock().is_empty());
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

    /// The minimum number of idle sockets in these tests.
    const TEST_MIN_IDLE: usize = 32;

    /// A fake upstream that answers only when the test calls it.
    struct ManualUpstream {
        socket: UdpSocket,
    }

    impl ManualUpstream {
        fn new() -> Self {
            let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
            Self { socket }
        }

        /// Creates a pool of sockets to this upstream, for a process with this many `descriptors`.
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

        /// Sends and answers one query, and returns its source port.
        async fn round_trip(&self, pool: &UdpSocketPool) -> u16 {
            let socket = pool.reuse(b"query").unwrap_or_else(|| {
                let mut socket = pool.open().unwrap();
                socket.send(b"query").unwrap();
                socket
            });
            self.answer(pool, socket).await
        }

        /// Answers the query of `socket`, returns the socket to the pool, and returns its port.
        async fn answer(&self, pool: &UdpSocketPool, socket: AsyncUpstreamSocket) -> u16 {
            let (_, client) = self.socket.recv_from(&mut [0; 16]).unwrap();
            assert_eq!(client, socket.local);
            self.socket.send_to(b"answer", client).unwrap();
            let deadline = Instant::now() + Duration::from_secs(5);
            socket
                .receive(deadline, |datagram| (datagram == b"answer").then_some(()))
                .await
                .unwrap();
            pool.put_back(socket);
            client.port()
        }

        /// Adds enough idle sockets to the pool to choose from, and returns their ports.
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
