//! Runs one query against several upstreams, with hedging, until one answers.
//!
//! An attempt that exceeds its hedge delay is not cancelled: the next upstream is queried too, and
//! the first answer wins. A slow upstream therefore costs an extra query instead of failing the
//! client's. The remaining attempts continue in the background to measure their round-trip times.
//!
//! With `policy sequential`, an upstream has the query to itself for `read_timeout`, unless it fails
//! earlier. The later ones may not filter, not know an office's names, or not encrypt.
//!
//! No query waits for a stalled upstream. It is asked alongside the next one, because it may
//! still answer its local names.
//!
//! Attempts also continue after the client has been sent an error at the deadline: a resolver with
//! a cold cache may need longer, and its answer is cached for the next client.
//!
//! A validator's verdict that the answer is bogus ends the query as an answer does. If it arrives
//! after another upstream's answer, it replaces that answer in the cache.
//!
//! Each attempt holds a socket. While descriptors are scarce, a query therefore keeps only its
//! oldest and its newest attempt, and none continues in the background.

mod background;

use std::future::{pending, poll_fn, ready};
use std::mem;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, OptionFuture};
use portolan_proto::Message;
use tokio::time::Instant;

use crate::question::UpstreamProtocol;
use crate::stanza::availability::can_resolve;
use crate::stanza::failover::{Failover, is_final};
use crate::stanza::hedge::HedgeBudget;
use crate::stanza::hedge_timer::HedgeTimer;
use crate::stanza::policy::{MAX_SENDS, PlannedUpstreamAttempt, UpstreamAttemptPlan};
use crate::upstream::Upstream;
use crate::upstream::error::{ExchangeError, ExchangeErrorKind};
use crate::upstream::exchange::{ExchangeDeadline, StartedExchange};
use crate::upstream::health::{AttemptRole, UpstreamCondition};
use crate::upstream::transports::UpstreamSendOptions;
use crate::{
    ForwardAnswer, ForwardConfig, ForwardContext, ForwardError, Question, Transport,
    UpstreamSelectionPolicy,
};

/// The total time that a query waits for upstreams, across all attempts. The client gets a response
/// within 3 s, well before a stub resolver gives up after 5 s.
pub const TOTAL_BUDGET: Duration = Duration::from_millis(2900);

/// The time up to which a handshake can postpone the next upstream, which then still has half a second.
const HANDSHAKE_LIMIT: Duration = Duration::from_millis(2400);

/// The time for which upstream attempts continue after the query's deadline, so that a late answer
/// can be cached.
const LATE_ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

/// A receiver for an answer that arrives after the client has already been sent a response.
pub(crate) trait LateAnswerHandler: Clone + Send + Sync + 'static {
    /// Stores the late answer.
    fn store(self, message: Message);
}

/// One query to the upstreams of a `forward` directive, which is also sent to the next upstream
/// (hedged) when an attempt is slow.
pub(crate) struct HedgedUpstreamQuery<'a, L> {
    /// The upstreams, in the order that the indexes in the `UpstreamAttemptPlan` refer to.
    pub(crate) upstreams: &'a [Arc<Upstream>],
    pub(crate) question: &'a Arc<Question>,
    /// Limits how many queries are hedged.
    pub(crate) hedging: &'a Arc<HedgeBudget>,
    /// The context in which attempts continue in the background.
    pub(crate) context: &'a ForwardContext,
    pub(crate) config: &'a ForwardConfig,
    /// The time at which the client gets an error if there is no answer.
    pub(crate) deadline: Instant,
    /// Receives a usable answer that arrives after the deadline, and a validator's verdict that
    /// arrives after another upstream's answer.
    pub(crate) late: Option<L>,
    /// Whether an answer may fall through to another stanza, so that a late one cannot be cached.
    pub(crate) may_fall_through: bool,
}

/// The attempts that are waiting for a response, oldest first. There is usually one, and never
/// many.
#[derive(Default)]
struct RunningUpstreamAttempts(Vec<BoxFuture<'static, FinishedUpstreamAttempt>>);

/// An attempt that has ended with a response or an error.
struct FinishedUpstreamAttempt {
    /// The position of the attempt among those of its query, starting at 1.
    number: u32,
    /// The index of the upstream in its stanza.
    upstream_index: usize,
    result: Result<Message, ExchangeError>,
}

/// The attempts of one query so far.
pub(crate) struct QueryAttempts<'a> {
    plan: UpstreamAttemptPlan,
    running: RunningUpstreamAttempts,
    newest: Option<NewestUpstreamAttempt<'a>>,
    exclusive: Option<ExclusiveUpstream>,
    /// The number of attempts that were started.
    count: u32,
    /// The number of those that were charged to the hedge budget.
    hedges: usize,
    fallback: UpstreamFallbackResult,
}

