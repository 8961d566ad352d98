//! One query and its response on a connection: TCP, or TLS over it.
//!
//! A connection that the upstream has closed meanwhile costs another attempt
//! on another one, not the query. Some upstreams answer the queries of a
//! connection one after the other, however long one takes (RFC 7766 §6.2.1.1
//! wants the opposite): what waits behind another query for a while goes to a
//! connection of its own as well.

use std::time::Duration;

use portolan_proto::Message;
use portolan_proto::Rcode;
use tokio::time::Instant;
use tokio::time::timeout;
use tokio::time::timeout_at;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::Question;
use crate::question::UpstreamHop;
use crate::question::is_header_error;
use crate::question::response_rcode;
use crate::upstream::edns::is_refusal;
use crate::upstream::error::ExchangeError;
use crate::upstream::error::ExchangeErrorKind;
use crate::upstream::error::ExchangeStep;
use crate::upstream::error::StepError;
use crate::upstream::exchange::ExchangeResponse;
use crate::upstream::exchange::UDP_PAYLOAD;
use crate::upstream::stream::connection::PipelinedConnection;
use crate::upstream::stream::connections::ChosenConnection;
use crate::upstream::stream::connections::ConnectionPool;
use crate::upstream::stream::dial::UpstreamDialer;

/// Times that a query is given to another connection because its own was closed.
const MAX_CONNECTIONS_LOST: u32 = 2;

/// Asks one upstream over TCP, or TLS over it.
#[derive(Debug)]
pub(crate) struct TcpTransport {
    /// Makes connections.
    dialer: UpstreamDialer,
    /// Connections that are open or being made.
    connections: ConnectionPool,
    /// Where connections run.
    tracker: TaskTracker,
    /// Ends connections.
    token: CancellationToken,
}

// === impl TcpTransport ===

impl TcpTransport {
    /// Nothing is connected yet.
    pub(crate) fn new(
        dialer: UpstreamDialer,
        connections: ConnectionPool,
        tracker: TaskTracker,
        token: CancellationToken,
    ) -> Self {
        Self {
            dialer,
            connections,
            tracker,
            token,
        }
    }

    /// Asks a question and waits for its response until `deadline`, behind another
    /// question no longer than `patience`.
    pub(crate) async fn exchange(
        &self,
        question: &Question,
        edns: bool,
        stall_timeout: Duration,
        deadline: Instant,
    ) -> Result<ExchangeResponse, ExchangeError> {
        let mut lost = 0;
        loop {
            let mut chosen = self.connections.choose(Instant::now(), || self.open());
            let frame = |id| self.frame(question, id, edns);
            let pending = self.query(&mut chosen, frame, stall_timeout);
            let pending = timeout_at(deadline, pending).await;
            let ChosenConnection { connection, reused } = chosen;
            let result = match pending {
                Ok(result) => result.and_then(|(id, octets)| read(octets, question, id, edns)),
                Err(_) if connection.local().is_none() => Err(StepError::new(
                    ExchangeStep::Dial,
                    ExchangeErrorKind::Timeout,
                )),
                Err(_) => Err(StepError::new(
                    ExchangeStep::Read,
                    ExchangeErrorKind::Timeout,
                )),
            };
            match result {
                Ok(message) => {
                    connection.keep_alive(message.tcp_keepalive());
                    if reused {
                        self.connections.carried_several();
                    }
                    self.connections.drop_surplus(Instant::now());
                    return Ok(ExchangeResponse { message, reused });
                }
                // A query that is lost on a new connection has failed.
                Err(error)
                    if error.is_connection_lost()
                        && lost < MAX_CONNECTIONS_LOST
                        && (reused || connection.closed_after_one_response()) =>
                {
                    self.connections.lost(&connection);
                    lost += 1;
                }
                Err(error) => return Err(self.error(error, &connection)),
            }
        }
    }

