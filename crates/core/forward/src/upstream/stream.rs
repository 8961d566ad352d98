//! Exchanges with one upstream over connections: TCP, TLS or HTTPS.
//!
//! A router that forgets a connection, or gets a new public address, drops its packets without a
//! reset. A query on a connection that has gone silent is therefore repeated on a new one. The name
//! or the line may just be slow, so the old connection stays in use if it responds first. [`retry`] has
//! the rule for a connection that the upstream ends.

pub(crate) mod activity;
pub(crate) mod connection;
pub(crate) mod connections;
mod dial;
mod https;
mod large_responses;
mod prompt_ack;
mod retry;
pub(crate) mod started;
pub(crate) mod tcp;

use portolan_proto::{Message, Rcode};
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

use crate::Question;
use crate::metrics::UpstreamMetrics;
use crate::shared_task::SharedTask;
use crate::upstream::error::ExchangeError;
use crate::upstream::exchange::{ExchangeDeadline, ExchangeResponse, UpstreamEndpoints};
use crate::upstream::round_trip::RttEstimate;
use crate::upstream::settings::{UpstreamSettings, UpstreamTestSettings};
use crate::upstream::stream::connection::DIAL_TIMEOUT;
use crate::upstream::stream::connections::ConnectionPool;
use crate::upstream::stream::dial::{TlsHandshaker, UpstreamDialer};
use crate::upstream::stream::https::HttpsTransport;
use crate::upstream::stream::started::{SentStreamQuery, StartedStreamExchange};
use crate::upstream::stream::tcp::TcpTransport;
use crate::upstream::target::{TlsPeer, UpstreamEncryption, UpstreamTarget};

/// The connections to one upstream. They close when this is dropped.
#[derive(Debug)]
pub(super) struct StreamTransport {
    protocol: StreamProtocol,
    _close_on_drop: DropGuard,
}

#[derive(Debug)]
enum StreamProtocol {
    /// TCP or TLS.
    Tcp(TcpTransport),
    Https(HttpsTransport),
}

/// A spawner of connection tasks that end with their transport.
#[derive(Clone, Debug)]
pub(crate) struct TaskSpawner {
    tracker: TaskTracker,
    token: CancellationToken,
}

impl TaskSpawner {
    fn run(&self, work: impl Future<Output = ()> + Send + 'static) {
        let task = SharedTask::new(work);
        self.tracker
            .spawn(self.token.clone().run_until_cancelled_owned(task));
    }
}

impl StreamTransport {
    pub(super) fn new(
        target: &UpstreamTarget,
        settings: &UpstreamSettings,
        metrics: &UpstreamMetrics,
    ) -> Self {
        let link = UpstreamEndpoints {
            peer: target.addr,
            source: settings.source,
        };
        let spawner = TaskSpawner {
            tracker: settings.context.tracker.clone(),
            token: settings.context.shutdown.child_token(),
        };
        let close_on_drop = spawner.token.clone().drop_guard();
        let dialer = |proof: Option<&TlsPeer>| UpstreamDialer {
            link,
            handshake: proof.map(|proof| TlsHandshaker {
                proof: proof.clone(),
                metrics: metrics.handshakes().clone(),
            }),
        };
        let protocol = match &target.encryption {
            UpstreamEncryption::Https(proof, path) => StreamProtocol::Https(HttpsTransport::new(
                dialer(Some(proof)),
                &proof.server_name,
                path,
                settings.doh_method,
                settings.limits,
                spawner,
            )),
            UpstreamEncryption::Tls(_) | UpstreamEncryption::None => {
                StreamProtocol::Tcp(TcpTransport {
                    dialer: dialer(target.encryption.peer()),
                    connections: ConnectionPool::new(settings.limits),
                    spawner,
                })
            }
        };
        Self {
            protocol,
            _close_on_drop: close_on_drop,
        }
    }

    /// Queues a query on a connection, unless that has just closed.
    pub(super) fn start(
        &self,
        question: &Question,
        edns: bool,
        now: Instant,
    ) -> Option<StartedStreamExchange> {
        let query = match &self.protocol {
            StreamProtocol::Tcp(stream) => {
                SentStreamQuery::Tcp(stream.send(question, edns, now).ok()?)
            }
            StreamProtocol::Https(https) => SentStreamQuery::Https(https.send(question, edns, now)),
        };
        Some(StartedStreamExchange {
            edns,
            started: now,
            query,
        })
    }

    /// Ends an exchange with its parsed `answer`, and returns whether its connection was reused.
    pub(super) fn complete(&self, exchange: StartedStreamExchange, answer: &mut Message) -> bool {
        match (exchange.query, &self.protocol) {
            (SentStreamQuery::Tcp(sent), StreamProtocol::Tcp(stream)) => {
                stream.complete(sent.chosen, answer)
            }
            (SentStreamQuery::Https(sent), _) => sent.complete(answer),
            (SentStreamQuery::Tcp(_), StreamProtocol::Https(_)) => false,
        }
    }

    /// Sends a query, or continues a `resumed` one, and waits for its response until `deadline`. `round_trip`
    /// determines when the query is repeated on another connection.
    pub(super) async fn exchange(
        &self,
        question: &Question,
        edns: bool,
        resumed: Option<Box<StartedStreamExchange>>,
        round_trip: Option<RttEstimate>,
        deadline: ExchangeDeadline,
    ) -> Result<ExchangeResponse, ExchangeError> {
        match &self.protocol {
            StreamProtocol::Tcp(stream) => {
                stream
                    .exchange(question, edns, resumed, round_trip, deadline)
                    .await
            }
            StreamProtocol::Https(https) => {
                let resumed = resumed.and_then(|exchange| exchange.query.into_https());
                Box::pin(https.exchange(question, edns, resumed, round_trip, deadline)).await
            }
        }
    }

    /// Sends a probe on a new connection, and waits for any response. Its timeout starts after the
    /// handshakes, so that a slow line does not fail the probe.
    pub(super) async fn probe(
        &self,
        question: &Question,
        tests: &UpstreamTestSettings,
    ) -> Result<Rcode, ExchangeError> {
        let response = Instant::now() + tests.probe_timeout;
        let deadline = ExchangeDeadline {
            response,
            latest: response + DIAL_TIMEOUT,
        };
        let step = tests.handshake_timeout;
        match &self.protocol {
            StreamProtocol::Tcp(stream) => stream.probe(question, step, deadline).await,
            StreamProtocol::Https(https) => https.probe(question, step, deadline).await,
        }
    }
}
