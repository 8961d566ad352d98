//! The rule by which a query is repeated after its connection has ended, for TCP, TLS and HTTPS.
//!
//! While some connection to the upstream makes progress, the query is repeated until its deadline
//! (RFC 7766 §6.2.4, RFC 9113 §8.7). Without progress it fails at once, so that the next upstream is
//! asked. The query itself may be what makes the upstream close, so its repeats become rarer.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use portolan_runtime::Backoff;
use tokio::time::{Instant, sleep};

use crate::upstream::error::{ExchangeErrorKind, ExchangeStepError, UpstreamExchangeStep};
use crate::upstream::exchange::ExchangeDeadline;
use crate::upstream::stream::connections::{ChosenConnection, ConnectionPool, PooledConnection};

/// The number of times that a query is repeated without a pause.
const IMMEDIATE_REPEATS: u32 = 2;

/// The first and the longest pause before a later repeat.
const MIN_PAUSE: Duration = Duration::from_millis(20);
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// The time in which the other queries on an HTTP/2 connection learn that it has ended. Those that
/// are still pending afterwards have been accepted.
const SETTLE_TIME: Duration = Duration::from_millis(5);

/// The facts that decide whether a query is repeated after its connection has ended.
#[derive(Clone, Copy, Debug)]
struct LostQuery {
    /// The number of times that it has been repeated so far.
    repeats: u32,
    /// Whether some connection to the upstream makes progress.
    has_progress: bool,
    /// Whether the connection may have been about to close when it got the query.
    may_have_crossed_close: bool,
}

impl<C: PooledConnection> ConnectionPool<C> {
    /// Waits until a query that has failed on the `chosen` connection may be sent again, or returns its
    /// `error`. The future is boxed, so that it adds nothing to the queries that succeed.
    pub(super) fn wait_to_repeat<'a>(
        &'a self,
        chosen: &'a ChosenConnection<C>,
        error: ExchangeStepError,
        repeats: u32,
        deadline: ExchangeDeadline,
    ) -> BoxFuture<'a, Result<(), ExchangeStepError>> {
        Box::pin(async move {
            if !is_ended_by_upstream(&error) {
                return Err(error);
            }
            let is_declined = matches!(error.cause, ExchangeErrorKind::Declined);
            let lost = LostQuery {
                repeats,
                has_progress: self.settle_loss(&chosen.connection).await,
                may_have_crossed_close: chosen.reused || is_declined,
            };
            match lost.pause(rand::random()) {
                Some(Duration::ZERO) => Ok(()),
                Some(pause) if Instant::now() + pause < deadline.response => {
                    sleep(pause).await;
                    Ok(())
                }
                Some(_) | None => Err(error),
            }
        })
    }

    /// Records the failure of a query's second copy, which is not repeated.
    pub(super) fn record_failed_copy<'a>(
        &'a self,
        connection: &'a Arc<C>,
        error: ExchangeStepError,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            if is_ended_by_upstream(&error) {
                self.settle_loss(connection).await;
            }
        })
    }

    /// Takes a connection that has lost a query out of use, and returns whether some connection makes
    /// progress.
    async fn settle_loss(&self, connection: &Arc<C>) -> bool {
        let activity = connection.activity();
        activity.retire();
        if activity.has_opened() && connection.status(Instant::now()).waiting > 0 {
            sleep(SETTLE_TIME).await;
        }
        self.record_loss(connection, Instant::now())
    }
}

impl LostQuery {
    /// Returns the pause before the query is repeated, or `None` if it fails. `random` is uniform in
    /// `0.0..1.0`, and separates a query that makes the upstream close from those that were lost with it.
    fn pause(self, random: f64) -> Option<Duration> {
        if self.repeats < IMMEDIATE_REPEATS {
            return (self.has_progress || self.may_have_crossed_close).then_some(Duration::ZERO);
        }
        if !self.has_progress {
            return None;
        }
        let mut backoff = Backoff::new(MIN_PAUSE, MAX_PAUSE);
        for _ in IMMEDIATE_REPEATS..self.repeats {
            backoff.next(0.0);
        }
        Some(backoff.next(random))
    }
}

/// Returns whether the upstream has ended the connection, or turned it away. One that cannot be reached
/// has done neither, and its older connections are no better than the new one.
fn is_ended_by_upstream(error: &ExchangeStepError) -> bool {
    if error.step != UpstreamExchangeStep::Dial {
        return error.is_connection_lost();
    }
    match &error.cause {
        ExchangeErrorKind::Closed => true,
        ExchangeErrorKind::Io(error) => matches!(
            error.kind(),
            io::ErrorKind::ConnectionRefused
                | io::ErrorKind::ConnectionReset
                | io::ErrorKind::BrokenPipe
        ),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stanza::race::TOTAL_BUDGET;

    #[test]
    fn with_progress_a_dozen_repeats_fill_the_whole_time() {
        for random in [0.0, 0.999] {
            let pauses = (0..12).map(|repeats| {
                let lost = LostQuery {
                    repeats,
                    has_progress: true,
                    may_have_crossed_close: false,
                };
                lost.pause(random).unwrap()
            });
            assert!(pauses.sum::<Duration>() > TOTAL_BUDGET);
        }
    }

    #[test]
    fn without_progress_only_a_crossed_close_is_repeated_and_never_with_a_pause() {
        for (repeats, may_have_crossed_close, pause) in [
            (0, false, None),
            (0, true, Some(Duration::ZERO)),
            (IMMEDIATE_REPEATS, true, None),
        ] {
            let lost = LostQuery {
                repeats,
                has_progress: false,
                may_have_crossed_close,
            };
            assert_eq!(lost.pause(0.0), pause, "{lost:?}");
        }
    }

    #[test]
    fn an_upstream_that_cannot_be_reached_has_turned_no_connection_away() {
        let dial =
            |kind| ExchangeStepError::new(UpstreamExchangeStep::Dial, io::Error::from(kind).into());
        assert!(is_ended_by_upstream(&dial(io::ErrorKind::ConnectionReset)));
        assert!(!is_ended_by_upstream(&dial(io::ErrorKind::HostUnreachable)));
    }
}
