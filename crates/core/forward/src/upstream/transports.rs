//! Exchanges messages with one upstream, choosing among UDP, TCP, TLS and HTTPS and deciding
//! whether to use EDNS.

use std::convert::identity;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use portolan_proto::{Flags, Message, Rcode};
use tokio::time::Instant;

use crate::metrics::UpstreamMetrics;
use crate::upstream::edns::EdnsSupport;
use crate::upstream::error::{ExchangeError, ExchangeErrorKind};
use crate::upstream::exchange::{
    ExchangeDeadline, ExchangeResponse, StartedExchange, UpstreamEndpoints, is_usable_rcode,
};
use crate::upstream::expiring_flag::ExpiringFlag;
use crate::upstream::round_trip::{RttEstimate, RttEstimator};
use crate::upstream::settings::UpstreamSettings;
use crate::upstream::stream::StreamTransport;
use crate::upstream::stream::started::StartedStreamExchange;
use crate::upstream::target::UpstreamTarget;
use crate::upstream::udp;
use crate::upstream::udp::pool::{ConnectedSocket, UdpSocketPool};
use crate::upstream::udp::{StartedUdpExchange, UdpOptions};
use crate::{Question, Transport};

/// The TTL limit for an answer that lacks requested signatures only because it was fetched without
/// EDNS.
const MAX_UNSIGNED_TTL: u32 = 60;

/// The UDP and connection transports to one upstream, with its round-trip times and detected
/// capabilities.
#[derive(Debug)]
pub(crate) struct UpstreamTransports {
    target: UpstreamTarget,
    settings: Arc<UpstreamSettings>,
    /// The round-trip estimators for UDP and for TCP.
    round_trips: [RttEstimator; 2],
    /// The UDP sockets for queries that run as async tasks.
    pool: UdpSocketPool,
    /// The TCP, TLS or HTTPS transport, which the same upstream inherits after a reload.
    connections: Arc<StreamTransport>,
    /// Whether the upstream supports EDNS.
    edns: EdnsSupport,
    /// Set while the upstream is known not to preserve the letter case of names.
    changes_case: ExpiringFlag,
    metrics: UpstreamMetrics,
}

/// The options for sending one query to an upstream.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UpstreamSendOptions {
    pub(crate) transport: Transport,
    /// Whether to use a new socket instead of an idle one.
    pub(crate) new_socket: bool,
    /// Whether the query has an OPT record.
    pub(crate) edns: bool,
}

