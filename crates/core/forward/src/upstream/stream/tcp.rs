//! The TCP and TLS transport to an upstream.
//!
//! Some upstreams answer the queries on a connection strictly in order, however long one takes
//! (contrary to RFC 7766 §6.2.1.1), so a query that is stuck behind another is also sent on a
//! separate connection.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use portolan_proto::{Message, Rcode};
use tokio::time::{Instant, timeout_at};

use super::TaskSpawner;
use crate::Question;
use crate::question::{UpstreamProtocol, bare_refusal, is_header_error, response_rcode};
use crate::upstream::edns::is_refusal;
use crate::upstream::error::{
    ExchangeError, ExchangeErrorKind, ExchangeStepError, UpstreamExchangeStep,
};
use crate::upstream::exchange::{ExchangeDeadline, ExchangeResponse, UDP_PAYLOAD};
use crate::upstream::hedge_delay::HedgeDelay;
use crate::upstream::round_trip::RttEstimate;
use crate::upstream::stream::connection::{DIAL_TIMEOUT, PipelinedConnection, PipelinedQuery};
use crate::upstream::stream::connections::{ChosenConnection, ConnectionPool};
use crate::upstream::stream::dial::UpstreamDialer;
use crate::upstream::stream::started::StartedStreamExchange;

type ChosenTcpConnection = ChosenConnection<PipelinedConnection>;

/// The transport that queries one upstream over pooled TCP or TLS connections.
#[derive(Debug)]
pub(crate) struct TcpTransport {
    pub(super) dialer: UpstreamDialer,
    pub(super) connections: ConnectionPool<PipelinedConnection>,
    pub(super) spawner: TaskSpawner,
}

/// A query that is queued on a connection.
pub(super) struct SentTcpQuery {
    pub(super) chosen: ChosenTcpConnection,
    pub(super) query: PipelinedQuery,
}

impl TcpTransport {
    /// Chooses a connection, and queues a query on it.
    pub(super) fn send(
        &self,
        question: &Question,
        edns: bool,
        now: Instant,
    ) -> Result<SentTcpQuery, (ChosenTcpConnection, ExchangeStepError)> {
        let chosen = self.connections.choose(now, || self.open(DIAL_TIMEOUT));
        match chosen
            .connection
            .send(|id| self.encode_frame(question, id, edns))
        {
            Ok(query) => Ok(SentTcpQuery { chosen, query }),
            Err(error) => Err((chosen, error)),
        }
    }

    /// Records that a connection has delivered `response`, and returns whether it was reused.
    pub(super) fn complete(&self, chosen: ChosenTcpConnection, response: &Message) -> bool {
        let ChosenConnection { connection, reused } = chosen;
        connection.activity.keep_alive(response.tcp_keepalive());
        self.connections.add(connection);
        self.connections.drop_surplus(Instant::now());
        reused
    }

    /// Sends a query, or continues a `resumed` one, and waits for its response until `deadline`.
    /// Thousands of these futures may wait at once, so the queued query is stored in them only once.
    pub(super) async fn exchange(
        &self,
        question: &Question,
        edns: bool,
        mut resumed: Option<Box<StartedStreamExchange>>,
        round_trip: Option<RttEstimate>,
        deadline: ExchangeDeadline,
    ) -> Result<ExchangeResponse, ExchangeError> {
        let mut repeats = 0;
        loop {
            let SentTcpQuery {
                mut chosen,
                mut query,
            } = match self.resume_or_send(resumed.take(), question, edns) {
                Ok(sent) => sent,
                Err((chosen, error)) => {
                    self.connections
                        .wait_to_repeat(&chosen, error, repeats, deadline)
                        .await
                        .map_err(|error| self.exchange_error(error, &chosen.connection))?;
                    repeats += 1;
                    continue;
                }
            };

            let frame = |id| self.encode_frame(question, id, edns);
            let activity = Arc::clone(&chosen.connection.activity);
            let result = activity
                .run_until(
                    query.sent,
                    deadline,
                    pin!(self.await_or_replace(&mut chosen, &mut query, frame, round_trip)),
                )
                .await;
            // The connection counts as busy for as long as the query exists.
            drop(query);

            let parsed = result.and_then(|(id, octets)| parse_response(octets, question, id, edns));
            let error = match parsed {
                Ok(message) => {
                    let reused = self.complete(chosen, &message);
                    return Ok(ExchangeResponse { message, reused });
                }
                Err(error) => error,
            };
            self.connections
                .wait_to_repeat(&chosen, error, repeats, deadline)
                .await
                .map_err(|error| self.exchange_error(error, &chosen.connection))?;
            repeats += 1;
        }
    }

