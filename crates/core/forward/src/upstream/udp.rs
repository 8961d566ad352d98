//! The UDP transport to an upstream.
//!
//! Each query gets a random id and has a socket to itself until it is answered
//! ([`crate::upstream::udp::pool`]). The socket is connected, so the kernel drops datagrams from
//! other addresses and reports a closed port immediately. Datagrams that do not match are ignored
//! until the timeout, so that an attacker cannot make a query fail.

pub(crate) mod idle;
pub(crate) mod pool;

use std::io;
use std::net::SocketAddr;

use portolan_proto::{Message, Rcode};
use tokio::time::Instant;

use crate::Question;
use crate::question::{UdpResponseMatch, UpstreamProtocol, response_rcode};
use crate::upstream::edns::is_refusal;
use crate::upstream::error::{ExchangeError, ExchangeErrorKind, UpstreamExchangeStep};
use crate::upstream::exchange::{ExchangeResponse, UDP_PAYLOAD};
use crate::upstream::udp::pool::{AsyncUpstreamSocket, ConnectedSocket, UdpSocketPool};

/// The options for sending one query over UDP.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct UdpOptions {
    /// Whether the query has an OPT record.
    pub(crate) edns: bool,
    /// Whether the response must echo the name's exact letter case.
    pub(crate) exact_case: bool,
    /// Whether to use a new socket, as a repeated query does.
    pub(crate) new_socket: bool,
}

/// A UDP exchange that an [`crate::InlineUdpForwarder`] has started and left for an async task to
/// finish. It never uses case randomization.
#[derive(Debug)]
pub(crate) struct StartedUdpExchange {
    /// The socket that the query was sent from.
    pub(crate) socket: ConnectedSocket,
    /// The DNS message id.
    pub(crate) id: u16,
    /// Whether the query has an OPT record.
    pub(crate) edns: bool,
    /// The time at which the query was sent.
    pub(crate) started: Instant,
    /// The number of datagrams that the upstream had refused (ICMP) when this query was sent.
    pub(crate) refusals: u64,
    /// The datagram or error that the UDP worker thread already read but could not handle, if any.
    pub(crate) arrived: Option<io::Result<Vec<u8>>>,
}

/// A query whose response an async task is about to wait for.
struct SentUdpQuery {
    socket: AsyncUpstreamSocket,
    /// The DNS message id.
    id: u16,
    /// The datagram or error that a UDP worker thread has already read from the socket, if any.
    arrived: Option<io::Result<Vec<u8>>>,
}

/// Sends a query, or continues a `resumed` one, and waits for its response until `deadline`.
pub(crate) async fn exchange(
    pool: &UdpSocketPool,
    question: &Question,
    options: UdpOptions,
    resumed: Option<Box<StartedUdpExchange>>,
    deadline: Instant,
) -> Result<ExchangeResponse, ExchangeError> {
    let SentUdpQuery {
        socket,
        id,
        arrived,
    } = match resumed {
        Some(resumed) => resumed.adopt(pool)?,
        None => send_query(pool, question, options)?,
    };

    let read = |datagram: &[u8]| read_response(datagram, question, id, options);
    let received = match arrived {
        Some(Err(error)) => Err(error.into()),
        Some(Ok(datagram)) => match read(&datagram) {
            Some(response) => Ok(response),
            None => socket.receive(deadline, read).await,
        },
        None => socket.receive(deadline, read).await,
    };

    let local = socket.local;
    let reused = socket.is_reused();
    let cause = match received {
        Ok(Ok(message)) if options.edns && is_refusal(&message) => ExchangeErrorKind::NoEdns,
        Ok(Ok(message)) => {
            pool.put_back(socket);
            return Ok(ExchangeResponse { message, reused });
        }
        Ok(Err(cause)) => cause,
        Err(cause) => {
            pool.fail(socket);
            cause
        }
    };
    Err(exchange_error(
        pool,
        UpstreamExchangeStep::Read,
        Some(local),
        cause,
    ))
}