/// The upstream that has a query to itself, so that slow attempts are only repeated to it.
#[derive(Clone, Copy)]
struct ExclusiveUpstream {
    /// The index of the upstream in its stanza.
    index: usize,
    /// The latest time at which the next upstream is asked. The first attempt usually times out earlier.
    until: Instant,
}

/// The most recently started attempt, tracked until it becomes slow.
struct NewestUpstreamAttempt<'a> {
    number: u32,
    upstream: &'a Arc<Upstream>,
    /// Determines when the next upstream is queried too.
    timer: HedgeTimer,
    /// Whether the upstream has refused a datagram since a UDP worker thread sent this one.
    is_refused: bool,
}

/// The latest unusable response and the latest error from the upstreams, which decide a query's
/// result if no attempt succeeds.
#[derive(Default)]
struct UpstreamFallbackResult {
    /// The last response that triggered a failover.
    response: Option<ForwardAnswer>,
    error: Option<ExchangeError>,
}

impl<'a, L: LateAnswerHandler> HedgedUpstreamQuery<'a, L> {
    /// Queries the upstreams as planned until an answer arrives or the deadline passes. `resumed`
    /// is the first attempt, if a UDP worker thread has already started it.
    pub(crate) async fn run(
        &self,
        attempts: &mut QueryAttempts<'a>,
        resumed: Option<(PlannedUpstreamAttempt, StartedExchange)>,
    ) -> Result<ForwardAnswer, ForwardError> {
        self.hedging.count_query();
        if let Some((attempt, exchange)) = resumed {
            self.start(attempts, attempt, Some(exchange));
        } else if attempts.plan.starts_with_two {
            self.start_next(attempts);
            // The loop then starts the second attempt without waiting for the first.
            attempts.newest = None;
        }

        loop {
            self.start_next(attempts);
            if attempts.running.is_empty() {
                break;
            }

            let wake = attempts.next_wakeup(self.deadline);
            let exclusive = attempts
                .exclusive
                .and_then(|exclusive| self.upstreams.get(exclusive.index));
            let finished = tokio::select! {
                biased;
                finished = attempts.running.next() => finished,
                () = wait_for_upstream_failure(attempts.newest.as_ref(), exclusive) => {
                    self.move_on(attempts);
                    None
                }
                () = tokio::time::sleep_until(wake) => {
                    if wake >= self.deadline {
                        self.record_timeout(&mut attempts.fallback);
                        if self.caches_late_answer() {
                            self.continue_late(mem::take(&mut attempts.running));
                        }
                        attempts.running = RunningUpstreamAttempts::default();
                        break;
                    }
                    self.on_timer(attempts, wake);
                    None
                }
            };
            if let Some(finished) = finished
                && let Some(answer) = self.on_finished(attempts, finished).await
            {
                self.continue_in_background(mem::take(&mut attempts.running), attempts.hedges);
                return Ok(answer);
            }
        }

        self.hedging.refund(attempts.hedges);
        mem::take(&mut attempts.fallback).into_result()
    }

    /// Continues the attempts of a query that a backup has answered. An answer shows that its upstream is
    /// back, and replaces the backup's in the cache.
    pub(crate) fn continue_overtaken(&self, attempts: QueryAttempts<'a>) {
        if !attempts.running.is_empty() {
            self.continue_late(attempts.running);
        }
    }

    /// Starts the next attempt, unless the newest one is not slow yet or none is left.
    fn start_next(&self, attempts: &mut QueryAttempts<'a>) {
        while attempts.newest.is_none() {
            let next = match attempts.exclusive {
                Some(exclusive) => attempts.plan.next_at(exclusive.index),
                None => attempts.plan.next(),
            };
            let Some(attempt) = next else {
                return;
            };
            self.start(attempts, attempt, None);
        }
    }