    /// Returns the query of a `resumed` exchange, or else queues a new one.
    fn resume_or_send(
        &self,
        resumed: Option<Box<StartedStreamExchange>>,
        question: &Question,
        edns: bool,
    ) -> Result<SentTcpQuery, (ChosenTcpConnection, ExchangeStepError)> {
        match resumed.and_then(|exchange| exchange.query.into_tcp()) {
            Some(sent) => Ok(sent),
            None => self.send(question, edns, Instant::now()),
        }
    }

    /// Like [`Self::await_past_others`], but also replaces the connection if it goes silent.
    async fn await_or_replace(
        &self,
        chosen: &mut ChosenTcpConnection,
        pending: &mut PipelinedQuery,
        frame: impl Fn(u16) -> Vec<u8>,
        round_trip: Option<RttEstimate>,
    ) -> Result<(u16, Vec<u8>), ExchangeStepError> {
        let sent = pending.sent;
        let activity = Arc::clone(&chosen.connection.activity);
        let silence = activity.silence_timeout(round_trip);
        let repeated = async {
            activity.wait_for_silence(sent, silence).await;
            if !self.connections.remove_silent(silence, Instant::now()) {
                return None;
            }
            let other = self
                .connections
                .choose(Instant::now(), || self.open(DIAL_TIMEOUT));
            let answer = self.query_copy(&other.connection, &frame).await?;
            Some((answer, other))
        };
        let stall_timeout = stall_timeout(round_trip);
        tokio::select! {
            biased;
            result = self.await_past_others(chosen, pending, &frame, stall_timeout) => result,
            Some((answer, other)) = repeated => {
                *chosen = other;
                Ok(answer)
            }
        }
    }

    /// Waits for the response to a query on the `chosen` connection, and repeats the query on
    /// another one if it is held up. On return, `chosen` is the connection that delivered the response.
    async fn await_past_others(
        &self,
        chosen: &mut ChosenTcpConnection,
        pending: &mut PipelinedQuery,
        frame: impl Fn(u16) -> Vec<u8>,
        stall_timeout: Duration,
    ) -> Result<(u16, Vec<u8>), ExchangeStepError> {
        let mut last_check = pending.sent;
        while pending.is_behind {
            if let Ok(answer) = timeout_at(last_check + stall_timeout, pending.answer()).await {
                return answer;
            }
            let now = Instant::now();
            last_check = now;
            if pending.is_held_up(stall_timeout, now)
                && let Some(other) = self
                    .connections
                    .choose_idle_or_new(now, || self.open(DIAL_TIMEOUT))
            {
                return tokio::select! {
                    Ok(answer) = pending.answer() => Ok(answer),
                    Some(answer) = self.query_copy(&other.connection, &frame) => {
                        *chosen = other;
                        Ok(answer)
                    }
                    else => Err(ExchangeStepError::new(
                        UpstreamExchangeStep::Read,
                        ExchangeErrorKind::Closed,
                    )),
                };
            }
        }
        pending.answer().await
    }

    /// Sends a second copy of a pending query on `connection`, and waits for its response.
    async fn query_copy(
        &self,
        connection: &Arc<PipelinedConnection>,
        frame: &impl Fn(u16) -> Vec<u8>,
    ) -> Option<(u16, Vec<u8>)> {
        let error = match connection.send(frame) {
            Ok(mut query) => match query.answer().await {
                Ok(answer) => return Some(answer),
                Err(error) => error,
            },
            Err(error) => error,
        };
        self.connections.record_failed_copy(connection, error).await;
        None
    }