/// Sends a query from a new socket and waits until `deadline` for any
/// response to it.
pub(crate) async fn probe(
    pool: &UdpSocketPool,
    question: &Question,
    deadline: Instant,
) -> Result<Rcode, ExchangeError> {
    let id = rand::random();
    let socket = {
        let mut query = Vec::with_capacity(QUERY_BUFFER_SIZE);
        question.write_query(&mut query, id, None, UpstreamProtocol::Udp);
        send_from_new_socket(pool, &query)?
    };
    socket
        .receive(deadline, |datagram| response_rcode(datagram, id))
        .await
        .map_err(|cause| {
            exchange_error(pool, UpstreamExchangeStep::Read, Some(socket.local), cause)
        })
}

impl StartedUdpExchange {
    /// Returns whether the upstream has refused any query since this one was sent, given its
    /// current count of `refusals`.
    pub(crate) fn is_refused(&self, refusals: u64) -> bool {
        refusals != self.refusals
    }

    /// Registers the socket with the tokio runtime, and returns it with the message id and anything
    /// already read.
    fn adopt(self, pool: &UdpSocketPool) -> Result<SentUdpQuery, ExchangeError> {
        let local = self.socket.registration.local();
        let socket = AsyncUpstreamSocket::new(self.socket).map_err(|error| {
            exchange_error(pool, UpstreamExchangeStep::Dial, Some(local), error.into())
        })?;
        Ok(SentUdpQuery {
            socket,
            id: self.id,
            arrived: self.arrived,
        })
    }
}

/// Sends a query with a random id, from an idle socket if the options and the pool allow that.
fn send_query(
    pool: &UdpSocketPool,
    question: &Question,
    options: UdpOptions,
) -> Result<SentUdpQuery, ExchangeError> {
    let id = rand::random();
    let mut query = Vec::with_capacity(QUERY_BUFFER_SIZE);
    let payload_size = options.edns.then_some(UDP_PAYLOAD);
    question.write_query(&mut query, id, payload_size, UpstreamProtocol::Udp);

    let reused = if options.new_socket {
        None
    } else {
        pool.reuse(&query)
    };
    let socket = match reused {
        Some(socket) => socket,
        None => send_from_new_socket(pool, &query)?,
    };
    Ok(SentUdpQuery {
        socket,
        id,
        arrived: None,
    })
}

/// Returns the response in a datagram, or the reason why it is of no use. Returns `None` if the
/// datagram is not a response to the query with this `id`, and has to be ignored.
#[inline]
fn read_response(
    datagram: &[u8],
    question: &Question,
    id: u16,
    options: UdpOptions,
) -> Option<Result<Message, ExchangeErrorKind>> {
    let has_other_case = options.exact_case && !question.is_echoed_exactly(datagram);
    if has_other_case && question.is_answered_by(datagram, id) {
        return Some(Err(ExchangeErrorKind::CaseMismatch));
    }
    match question.match_response(datagram, id) {
        UdpResponseMatch::Answer(message) => Some(Ok(message)),
        UdpResponseMatch::HeaderError if options.edns => Some(Err(ExchangeErrorKind::NoEdns)),
        UdpResponseMatch::HeaderError | UdpResponseMatch::Stray => None,
    }
}

fn send_from_new_socket(
    pool: &UdpSocketPool,
    query: &[u8],
) -> Result<AsyncUpstreamSocket, ExchangeError> {
    let mut socket = pool
        .open()
        .map_err(|error| exchange_error(pool, UpstreamExchangeStep::Dial, None, error.into()))?;
    match socket.send(query) {
        Ok(()) => Ok(socket),
        Err(error) => Err(exchange_error(
            pool,
            UpstreamExchangeStep::Write,
            Some(socket.local),
            error.into(),
        )),
    }
}

/// Builds the error for a failed UDP exchange.
fn exchange_error(
    pool: &UdpSocketPool,
    step: UpstreamExchangeStep,
    local: Option<SocketAddr>,
    cause: ExchangeErrorKind,
) -> ExchangeError {
    ExchangeError {
        step,
        protocol: UpstreamProtocol::Udp,
        local,
        peer: pool.peer(),
        cause,
    }
}

/// The initial capacity of the query buffer, which is enough for most queries.
const QUERY_BUFFER_SIZE: usize = 128;
