//! What connections of all kinds have in common: their place among the open ones, and how a
//! message on them is answered.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use arc_swap::ArcSwap;
use portolan_proto::{Name, OPTION_PADDING, Query, Rtype, pad};
use portolan_zone::ZoneMap;
use tokio::io::AsyncRead;
use tokio::io::AsyncWrite;
use tokio::sync::{oneshot, watch};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::ClientLimits;
use crate::ListenAddr;
use crate::ListenerRouting;
use crate::ListenerSettings;
use crate::clock::now;
use crate::connections::BufferKind;
use crate::connections::BufferReservation;
use crate::connections::BufferedBytes;
use crate::connections::ConnectionQuota;
use crate::connections::ConnectionRegistry;
use crate::handle;
use crate::handle::HandleResult;
use crate::handshakes;
use crate::handshakes::HandshakeLimiter;
use crate::pending::PendingQuery;
use crate::queries::QueryRunner;
use crate::received::ReceivedMessage;
use crate::received::ServerState;

/// How long a transfer waits for the first version of its zone.
const FIRST_VERSION_TIMEOUT: Duration = Duration::from_secs(2);

/// What the connections of one listener share.
pub(crate) struct ListenerContext {
    /// Where it listens.
    pub(crate) addr: ListenAddr,
    /// What metrics call it.
    pub(crate) label: String,
    /// Which block answers.
    pub(crate) routing: Arc<ArcSwap<ListenerRouting>>,
    /// What all listeners share.
    pub(crate) shared: Arc<ServerState>,
    /// Where queries wait for upstreams.
    pub(crate) queries: Arc<QueryRunner>,
    /// Open connections.
    pub(crate) connections: Arc<ConnectionRegistry>,
    /// Handshakes that are being made.
    pub(crate) handshakes: Arc<HandshakeLimiter>,
    /// Bounds on clients.
    pub(crate) limits: ClientLimits,
    /// Ends the listener.
    pub(crate) stop: CancellationToken,
}

/// One connection. It counts as open until it is dropped.
pub(crate) struct ClientConnection {
    /// What it shares with the others.
    pub(crate) listener: Arc<ListenerContext>,
    /// The settings of the listener when it was opened.
    pub(crate) settings: ListenerSettings,
    /// Its number.
    id: u64,
    /// Address and port of the client.
    pub(crate) client: SocketAddr,
    /// Address and port of the server.
    pub(crate) local: SocketAddr,
    /// Bounds on what it may take.
    pub(crate) limits: ClientLimits,
    /// What is held for it.
    pub(crate) buffered: Arc<BufferedBytes>,
    /// Closes it.
    pub(crate) close: CancellationToken,
}

/// A byte stream of any kind, so that each protocol is compiled once.
pub(crate) trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for T {}

// === impl Connection ===

