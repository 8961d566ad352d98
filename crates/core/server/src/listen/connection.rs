//! State shared by connections of all transports: registration among the open connections, and the
//! handling of one message.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use arc_swap::ArcSwap;
use portolan_proto::{Name, OPTION_PADDING, Query, Rtype, pad};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::oneshot;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::clock::now;
use crate::listen::connections::{
    BufferReservation, BufferedByteCounters, ConnectionBufferKind, ConnectionQuota,
    ConnectionRegistry,
};
use crate::listen::handshakes;
use crate::listen::handshakes::HandshakeLimiter;
use crate::pipeline::handle;
use crate::pipeline::handle::MessageDisposition;
use crate::pipeline::pending::PendingQuery;
use crate::pipeline::pending_update::PendingUpdate;
use crate::pipeline::queries::QueryRunner;
use crate::pipeline::received::{ReceivedMessage, ServerState};
use crate::{ClientLimits, ListenAddr, ListenerRouting, ListenerSettings, ServedZones};

/// The maximum time that a zone transfer request waits for a current version of its zone.
const ZONE_VERSION_TIMEOUT: Duration = Duration::from_secs(4);

/// The state shared by all connections of one listener.
pub(crate) struct ListenerContext {
    pub(crate) addr: ListenAddr,
    /// The listener's `server` label in metrics.
    pub(crate) label: String,
    /// The routes from zones to server blocks, replaced on reload.
    pub(crate) routing: Arc<ArcSwap<ListenerRouting>>,
    pub(crate) shared: Arc<ServerState>,
    /// The runner of queries that wait for upstreams.
    pub(crate) queries: Arc<QueryRunner>,
    pub(crate) connections: Arc<ConnectionRegistry>,
    /// The limiter of TLS handshakes in progress.
    pub(crate) handshakes: Arc<HandshakeLimiter>,
    pub(crate) limits: ClientLimits,
    /// Cancelled to stop the listener.
    pub(crate) stop: CancellationToken,
}

/// A client connection. It is registered as open until it is dropped.
pub(crate) struct ClientConnection {
    pub(crate) listener: Arc<ListenerContext>,
    /// The listener's settings at the time the connection was opened.
    pub(crate) settings: ListenerSettings,
    /// The connection's key in the registry of open connections.
    id: u64,
    pub(crate) client: SocketAddr,
    pub(crate) local: SocketAddr,
    pub(crate) limits: ClientLimits,
    /// The bytes currently buffered for this connection.
    pub(crate) buffered: Arc<BufferedByteCounters>,
    /// Cancelled to close the connection.
    pub(crate) close: CancellationToken,
}

/// A byte stream of any kind, so that each protocol is compiled once.
pub(crate) trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for T {}

impl ClientConnection {
    /// Registers a new connection, which may evict an idle one.
    pub(crate) fn open(
        listener: &Arc<ListenerContext>,
        client: SocketAddr,
        local: SocketAddr,
    ) -> Self {
        let client = canonical(client);
        let local = canonical(local);
        let close = listener.stop.child_token();
        let buffered = Arc::<BufferedByteCounters>::default();
        let settings = listener.routing.load().settings().clone();
        let transport = listener.addr.transport();
        let connections = &listener.connections;
        Self {
            listener: Arc::clone(listener),
            id: connections.add(client.ip(), Arc::clone(&buffered), close.clone(), now()),
            limits: listener.limits.with_overrides(settings.timeouts, transport),
            settings,
            client,
            local,
            buffered,
            close,
        }
    }

    /// Applies the per-listener and per-client limits to the connection. `proxied_client` is the
    /// client address from a PROXY protocol header, if any.
    pub(crate) fn admit(&mut self, proxied_client: Option<SocketAddr>) {
        self.client = proxied_client.unwrap_or(self.client);
        let max = self.settings.max_connections;
        let quota = ConnectionQuota {
            listener: self.listener.addr,
            per_listener: max.map_or(usize::MAX, |max| max.get() as usize),
            is_encrypted: self.settings.tls.is_some(),
        };
        self.listener
            .connections
            .admit(self.id, self.client.ip(), quota);
    }