    /// Starts an attempt or continues a `resumed` one, unless the upstream has no transport for it.
    fn start(
        &self,
        attempts: &mut QueryAttempts<'a>,
        attempt: PlannedUpstreamAttempt,
        resumed: Option<StartedExchange>,
    ) {
        let PlannedUpstreamAttempt {
            upstream: index,
            round,
        } = attempt;
        let Some(upstream) = self.upstreams.get(index) else {
            return;
        };
        let new_socket = attempts.count > 0;
        let Some(mut options) = self.send_options(upstream, round, new_socket) else {
            return;
        };
        let started = match &resumed {
            Some(exchange) => {
                options.edns = exchange.has_edns();
                exchange.started()
            }
            None => Instant::now(),
        };

        attempts.count += 1;
        let number = attempts.count;
        let condition = upstream.condition();
        if self.is_preferred_over_later_upstreams(attempt) && !condition.is_unresponsive() {
            let until = started + self.config.read_timeout.max(HANDSHAKE_LIMIT);
            attempts.exclusive = Some(ExclusiveUpstream { index, until });
        }

        let is_repeat = attempts.plan.has_tried_all();
        let role = self.attempt_role(number, condition, is_repeat);
        let pace = self.pacing_transport(upstream, options.transport);
        let timer = match attempts.exclusive {
            Some(_) => HedgeTimer::exclusive(upstream, pace, round, started),
            None => HedgeTimer::new(upstream, pace, round, is_repeat, started),
        };
        let is_refused = resumed
            .as_ref()
            .is_some_and(|exchange| exchange.is_refused(upstream.refusals()));
        // A query does not wait for a stalled upstream, so the next attempt starts at once.
        attempts.newest = (role != AttemptRole::Alongside).then_some(NewestUpstreamAttempt {
            number,
            upstream,
            timer,
            is_refused,
        });

        if attempts.running.len() > 1 && self.context.sockets.are_scarce() {
            attempts.running.keep_only_oldest();
        }
        let upstream = Arc::clone(upstream);
        let question = Arc::clone(self.question);
        let deadline = self.attempt_deadline(started);
        attempts.running.push(Box::pin(async move {
            let result = upstream
                .attempt(&question, role, options, resumed, deadline)
                .await;
            FinishedUpstreamAttempt {
                number,
                upstream_index: index,
                result,
            }
        }));
    }

    /// Returns whether this is the first attempt at an upstream that others follow under `policy
    /// sequential`.
    fn is_preferred_over_later_upstreams(&self, attempt: PlannedUpstreamAttempt) -> bool {
        attempt.round == 0
            && self.config.policy == UpstreamSelectionPolicy::Sequential
            && attempt.upstream + 1 < self.upstreams.len()
    }

    /// Returns the role of the attempt with this `number`, whose upstream is in `condition`.
    /// `is_repeat` is set if every upstream has been tried.
    fn attempt_role(
        &self,
        number: u32,
        condition: UpstreamCondition,
        is_repeat: bool,
    ) -> AttemptRole {
        match condition {
            UpstreamCondition::Stalling if !is_repeat && can_resolve(self.upstreams) => {
                AttemptRole::Alongside
            }
            _ if number == 1 => AttemptRole::First,
            _ => AttemptRole::Later,
        }
    }

    /// Returns the transport whose delays decide when an attempt over `transport` is slow.
    fn pacing_transport(&self, upstream: &Upstream, transport: Transport) -> Transport {
        // A datagram between attempts over TCP keeps their pace, so that they do not pile up.
        match transport {
            Transport::Udp => upstream.transports.transport_for(self.question),
            Transport::Tcp => Transport::Tcp,
        }
    }

    /// Returns how to send an attempt, or `None` to skip it. The last attempt after datagrams uses
    /// TCP. The second one for a client with a connection uses UDP, which is all that some routers have.
    fn send_options(
        &self,
        upstream: &Upstream,
        round: u32,
        new_socket: bool,
    ) -> Option<UpstreamSendOptions> {
        let transports = &upstream.transports;
        let is_last = round >= u32::from(MAX_SENDS);
        // The other transport gets one try, because some upstreams answer over only one of them.
        let (transport, earlier_sends) = match transports.transport_for(self.question) {
            Transport::Udp if is_last => (Transport::Tcp, round),
            Transport::Tcp if is_last => return None,
            Transport::Tcp if round == 1 && transports.allows_udp() => (Transport::Udp, 0),
            preferred => (preferred, round),
        };
        let edns = transports.is_offered_edns(self.question, earlier_sends, Instant::now());
        Some(UpstreamSendOptions {
            transport,
            new_socket,
            edns,
        })
    }