impl ClientConnection {
    /// Counts a new connection.
    pub(crate) fn open(
        listener: &Arc<ListenerContext>,
        client: SocketAddr,
        local: SocketAddr,
    ) -> Self {
        let (client, local) = (canonical(client), canonical(local));
        let (close, buffered) = (listener.stop.child_token(), Arc::<BufferedBytes>::default());
        let settings = listener.routing.load().settings().clone();
        let transport = listener.addr.scheme.transport();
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

    /// Counts it for its listener and its client: the one that a proxy has `told`, if any.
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

    /// Waits for a handshake; `None` if it fails or takes too long, which is counted.
    pub(crate) async fn handshake<T>(
        &self,
        handshake: impl Future<Output = io::Result<T>>,
    ) -> Option<T> {
        let result = timeout(handshakes::HANDSHAKE_TIMEOUT, handshake);
        let result = self.close.run_until_cancelled(result).await?;
        let result = result.unwrap_or_else(|elapsed| Err(elapsed.into()));
        if let Err(error) = &result {
            self.listener
                .shared
                .families
                .listeners
                .handshakes_failed
                .inc();
            tracing::debug!(client = %self.client, %error, "TLS handshake failed");
        }
        result.ok()
    }

    /// Delays a request to transfer a zone that is served but has no version yet.
    ///
    /// The first version usually follows within a second, whereas a secondary that gets SERVFAIL
    /// may not try again for minutes.
    pub(crate) async fn await_first_version(&self, message: &[u8]) {
        if let Some((mut versions, apex)) = self.requested_zone(message) {
            let first = versions.wait_for(|zones| zones.zone(&apex).is_some());
            drop(timeout(FIRST_VERSION_TIMEOUT, first).await);
        }
    }

    /// Returns the versions and the apex of the served zone that a message asks to transfer.
    fn requested_zone(&self, message: &[u8]) -> Option<(watch::Receiver<Arc<ZoneMap>>, Name)> {
        let query = Query::read(message).ok();
        let query = query.filter(|it| matches!(it.qtype, Rtype::AXFR | Rtype::IXFR))?;
        let routing = self.listener.routing.load();
        let received = self.received(message, self.client);
        let (_, block) = routing.find(&received.request(&query))?;
        let (zones, apex) = (
            &block.transfer_handler_for(&query)?.zones,
            query.qname.to_name(),
        );
        let is_served = zones.current().zone(&apex).is_some();
        is_served.then(|| (zones.versions(), apex))
    }

    fn received<'m>(&self, message: &'m [u8], client: SocketAddr) -> ReceivedMessage<'m> {
        let now = now();
        ReceivedMessage {
            message,
            client,
            local: self.local,
            transport: self.listener.addr.scheme.transport(),
            tcp_idle: u16::try_from(self.limits.idle.as_millis() / 100).unwrap_or(u16::MAX),
            now,
            snapshot_time: now,
            aliases: 0,
            is_signed: false,
        }
    }

    /// Handles a message of `client`, up to what needs an upstream.
    pub(crate) fn handle(&self, message: &[u8], client: SocketAddr) -> (HandleResult, Vec<u8>) {
        let ListenerContext {
            shared,
            routing,
            connections,
            ..
        } = &*self.listener;
        let received = self.received(message, client);
        connections.touch(self.id, received.now);
        let (routing, snapshot) = (routing.load(), shared.table.load());
        let mut out = Vec::with_capacity(512);
        let step = handle::handle(
            shared, &routing, &snapshot, &received, &mut out, &mut None, None,
        );
        (step, out)
    }

    /// Waits for the response to a query that needs an upstream; `None` if there is none.
    pub(crate) async fn resolve(&self, pending: Box<PendingQuery>) -> Option<Vec<u8>> {
        let (respond, response) = oneshot::channel();
        let ListenerContext {
            queries, shared, ..
        } = &*self.listener;
        // The client may have left.
        queries.spawn(shared, pending, None, |out| {
            drop(respond.send(out.to_vec()));
        });
        response.await.ok()
    }

    /// Whether the response to a message is padded: only where the client hides lengths itself,
    /// and never in the clear (RFC 7830 §4, §6).
    pub(crate) fn should_pad(&self, message: &[u8]) -> bool {
        self.listener.addr.scheme.transport().is_encrypted() && has_option(message, OPTION_PADDING)
    }

    /// Counts octets that are held for the connection.
    pub(crate) fn reserve(&self, kind: BufferKind, octets: usize) -> BufferReservation {
        let mut reservation =
            BufferReservation::new(kind, &self.buffered, &self.listener.connections);
        reservation.set(octets);
        reservation
    }

    /// Octets of responses that the client has not taken yet.
    pub(crate) fn unsent(&self) -> usize {
        self.buffered
            .counter(BufferKind::Unsent)
            .load(Ordering::Relaxed)
    }

    /// Waits until connections that are closed to make room have made it: they
    /// do as soon as they have a turn, and until then nothing is to be added.
    pub(crate) async fn wait_for_buffer_space(&self) {
        while self.listener.connections.is_over_limit(BufferKind::Unsent)
            && !self.close.is_cancelled()
        {
            tokio::task::yield_now().await;
        }
    }

    /// Gives the responses to what was read some time to be taken. A connection that is closed
    /// to make room makes it at once, or many slow clients would hold more than there is.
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

/// Whether a query has an EDNS option.
pub(crate) fn has_option(message: &[u8], option: u16) -> bool {
    let edns = Query::read(message).ok().and_then(|query| query.edns);
    edns.is_some_and(|edns| edns.options.find(option).is_some())
}

/// A response, padded if it `is_padded`.
pub(crate) fn padded(mut response: Vec<u8>, is_padded: bool) -> Vec<u8> {
    if is_padded {
        pad(&mut response, PADDING_BLOCK);
    }
    response
}

/// A response behind its length, for one write (RFC 7766 §8).
pub(crate) fn framed(response: &[u8]) -> Vec<u8> {
    match u16::try_from(response.len()) {
        Ok(length) => [&length.to_be_bytes(), response].concat(),
        // No limit lets it be so long.
        Err(_) => Vec::new(),
    }
}

/// An address of IPv4 as such, also where it came through a socket of IPv6.
fn canonical(addr: SocketAddr) -> SocketAddr {
    SocketAddr::new(addr.ip().to_canonical(), addr.port())
}

/// What the length of a padded response is a multiple of (RFC 8467 §4.1).
const PADDING_BLOCK: u16 = 468;