    /// Asks on a connection, and on another one too when the query is held up
    /// there. `chosen` is the connection that had the answer in the end.
    async fn query(
        &self,
        chosen: &mut ChosenConnection,
        frame: impl Fn(u16) -> Vec<u8>,
        stall_timeout: Duration,
    ) -> Result<(u16, Vec<u8>), StepError> {
        let mut pending = chosen.connection.send(&frame)?;
        while pending.is_behind {
            if let Ok(answer) = timeout(stall_timeout, pending.answer()).await {
                return answer;
            }
            let now = Instant::now();
            if pending.is_held_up(stall_timeout, now)
                && let Some(other) = self.connections.choose_idle(now, || self.open())
            {
                return tokio::select! {
                    Ok(answer) = pending.answer() => Ok(answer),
                    Ok(answer) = other.connection.query(&frame) => {
                        *chosen = other;
                        Ok(answer)
                    }
                    else => Err(StepError::new(ExchangeStep::Read, ExchangeErrorKind::Closed)),
                };
            }
        }
        pending.answer().await
    }

    /// Sends a query on a new connection and waits until `deadline` for any
    /// response to it. A connection that works is kept.
    pub(crate) async fn probe(
        &self,
        question: &Question,
        deadline: Instant,
    ) -> Result<Rcode, ExchangeError> {
        let connection = self.open();
        let pending = connection.query(|id| self.frame(question, id, false));
        let result = match timeout_at(deadline, pending).await {
            Ok(Ok((id, octets))) => response_rcode(&octets, id)
                .ok_or_else(|| StepError::new(ExchangeStep::Read, ExchangeErrorKind::Mismatch)),
            Ok(Err(error)) => Err(error),
            Err(_) => Err(StepError::new(
                ExchangeStep::Read,
                ExchangeErrorKind::Timeout,
            )),
        };
        match result {
            Ok(rcode) => {
                self.connections.add(connection);
                self.connections.drop_surplus(Instant::now());
                Ok(rcode)
            }
            Err(error) => Err(self.error(error, &connection)),
        }
    }

    /// Opens a connection.
    fn open(&self) -> PipelinedConnection {
        let dialer = self.dialer.clone();
        let dial = async move { dialer.dial().await };
        let (connection, driver) = PipelinedConnection::new(dial, self.connections.expire());
        let token = self.token.clone();
        self.tracker.spawn(async move {
            tokio::select! {
                () = token.cancelled() => {}
                () = driver => {}
            }
        });
        connection
    }

    /// Length and query in one buffer.
    fn frame(&self, question: &Question, id: u16, edns: bool) -> Vec<u8> {
        let hop = match self.dialer.handshake {
            Some(_) => UpstreamHop::Tls,
            None => UpstreamHop::Tcp,
        };
        let mut query = Vec::with_capacity(512);
        question.write_query(&mut query, id, edns.then_some(UDP_PAYLOAD), hop);
        let length = u16::try_from(query.len()).expect("a query is short");
        let mut frame = Vec::with_capacity(2 + query.len());
        frame.extend_from_slice(&length.to_be_bytes());
        frame.extend_from_slice(&query);
        frame
    }

    /// An error of this transport.
    fn error(&self, error: StepError, connection: &PipelinedConnection) -> ExchangeError {
        ExchangeError {
            step: error.step,
            network: match self.dialer.handshake {
                Some(_) => "tcp-tls",
                None => "tcp",
            },
            local: connection.local(),
            peer: self.dialer.link.peer,
            cause: error.cause,
        }
    }
}

/// Reads the response to a question. The id is of this query alone, so
/// anything else is a fault of the upstream.
pub(crate) fn read(
    octets: Vec<u8>,
    question: &Question,
    id: u16,
    edns: bool,
) -> Result<Message, StepError> {
    let read_error = |cause| StepError::new(ExchangeStep::Read, cause);
    if edns && is_header_error(&octets, id) {
        return Err(read_error(ExchangeErrorKind::NoEdns));
    }
    if !question.is_answered_by(&octets, id) {
        return Err(read_error(ExchangeErrorKind::Mismatch));
    }
    let message = Message::parse(octets).map_err(|_| read_error(ExchangeErrorKind::Mismatch))?;
    if edns && is_refusal(&message) {
        return Err(read_error(ExchangeErrorKind::NoEdns));
    }
    Ok(message)
}
