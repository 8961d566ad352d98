//! A query that a UDP worker thread has queued on a connection.

use std::fmt;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::time::Instant;

use crate::upstream::round_trip::RttEstimate;
use crate::upstream::stream::activity::MIN_SILENCE;
use crate::upstream::stream::https::SentHttpsQuery;
use crate::upstream::stream::tcp::{SentTcpQuery, stall_timeout};

/// An exchange whose query is on a connection. It has no timers, so it must be resumed if its response
/// takes longer than [`Self::patience`].
pub(crate) struct StartedStreamExchange {
    /// Whether the query has an OPT record.
    pub(crate) edns: bool,
    /// The time at which the query was queued.
    pub(crate) started: Instant,
    pub(super) query: SentStreamQuery,
}

/// A query on either kind of connection.
pub(super) enum SentStreamQuery {
    Tcp(SentTcpQuery),
    Https(SentHttpsQuery),
}

impl StartedStreamExchange {
    /// Returns the time after which the query may have to be repeated on another connection.
    pub(crate) fn patience(&self, round_trip: Option<RttEstimate>) -> Duration {
        match &self.query {
            SentStreamQuery::Tcp(sent) if sent.query.is_behind => {
                MIN_SILENCE.min(stall_timeout(round_trip))
            }
            SentStreamQuery::Tcp(_) | SentStreamQuery::Https(_) => MIN_SILENCE,
        }
    }

    /// Waits for the response or an error, and keeps it.
    pub(crate) fn poll_arrival(&mut self, context: &mut Context<'_>) -> Poll<()> {
        match &mut self.query {
            SentStreamQuery::Tcp(sent) => sent.query.poll_arrival(context),
            SentStreamQuery::Https(sent) => sent.poll_arrival(context),
        }
    }

    /// Returns the query's message id and the response, if that has arrived.
    pub(crate) fn response(&mut self) -> Option<(u16, &[u8])> {
        match &mut self.query {
            SentStreamQuery::Tcp(sent) => sent.query.response(),
            SentStreamQuery::Https(sent) => sent.response(),
        }
    }
}

impl SentStreamQuery {
    pub(super) fn into_tcp(self) -> Option<SentTcpQuery> {
        match self {
            Self::Tcp(sent) => Some(sent),
            Self::Https(_) => None,
        }
    }

    pub(super) fn into_https(self) -> Option<SentHttpsQuery> {
        match self {
            Self::Https(sent) => Some(sent),
            Self::Tcp(_) => None,
        }
    }
}

impl fmt::Debug for StartedStreamExchange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StartedStreamExchange")
            .field("started", &self.started)
            .finish_non_exhaustive()
    }
}