    /// Waits for a TLS handshake. Returns `None` if the connection is closed, or if the handshake
    /// fails or times out, which is counted in the metrics.
    pub(crate) async fn handshake<T>(
        &self,
        handshake: impl Future<Output = io::Result<T>>,
    ) -> Option<T> {
        let result = self
            .close
            .run_until_cancelled(timeout(handshakes::HANDSHAKE_TIMEOUT, handshake))
            .await?
            .unwrap_or_else(|elapsed| Err(elapsed.into()));
        let client = self.client.ip();
        let failures = &self.listener.shared.client_failures;
        match &result {
            Ok(_) => failures.on_success(client, now()),
            Err(error) => {
                let families = &self.listener.shared.families;
                families.listeners.handshakes_failed.inc();
                tracing::debug!(client = %self.client, %error, "TLS handshake failed");
                if let Some(problem) = handshakes::problem(client, error) {
                    failures.on_failure(problem, now());
                }
            }
        }
        result.ok()
    }

    /// Delays a transfer request for a zone that has no version yet, or none with its latest
    /// dynamic update.
    ///
    /// The version usually exists within a second, whereas a secondary that gets SERVFAIL may not
    /// try again for minutes.
    pub(crate) async fn await_zone_version(&self, message: &[u8]) {
        if let Some((zones, apex)) = self.requested_zone(message) {
            drop(timeout(ZONE_VERSION_TIMEOUT, zones.wait_for_version(&apex)).await);
        }
    }

    /// Returns the zones of the server block, and the apex of the zone that `message` asks
    /// to transfer. Returns `None` unless it is a transfer request for a served zone.
    fn requested_zone(&self, message: &[u8]) -> Option<(ServedZones, Name)> {
        let query = Query::read(message)
            .ok()
            .filter(|query| matches!(query.qtype, Rtype::AXFR | Rtype::IXFR))?;
        let routing = self.listener.routing.load();
        let received = self.received(message, self.client);
        let (_, block) = routing.find(&received.request(&query))?;
        let zones = &block.transfer_handler_for(&query)?.zones;
        let apex = query.qname.to_name();
        let is_served = zones.current().zone(&apex).is_some();
        is_served.then(|| (zones.clone(), apex))
    }