    /// Handles the result of an attempt, and returns the answer if it ends the query.
    async fn on_finished(
        &self,
        attempts: &mut QueryAttempts<'a>,
        finished: FinishedUpstreamAttempt,
    ) -> Option<ForwardAnswer> {
        let index = finished.upstream_index;
        let upstream = self.upstreams.get(index)?;
        let is_newest = attempts
            .newest
            .take_if(|newest| newest.number == finished.number)
            .is_some();
        let is_exclusive = attempts
            .exclusive
            .is_some_and(|exclusive| exclusive.index == index);

        match finished.result {
            Ok(message) => {
                let answer = ForwardAnswer::from_upstream(message, Arc::clone(upstream.label()));
                attempts.plan.record_response(index);
                if is_final(&self.config.failover, &answer.message) {
                    return Some(answer);
                }
                if attempts.plan.has_next() && !self.fails_over(upstream, &answer.message).await {
                    return Some(answer);
                }
                attempts.fallback.response = Some(answer);
            }
            Err(error) => {
                let stays_exclusive = is_exclusive && may_still_answer(upstream, &error);
                attempts.fallback.error = Some(error);
                if stays_exclusive {
                    return None;
                }
                attempts.plan.record_failure(!is_newest);
            }
        }

        if is_exclusive {
            attempts.exclusive = None;
            attempts.newest = None;
        }
        None
    }

    /// Returns whether the next upstream is asked after a response that is not final.
    async fn fails_over(&self, upstream: &Upstream, message: &Message) -> bool {
        match Failover::after(message, upstream.condition(), self.config) {
            Failover::No => false,
            Failover::Yes => true,
            Failover::IfAllRefused => Box::pin(upstream.refuses_any_name(self.deadline)).await,
        }
    }

    /// Moves on from an upstream whose time is up or whose attempt is slow, or probes one whose
    /// response is only overdue. `wake` is the time for which the timer was set.
    fn on_timer(&self, attempts: &mut QueryAttempts<'a>, wake: Instant) {
        if attempts
            .exclusive
            .is_some_and(|exclusive| wake >= exclusive.until)
        {
            return self.move_on(attempts);
        }
        let Some(newest) = &mut attempts.newest else {
            return;
        };
        if newest.timer.handle_timeout(self.hedging.can_spend()) {
            return self.on_slow(attempts);
        }

        newest.upstream.probe_soon();
        // Several silent upstreams in a row must not cost the time of a probe each.
        if let Some(exclusive) = attempts.exclusive {
            // The last one is asked whatever its probe finds, unless backups wait for that result.
            let end = self.upstreams.len() - usize::from(self.config.backup_count == 0);
            for upstream in self
                .upstreams
                .get(exclusive.index + 1..end)
                .unwrap_or_default()
            {
                upstream.probe_soon();
            }
        }
    }

    /// Moves on from an upstream that is gone, or whose time is up.
    fn move_on(&self, attempts: &mut QueryAttempts<'a>) {
        attempts.exclusive = None;
        self.on_slow(attempts);
    }

    /// Lets the next attempt start, while the newest one keeps running.
    fn on_slow(&self, attempts: &mut QueryAttempts<'a>) {
        let Some(NewestUpstreamAttempt { upstream, .. }) = attempts.newest.take() else {
            return;
        };
        upstream.mark_suspect();
        if attempts.exclusive.is_some() {
            return;
        }
        attempts.plan.record_slow();
        if attempts.plan.has_next() {
            upstream.transports.metrics().hedged();
            self.hedging.spend();
            attempts.hedges += 1;
        }
    }

    fn caches_late_answer(&self) -> bool {
        self.late.is_some() && !self.may_fall_through
    }

    /// Returns the deadline of an attempt that began at `started`.
    fn attempt_deadline(&self, started: Instant) -> ExchangeDeadline {
        let response = started + self.config.read_timeout;
        if self.caches_late_answer() && response >= self.deadline {
            return ExchangeDeadline::fixed(self.deadline + LATE_ANSWER_TIMEOUT);
        }
        ExchangeDeadline {
            response: response.min(self.deadline),
            latest: self.deadline,
        }
    }