    /// Sends a probe on a new connection, and waits for any response until `deadline`. On success,
    /// the connection joins the pool.
    pub(crate) async fn probe(
        &self,
        question: &Question,
        step_timeout: Duration,
        deadline: ExchangeDeadline,
    ) -> Result<Rcode, ExchangeError> {
        let connection = self.open(step_timeout);
        let pending = pin!(connection.query(|id| self.encode_frame(question, id, false)));
        let result = connection
            .activity
            .run_until(Instant::now(), deadline, pending)
            .await
            .and_then(|(id, octets)| read_rcode(&octets, id));
        match result {
            Ok(rcode) => {
                self.connections.add(Arc::clone(&connection));
                self.connections.drop_surplus(Instant::now());
                Ok(rcode)
            }
            Err(error) => Err(self.exchange_error(error, &connection)),
        }
    }

    /// Starts establishing a new connection.
    fn open(&self, step_timeout: Duration) -> Arc<PipelinedConnection> {
        let dialer = self.dialer.clone();
        let dial = async move { dialer.dial(step_timeout).await };
        let (connection, driver) = PipelinedConnection::new(dial, self.connections.limits());
        self.spawner.run(driver);
        Arc::new(connection)
    }

    /// Encodes a query with its length prefix.
    fn encode_frame(&self, question: &Question, id: u16, edns: bool) -> Vec<u8> {
        let mut query = Vec::with_capacity(512);
        question.write_query(&mut query, id, edns.then_some(UDP_PAYLOAD), self.protocol());
        let length = u16::try_from(query.len()).expect("a query is short");
        let mut frame = Vec::with_capacity(2 + query.len());
        frame.extend_from_slice(&length.to_be_bytes());
        frame.extend_from_slice(&query);
        frame
    }

    fn protocol(&self) -> UpstreamProtocol {
        match self.dialer.handshake {
            Some(_) => UpstreamProtocol::Tls,
            None => UpstreamProtocol::Tcp,
        }
    }

    /// Adds this transport's name and addresses to an error.
    fn exchange_error(
        &self,
        error: ExchangeStepError,
        connection: &PipelinedConnection,
    ) -> ExchangeError {
        ExchangeError {
            step: error.step,
            protocol: self.protocol(),
            local: connection.local(),
            peer: self.dialer.link.peer,
            cause: error.cause,
        }
    }
}

/// Returns the time after which a query that is behind others counts as held up.
pub(super) fn stall_timeout(round_trip: Option<RttEstimate>) -> Duration {
    HedgeDelay::new(round_trip, 0, false).within_budget
}

/// Returns the code of the response to a probe.
pub(crate) fn read_rcode(octets: &[u8], id: u16) -> Result<Rcode, ExchangeStepError> {
    response_rcode(octets, id).ok_or_else(|| {
        ExchangeStepError::new(UpstreamExchangeStep::Read, ExchangeErrorKind::Mismatch)
    })
}

/// Parses the response to a query. The id belongs to this query alone, so any mismatch is the
/// upstream's error.
pub(crate) fn parse_response(
    octets: Vec<u8>,
    question: &Question,
    id: u16,
    edns: bool,
) -> Result<Message, ExchangeStepError> {
    let read_error = |cause| ExchangeStepError::new(UpstreamExchangeStep::Read, cause);
    if edns && is_header_error(&octets, id) {
        return Err(read_error(ExchangeErrorKind::NoEdns));
    }
    if !question.is_answered_by(&octets, id) {
        return bare_refusal(question.octets(), &octets, id)
            .ok_or_else(|| read_error(ExchangeErrorKind::Mismatch));
    }
    let message = Message::parse(octets).map_err(|_| read_error(ExchangeErrorKind::Mismatch))?;
    if edns && is_refusal(&message) {
        return Err(read_error(ExchangeErrorKind::NoEdns));
    }
    Ok(message)
}