    fn received<'m>(&self, message: &'m [u8], client: SocketAddr) -> ReceivedMessage<'m> {
        let now = now();
        ReceivedMessage {
            message,
            client,
            local: self.local,
            transport: self.listener.addr.transport(),
            tcp_idle: u16::try_from(self.limits.idle.as_millis() / 100).unwrap_or(u16::MAX),
            now,
            snapshot_time: now,
            aliases: 0,
            is_signed: false,
            has_awaited_client: false,
        }
    }

    /// Handles a message from `client` as far as possible without an upstream. Returns the next
    /// step and the response buffer.
    pub(crate) fn handle(
        &self,
        message: &[u8],
        client: SocketAddr,
    ) -> (MessageDisposition, Vec<u8>) {
        let ListenerContext {
            shared,
            routing,
            connections,
            ..
        } = &*self.listener;
        let received = self.received(message, client);
        connections.touch(self.id, received.now);
        let routing = routing.load();
        let snapshot = shared.table.load();
        let mut out = Vec::with_capacity(512);
        let disposition = handle::handle(
            shared, &routing, &snapshot, &received, &mut out, &mut None, None,
        );
        (disposition, out)
    }

    /// Waits for the response to a query that needs an upstream. Returns `None` if there is no
    /// response to send.
    pub(crate) async fn resolve(&self, pending: Box<PendingQuery>) -> Option<Vec<u8>> {
        let (respond, response) = oneshot::channel();
        let ListenerContext {
            queries, shared, ..
        } = &*self.listener;
        // The client may have disconnected.
        queries.spawn(shared, pending, None, |out| {
            drop(respond.send(out.to_vec()));
        });
        response.await.ok()
    }

    /// Waits for the response to an update, which is finished and logged even if the client
    /// disconnects.
    pub(crate) async fn await_update(&self, update: Box<PendingUpdate>) -> Option<Vec<u8>> {
        let (sender, response) = oneshot::channel();
        self.listener
            .queries
            .spawn_update(update, |out| drop(sender.send(out.to_vec())));
        response.await.ok()
    }

    /// Returns whether to pad the response to `message`: only on encrypted transports, and only if
    /// the client padded its query (RFC 7830 §4, §6).
    pub(crate) fn should_pad(&self, message: &[u8]) -> bool {
        self.listener.addr.transport().is_encrypted() && has_option(message, OPTION_PADDING)
    }

    /// Charges `octets` of buffer memory to the connection until the returned reservation is
    /// dropped.
    pub(crate) fn reserve(&self, kind: ConnectionBufferKind, octets: usize) -> BufferReservation {
        let mut reservation =
            BufferReservation::new(kind, &self.buffered, &self.listener.connections);
        reservation.set(octets);
        reservation
    }

    /// Returns the number of response octets that the client has not read yet.
    pub(crate) fn unsent(&self) -> usize {
        self.buffered
            .counter(ConnectionBufferKind::Unsent)
            .load(Ordering::Relaxed)
    }

    /// Waits until evicted connections have released their response buffers, which they do as soon
    /// as their tasks run. No more responses may be buffered until then.
    pub(crate) async fn wait_for_buffer_space(&self) {
        while self
            .listener
            .connections
            .is_over_limit(ConnectionBufferKind::Unsent)
            && !self.close.is_cancelled()
        {
            tokio::task::yield_now().await;
        }
    }

    /// Gives the client a limited time to read the remaining responses. An evicted connection
    /// closes immediately, because many slow clients could otherwise exceed the memory limit.
    pub(crate) async fn finish(&self, writing: impl Future) {
        let evicted = async {
            self.close.cancelled().await;
            if self.listener.stop.is_cancelled() {
                std::future::pending::<()>().await;
            }
        };
        tokio::select! {
            biased;
            () = evicted => {}
            _ = timeout(self.limits.finish, writing) => {}
        }
    }
}

impl Drop for ClientConnection {
    fn drop(&mut self) {
        self.listener.connections.remove(self.id);
    }
}

/// Returns whether the query `message` contains the EDNS option with this code.
pub(crate) fn has_option(message: &[u8], option: u16) -> bool {
    let edns = Query::read(message).ok().and_then(|query| query.edns);
    edns.is_some_and(|edns| edns.options.find(option).is_some())
}

/// Returns `response`, with EDNS padding added if `is_padded` is set.
pub(crate) fn padded(mut response: Vec<u8>, is_padded: bool) -> Vec<u8> {
    if is_padded {
        pad(&mut response, PADDING_BLOCK);
    }
    response
}

/// Returns `response` with its length prefix, so that both go out in one write (RFC 7766 §8).
pub(crate) fn framed(response: &[u8]) -> Vec<u8> {
    match u16::try_from(response.len()) {
        Ok(length) => [&length.to_be_bytes(), response].concat(),
        // Unreachable: no size limit allows a response this long.
        Err(_) => Vec::new(),
    }
}

/// Converts an IPv4-mapped IPv6 address from a dual-stack socket to plain IPv4.
fn canonical(addr: SocketAddr) -> SocketAddr {
    SocketAddr::new(addr.ip().to_canonical(), addr.port())
}

/// The block size for response padding, in octets (RFC 8467 §4.1).
const PADDING_BLOCK: u16 = 468;