impl UpstreamTransports {
    /// Creates the transports. They share the connections of the first of `previous` that has the
    /// same target and connection settings.
    pub(super) fn new<'a>(
        target: UpstreamTarget,
        settings: Arc<UpstreamSettings>,
        mut previous: impl Iterator<Item = &'a Self>,
    ) -> Self {
        let context = &settings.context;
        let metrics = context.families.upstream(
            target.addr,
            target.protocol(Transport::Tcp).network_name(),
            target.is_encrypted(),
        );
        let endpoints = UpstreamEndpoints {
            peer: target.addr,
            source: settings.source,
        };
        let predecessor =
            previous.find(|old| old.target == target && settings.connects_like(&old.settings));
        let connections = match predecessor {
            Some(old) => Arc::clone(&old.connections),
            None => Arc::new(StreamTransport::new(&target, &settings, &metrics)),
        };
        Self {
            pool: UdpSocketPool::new(endpoints, context.sockets.clone()),
            connections,
            round_trips: Default::default(),
            edns: EdnsSupport::default(),
            changes_case: ExpiringFlag::default(),
            metrics,
            settings,
            target,
        }
    }

    pub(super) fn target(&self) -> &UpstreamTarget {
        &self.target
    }

    pub(crate) fn metrics(&self) -> &UpstreamMetrics {
        &self.metrics
    }

    /// Chooses the transport for a query from the settings and the client's transport.
    pub(crate) fn transport_for(&self, question: &Question) -> Transport {
        if !self.allows_udp() {
            Transport::Tcp
        } else if self.settings.prefer_udp {
            Transport::Udp
        } else {
            question.transport
        }
    }

    /// Returns whether the upstream may be queried over UDP. An encrypted one never is.
    pub(crate) fn allows_udp(&self) -> bool {
        !self.settings.force_tcp && !self.target.is_encrypted()
    }

    /// Returns whether a UDP worker thread can send this query itself, which requires a connection, or
    /// plain UDP without case randomization.
    pub(crate) fn supports_inline(&self, question: &Question) -> bool {
        if question.transport != Transport::Udp {
            return false;
        }
        if !self.allows_udp() {
            return true;
        }
        !self.settings.prefer_udp && !self.settings.case_randomization
    }

    /// Returns whether a query should carry an OPT record, given that it has already been `sent`
    /// this many times.
    pub(crate) fn is_offered_edns(&self, question: &Question, sent: u32, now: Instant) -> bool {
        // A server that speaks TLS supports EDNS, and padding needs the OPT record.
        let sent = if self.target.is_encrypted() { 0 } else { sent };
        self.edns
            .is_offered(question.dnssec_ok, sent, now.into_std())
    }

    /// Returns the round-trip estimate for a transport, or `None` before the first response.
    pub(crate) fn round_trip(&self, transport: Transport) -> Option<RttEstimate> {
        self.round_trips[transport as usize].get()
    }

    /// Records a round-trip time.
    pub(super) fn record_round_trip(&self, transport: Transport, elapsed: Duration) {
        self.round_trips[transport as usize].add(elapsed);
    }

    /// Sends a query and waits for its response, repeating it without EDNS if the upstream rejects
    /// that.
    pub(super) async fn exchange(
        &self,
        question: &Question,
        options: UpstreamSendOptions,
        mut resumed: Option<StartedExchange>,
        deadline: ExchangeDeadline,
    ) -> Result<Message, ExchangeError> {
        let mut edns = options.edns;
        let mut message = loop {
            let new_socket = options.new_socket;
            let exchanged = match (resumed.take(), options.transport) {
                (Some(StartedExchange::Stream(resumed)), _) => {
                    self.exchange_over_connection(question, edns, Some(resumed), deadline)
                        .await
                }
                (None, Transport::Tcp) => {
                    self.exchange_over_connection(question, edns, None, deadline)
                        .await
                }
                (Some(StartedExchange::Udp(resumed)), _) => {
                    self.exchange_over_udp(question, edns, new_socket, Some(resumed), deadline)
                        .await
                }
                (None, Transport::Udp) => {
                    self.exchange_over_udp(question, edns, new_socket, None, deadline)
                        .await
                }
            };
            match exchanged {
                Ok(message) => break message,
                Err(error) if edns && matches!(error.cause, ExchangeErrorKind::NoEdns) => {
                    edns = false;
                }
                Err(error) => {
                    if edns && error.is_timeout() {
                        self.edns.missed();
                    }
                    return Err(error);
                }
            }
        };

        self.on_response(&mut message);
        // RFC 6895 §2.3: codes above 15 are about EDNS and this hop.
        if message.rcode().0 > 15 {
            let cause = ExchangeErrorKind::HopRcode(message.rcode());
            return Err(self.target.read_error(options.transport, cause));
        }
        if !edns {
            self.on_response_without_edns(question, options, &mut message);
        }
        Ok(message)
    }

    /// Sends a probe, and waits for any response to it.
    pub(super) async fn probe(&self, question: &Question) -> Result<Rcode, ExchangeError> {
        let tests = &self.settings.tests;
        match self.transport_for(question) {
            Transport::Tcp => self.connections.probe(question, tests).await,
            Transport::Udp => {
                udp::probe(&self.pool, question, Instant::now() + tests.probe_timeout).await
            }
        }
    }

    /// Tests whether EDNS is why the upstream ignored a query, by repeating it with and without an
    /// OPT record. Does nothing if its EDNS support is already known.
    pub(crate) async fn probe_edns(&self, question: &Question) {
        let is_known_unsupported = !self.is_offered_edns(question, 0, Instant::now());
        if self.target.is_encrypted() || !self.edns.is_unconfirmed() || is_known_unsupported {
            return;
        }
        let deadline = ExchangeDeadline::fixed(Instant::now() + self.settings.tests.probe_timeout);
        let send = |edns| {
            let options = UpstreamSendOptions {
                transport: self.transport_for(question),
                new_socket: true,
                edns,
            };
            self.exchange(question, options, None, deadline)
        };
        let _learned = tokio::join!(send(true), send(false));
    }

    /// Records what a response shows about EDNS support, and marks it with the kind of its sender. A
    /// TTL with the most significant bit set is rewritten to 0 (RFC 2181 §8).
    pub(super) fn on_response(&self, message: &mut Message) {
        self.edns.on_response(message);
        message.set_from_zone_upstream(self.settings.is_for_zone);
        message.map_ttls(identity);
    }

    /// Records the response to a query without an OPT record, and caps its TTLs if signatures were
    /// requested.
    fn on_response_without_edns(
        &self,
        question: &Question,
        options: UpstreamSendOptions,
        message: &mut Message,
    ) {
        let now = Instant::now().into_std();
        if is_usable_rcode(message.rcode()) {
            if options.edns {
                self.edns.refused(now);
            } else {
                self.edns.answered_without(now);
            }
        }
        if question.dnssec_ok && !self.edns.is_refused(now) {
            message.map_ttls(|ttl| ttl.min(MAX_UNSIGNED_TTL));
        }
    }

    /// Exchanges over UDP. A truncated response is returned so that the client retries over TCP,
    /// but with `prefer_udp` or for a client that has a connection, the retry is made here.
    async fn exchange_over_udp(
        &self,
        question: &Question,
        edns: bool,
        new_socket: bool,
        resumed: Option<Box<StartedUdpExchange>>,
        deadline: ExchangeDeadline,
    ) -> Result<Message, ExchangeError> {
        let now = Instant::now().into_std();
        let exact_case =
            self.settings.case_randomization && resumed.is_none() && !self.changes_case.is_set(now);
        let randomized = exact_case.then(|| Box::new(question.in_random_case()));
        let question = randomized.as_deref().unwrap_or(question);
        let options = UdpOptions {
            edns,
            exact_case,
            new_socket,
        };

        let message =
            match udp::exchange(&self.pool, question, options, resumed, deadline.response).await {
                // A spoofer may have sent the wrong letter case, but cannot answer over TCP.
                Err(error) if matches!(error.cause, ExchangeErrorKind::CaseMismatch) => {
                    let message = self
                        .exchange_over_connection(question, edns, None, deadline)
                        .await?;
                    if !question.is_echoed_exactly(message.wire()) {
                        self.changes_case.set(now);
                    }
                    message
                }
                exchanged => {
                    let ExchangeResponse { message, reused } = exchanged?;
                    self.metrics.count_udp_exchange(reused);
                    message
                }
            };

        let retries_here = self.settings.prefer_udp || question.transport == Transport::Tcp;
        if retries_here && message.flags().has(Flags::TRUNCATED) {
            return self
                .exchange_over_connection(question, edns, None, deadline)
                .await;
        }
        Ok(message)
    }

    /// Exchanges over a connection. The future is boxed, because it is large and most pending
    /// queries do not need it.
    fn exchange_over_connection<'a>(
        &'a self,
        question: &'a Question,
        edns: bool,
        resumed: Option<Box<StartedStreamExchange>>,
        deadline: ExchangeDeadline,
    ) -> BoxFuture<'a, Result<Message, ExchangeError>> {
        let round_trip = self.round_trip(Transport::Tcp);
        Box::pin(async move {
            let exchange = self
                .connections
                .exchange(question, edns, resumed, round_trip, deadline);
            let ExchangeResponse { message, reused } = exchange.await?;
            self.metrics.count_connection_exchange(reused);
            Ok(message)
        })
    }

    /// Queues the query of a UDP worker thread on a connection, unless that has just closed.
    pub(crate) fn start_over_connection(
        &self,
        question: &Question,
        edns: bool,
        now: Instant,
    ) -> Option<StartedStreamExchange> {
        let exchange = self.connections.start(question, edns, now)?;
        self.metrics.sent();
        Some(exchange)
    }

    /// Ends an exchange of [`Self::start_over_connection`] with its parsed `answer`.
    pub(crate) fn complete_over_connection(
        &self,
        exchange: StartedStreamExchange,
        answer: &mut Message,
        elapsed: Duration,
    ) {
        let reused = self.connections.complete(exchange, answer);
        self.metrics.count_connection_exchange(reused);
        self.metrics.answered(answer.rcode(), elapsed);
    }

    /// Opens a UDP socket to the upstream.
    pub(crate) fn connect(&self) -> io::Result<ConnectedSocket> {
        self.pool.connect()
    }

    /// Returns whether the socket budget allows another idle socket.
    pub(crate) fn has_room(&self) -> bool {
        self.settings.context.sockets.has_room()
    }

    /// Returns the number of times that all open UDP sockets have been marked as not reusable.
    pub(crate) fn invalidations(&self) -> u64 {
        self.pool.invalidations()
    }

    /// Marks all currently open UDP sockets to the upstream as not reusable.
    pub(crate) fn invalidate(&self) {
        self.pool.invalidate();
    }

    /// Closes the idle UDP sockets that are too old or have been invalidated.
    pub(crate) async fn sweep_idle(&self) {
        self.pool.sweep_idle().await;
    }
}