    /// Records a timeout for the attempts that are still running at the deadline, unless an earlier
    /// attempt has left an error.
    fn record_timeout(&self, fallback: &mut UpstreamFallbackResult) {
        if fallback.error.is_none()
            && let Some(upstream) = self.upstreams.first()
        {
            let transport = upstream.transports.transport_for(self.question);
            let error = upstream
                .target()
                .read_error(transport, ExchangeErrorKind::Timeout);
            fallback.error = Some(error);
        }
    }
}

impl QueryAttempts<'_> {
    pub(crate) fn new(plan: UpstreamAttemptPlan) -> Self {
        Self {
            plan,
            running: RunningUpstreamAttempts::default(),
            newest: None,
            exclusive: None,
            count: 0,
            hedges: 0,
            fallback: UpstreamFallbackResult::default(),
        }
    }

    /// Returns the time at which the query has to act if no attempt finishes, at most `deadline`.
    fn next_wakeup(&self, deadline: Instant) -> Instant {
        let timer_due = self
            .newest
            .as_ref()
            .map_or(deadline, |newest| newest.timer.due());
        let exclusive_until = self.exclusive.map_or(deadline, |exclusive| exclusive.until);
        timer_due.min(exclusive_until).min(deadline)
    }
}

impl FinishedUpstreamAttempt {
    fn has_timed_out(&self) -> bool {
        self.result.as_ref().is_err_and(ExchangeError::is_timeout)
    }
}

impl RunningUpstreamAttempts {
    fn len(&self) -> usize {
        self.0.len()
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn push(&mut self, attempt: BoxFuture<'static, FinishedUpstreamAttempt>) {
        self.0.push(attempt);
    }

    fn keep_only_oldest(&mut self) {
        self.0.truncate(1);
    }

    /// Waits for the next attempt to finish. Returns `None` if none is running. Cancel safe.
    async fn next(&mut self) -> Option<FinishedUpstreamAttempt> {
        poll_fn(|cx| {
            let found = self.0.iter_mut().enumerate().find_map(|(index, attempt)| {
                match attempt.poll_unpin(cx) {
                    Poll::Ready(ended) => Some((index, ended)),
                    Poll::Pending => None,
                }
            });
            match found {
                Some((index, ended)) => {
                    drop(self.0.remove(index));
                    Poll::Ready(Some(ended))
                }
                None if self.0.is_empty() => Poll::Ready(None),
                None => Poll::Pending,
            }
        })
        .await
    }
}

impl UpstreamFallbackResult {
    /// Returns the result of a query whose upstream attempts are used up without a usable answer.
    fn into_result(self) -> Result<ForwardAnswer, ForwardError> {
        if let Some(answer) = self.response {
            return Ok(answer);
        }
        Err(match self.error {
            None => ForwardError::unreachable(NO_HEALTHY.to_owned()),
            Some(error) if error.is_reached() => ForwardError::network(error.to_string()),
            Some(error) => ForwardError::unreachable(error.to_string()),
        })
    }
}

/// Returns whether another attempt at the upstream may succeed despite `error`, because the fault
/// lies with this host, or the upstream may merely lack TCP.
fn may_still_answer(upstream: &Upstream, error: &ExchangeError) -> bool {
    let may_lack_tcp = error.protocol == UpstreamProtocol::Tcp
        && !error.is_timeout()
        && upstream.transports.allows_udp();
    error.is_local() || may_lack_tcp
}

/// Completes when the exclusive upstream fails a probe, or when the newest one refuses any datagram
/// (ICMP). That shows that its process has exited, which a query that it had accepted would never reveal.
async fn wait_for_upstream_failure(
    newest: Option<&NewestUpstreamAttempt<'_>>,
    exclusive: Option<&Arc<Upstream>>,
) {
    let unreachable = newest.map(|newest| newest.upstream.unreachable.notified());
    let probe_failure = exclusive.map(|upstream| upstream.probe_failure.notified());
    tokio::select! {
        () = ready(()), if newest.is_some_and(|newest| newest.is_refused) => {}
        Some(()) = OptionFuture::from(unreachable) => {}
        Some(()) = OptionFuture::from(probe_failure) => {}
        else => pending().await,
    }
}

/// The error text for a query that has no healthy upstream.
pub(crate) const NO_HEALTHY: &str = "no healthy proxies";
