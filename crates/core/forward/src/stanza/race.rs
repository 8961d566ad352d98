//! Runs one query against several upstreams, with hedging, until one answers.
//!
//! An attempt that exceeds its hedge delay is not cancelled: the next upstream is queried too, and
//! the first answer wins. A slow upstream therefore costs an extra query instead of failing the
//! client's. The remaining attempts continue in the background to measure their round-trip times.
//!
//! Attempts also continue after the client has been sent an error at the deadline: a resolver with
//! a cold cache may need longer, and its answer is cached for the next client.
//!
//! A validator's verdict that the answer is bogus ends the query as an answer does. If it arrives
//! after another upstream's answer, it replaces that answer in the cache.
//!
//! Each attempt holds a socket. While descriptors are scarce, a query therefore keeps only its
//! oldest and its newest attempt, and none continues in the background.

use std::collections::BTreeSet;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use portolan_proto::{Message, Rcode};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, timeout_at};

use crate::stanza::hedge::{HedgeBudget, LOSS_GRACE};
use crate::stanza::policy::{MAX_SENDS, PlannedUpstreamAttempt, UpstreamAttemptPlan};
use crate::upstream::Upstream;
use crate::upstream::error::{ExchangeError, ExchangeErrorKind, UpstreamExchangeStep};
use crate::upstream::exchange::{ExchangeDeadline, is_usable_rcode};
use crate::upstream::hedge_delay::{HedgeDelay, overdue};
use crate::upstream::transports::UpstreamSendOptions;
use crate::upstream::udp::StartedUdpExchange;
use crate::{ForwardAnswer, ForwardContext, ForwardError, Question, Transport};

/// The total time that a query waits for upstreams, across all attempts. The client gets a response
/// within 3 s, well before a stub resolver gives up after 5 s.
pub const TOTAL_BUDGET: Duration = Duration::from_millis(2900);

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
    /// The timeout for one response.
    pub(crate) read_timeout: Duration,
    /// Extra response codes after which another upstream is tried.
    pub(crate) failover: &'a [Rcode],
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

/// A finished attempt: its number, the upstream's index and the result.
type FinishedUpstreamAttempt = (u32, usize, Result<Message, ExchangeError>);

/// The next attempt, its upstream, its send options, and the exchange if a UDP worker thread has
/// already started it.
type NextUpstreamAttempt<'a> = (
    PlannedUpstreamAttempt,
    &'a Arc<Upstream>,
    UpstreamSendOptions,
    Option<Box<StartedUdpExchange>>,
);

/// The most recently started attempt, tracked until it becomes slow.
struct NewestUpstreamAttempt<'a> {
    number: u32,
    upstream: &'a Arc<Upstream>,
    /// Determines when the next upstream is queried too.
    timer: HedgeTimer,
}

/// The deadlines at which a slow attempt triggers a probe or a hedged query to the next upstream.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HedgeTimer {
    /// The time at which the response is overdue and the upstream is probed.
    probe_at: Option<Instant>,
    /// The time at which the next upstream is queried too, if [`HedgeBudget`] has enough credit.
    hedge_at: Instant,
    /// The time at which the next upstream is queried regardless of the budget.
    hedge_by: Instant,
}

/// The latest unusable response and the latest error from the upstreams, which decide a query's
/// result if no attempt succeeds.
#[derive(Default)]
struct UpstreamFallbackResult {
    /// The last response that triggered a failover.
    response: Option<ForwardAnswer>,
    error: Option<ExchangeError>,
}

impl<L: LateAnswerHandler> HedgedUpstreamQuery<'_, L> {
    /// Queries the upstreams as planned until an answer arrives or the deadline passes. `resumed`
    /// is the first attempt, if a UDP worker thread has already started it.
    pub(crate) async fn run(
        &self,
        mut plan: UpstreamAttemptPlan,
        mut resumed: Option<(PlannedUpstreamAttempt, Box<StartedUdpExchange>)>,
    ) -> Result<ForwardAnswer, ForwardError> {
        let deadline = self.deadline;
        self.hedging.count_query();
        let mut outcome = UpstreamFallbackResult::default();
        let mut running = RunningUpstreamAttempts::default();
        let mut hedges = 0;
        let mut newest: Option<NewestUpstreamAttempt<'_>> = None;
        let mut number = 0;
        loop {
            let mut is_refused = false;
            if newest.is_none()
                && let Some((attempt, upstream, options, resumed)) =
                    self.next(&mut plan, &mut resumed, number > 0)
            {
                number += 1;
                let at = resumed.as_ref().map_or_else(Instant::now, |it| it.started);
                is_refused = resumed
                    .as_ref()
                    .is_some_and(|it| it.is_refused(upstream.refusals()));
                let is_repeat = is_repeat(number, self.upstreams.len());
                newest = Some(NewestUpstreamAttempt {
                    number,
                    upstream,
                    timer: HedgeTimer::new(
                        upstream,
                        options.transport,
                        attempt.round,
                        is_repeat,
                        at,
                    ),
                });
                let until = self.until(at);
                let (queried, question) = (Arc::clone(upstream), Arc::clone(self.question));
                if running.0.len() > 1 && self.context.sockets.are_scarce() {
                    running.0.truncate(1);
                }
                running.0.push(Box::pin(async move {
                    let exchange = queried.attempt(&question, options, resumed, until);
                    (number, attempt.upstream, exchange.await)
                }));
            }
            if running.0.is_empty() {
                self.hedging.refund(hedges);
                return outcome.end();
            }
            let wake = newest
                .as_ref()
                .map_or(deadline, |newest| newest.timer.due())
                .min(deadline);
            let queried = newest.as_ref().map(|newest| newest.upstream);
            let is_slow = tokio::select! {
                biased;
                Some((number, index, result)) = running.next() => {
                    let is_newest = newest.take_if(|newest| newest.number == number).is_some();
                    match result {
                        Ok(message) => {
                            let answer = self.answer(index, message);
                            if is_final(self.failover, &answer.message) {
                                self.continue_in_background(running, hedges);
                                return Ok(answer);
                            }
                            plan.settle(index);
                            outcome.response = Some(answer);
                        }
                        Err(error) => {
                            outcome.error = Some(error);
                            plan.failed(!is_newest);
                        }
                    }
                    false
                }
                () = refusal(queried, is_refused) => true,
                () = tokio::time::sleep_until(wake) => {
                    if wake >= deadline {
                        self.hedging.refund(hedges);
                        outcome.error = outcome.error.or_else(|| self.timeout());
                        self.continue_late(running);
                        return outcome.end();
                    }
                    let can_spend = self.hedging.can_spend();
                    newest.as_mut().is_some_and(|newest| newest.handle_timeout(can_spend))
                }
            };
            if is_slow && let Some(NewestUpstreamAttempt { upstream, .. }) = newest.take() {
                upstream.failed();
                plan.slow();
                if plan.has_next() {
                    upstream.hedged();
                    self.hedging.spend();
                    hedges += 1;
                }
            }
        }
    }

    /// Returns the next attempt, starting with `resumed` if there is one. Once `MAX_SENDS`
    /// datagrams have gone to an upstream, the last attempt uses TCP.
    fn next(
        &self,
        plan: &mut UpstreamAttemptPlan,
        resumed: &mut Option<(PlannedUpstreamAttempt, Box<StartedUdpExchange>)>,
        new_socket: bool,
    ) -> Option<NextUpstreamAttempt<'_>> {
        if let Some((attempt, resumed)) = resumed.take() {
            let upstream = self.upstreams.get(attempt.upstream)?;
            let options = UpstreamSendOptions {
                transport: Transport::Udp,
                new_socket,
                edns: resumed.edns,
            };
            return Some((attempt, upstream, options, Some(resumed)));
        }
        loop {
            let attempt = plan.next()?;
            let upstream = self.upstreams.get(attempt.upstream)?;
            let usual = upstream.transports.transport(self.question);
            let is_last = usize::try_from(attempt.round).is_ok_and(|round| round >= MAX_SENDS);
            let transport = match (is_last, usual) {
                (false, usual) => usual,
                (true, Transport::Udp) => Transport::Tcp,
                (true, Transport::Tcp) => continue,
            };
            let edns =
                upstream
                    .transports
                    .is_offered_edns(self.question, attempt.round, Instant::now());
            let options = UpstreamSendOptions {
                transport,
                new_socket,
                edns,
            };
            return Some((attempt, upstream, options, None));
        }
    }

    /// Returns the deadline of an attempt that started `at` the given time.
    fn until(&self, at: Instant) -> ExchangeDeadline {
        let response = at + self.read_timeout;
        if self.late.is_some() && !self.may_fall_through && response >= self.deadline {
            return ExchangeDeadline::fixed(self.deadline + LATE_ANSWER_TIMEOUT);
        }
        ExchangeDeadline {
            response: response.min(self.deadline),
            latest: self.deadline,
        }
    }

    /// Continues the attempts after the deadline, so that a late answer can be cached.
    fn continue_late(&self, mut running: RunningUpstreamAttempts) {
        let Some(late) = self.late.clone().filter(|_| !self.may_fall_through) else {
            return;
        };
        let Some(permit) = self.background() else {
            return;
        };
        let failover = self.failover.to_vec();
        self.context.spawn(async move {
            let _permit = permit;
            let mut is_answered = false;
            while let Some((_, _, result)) = running.next().await {
                match result {
                    Ok(message) if message.is_bogus() => return late.store(message),
                    Ok(message) if !is_answered && is_final(&failover, &message) => {
                        is_answered = true;
                        late.clone().store(message);
                    }
                    _ => {}
                }
            }
        });
    }

    /// Returns a permit to continue attempts in the background, unless none is free or descriptors
    /// are scarce.
    fn background(&self) -> Option<OwnedSemaphorePermit> {
        let permit = self.hedging.background();
        permit.filter(|_| !self.context.sockets.are_scarce())
    }

    /// Builds the timeout error for attempts that are still running at the deadline.
    fn timeout(&self) -> Option<ExchangeError> {
        let upstream = self.upstreams.first()?;
        let target = upstream.target();
        Some(ExchangeError {
            step: UpstreamExchangeStep::Read,
            network: target.network(upstream.transports.transport(self.question)),
            local: None,
            peer: target.addr,
            cause: ExchangeErrorKind::Timeout,
        })
    }

    /// Continues the slow attempts in the background once the query has an answer. For each that
    /// gets no usable response, hedging was necessary, so one hedge is refunded to the budget. If
    /// an upstream stayed silent, checks whether EDNS is the reason. A validator's verdict is cached.
    fn continue_in_background(&self, mut running: RunningUpstreamAttempts, hedges: usize) {
        if running.0.is_empty() {
            // Every upstream that was queried has responded.
            return;
        }
        let hedging = Arc::clone(self.hedging);
        let Some(permit) = self.background() else {
            return;
        };
        let failover = self.failover.to_vec();
        let (upstreams, question) = (self.upstreams.to_vec(), Arc::clone(self.question));
        let late = self.late.clone();
        self.context.spawn(async move {
            let _permit = permit;
            let until = Instant::now() + LOSS_GRACE;
            let mut lost = running.0.len();
            let is_answer = |result: &Result<Message, _>| {
                result.as_ref().is_ok_and(|it| is_final(&failover, it))
            };
            let cache_verdict = |result: &Result<Message, _>| {
                if let (Some(late), Ok(message)) = (&late, result)
                    && message.is_bogus()
                {
                    late.clone().store(message.clone());
                }
            };
            let is_silence = |error: ExchangeError| error.is_timeout();
            let mut silent = BTreeSet::new();
            while let Ok(Some((_, index, result))) = timeout_at(until, running.next()).await {
                cache_verdict(&result);
                lost -= usize::from(is_answer(&result));
                silent.extend(result.is_err_and(is_silence).then_some(index));
            }
            hedging.refund(lost.min(hedges));
            while let Some((_, index, result)) = running.next().await {
                cache_verdict(&result);
                if is_answer(&result) {
                    if lost <= hedges {
                        hedging.spend();
                    }
                    lost -= 1;
                }
                silent.extend(result.is_err_and(is_silence).then_some(index));
            }
            for upstream in silent.into_iter().filter_map(|index| upstreams.get(index)) {
                upstream.transports.probe_edns(&question).await;
            }
        });
    }

    /// Wraps a response from the upstream at `index` in an answer.
    fn answer(&self, index: usize, message: Message) -> ForwardAnswer {
        let upstream = self.upstreams.get(index);
        let label = upstream.map_or_else(Default::default, |it| Arc::clone(it.label()));
        ForwardAnswer::from_upstream(message, label)
    }
}

impl RunningUpstreamAttempts {
    /// Waits for the next attempt to finish. Returns `None` if none is running. Cancel safe.
    async fn next(&mut self) -> Option<FinishedUpstreamAttempt> {
        poll_fn(|cx| {
            let mut attempts = self.0.iter_mut().enumerate();
            let found = attempts.find_map(|(index, attempt)| match attempt.poll_unpin(cx) {
                Poll::Ready(ended) => Some((index, ended)),
                Poll::Pending => None,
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

impl NewestUpstreamAttempt<'_> {
    /// Handles the timer, and returns whether to query the next upstream now. `can_spend` is
    /// whether the hedge budget allows that; otherwise the upstream is only probed.
    fn handle_timeout(&mut self, can_spend: bool) -> bool {
        let timer = &mut self.timer;
        let is_overdue = timer.probe_at.take().is_some();
        let is_slow = !is_overdue && (can_spend || timer.hedge_at >= timer.hedge_by);
        if !is_slow {
            self.upstream.on_overdue();
        }
        if !is_overdue {
            timer.hedge_at = timer.hedge_by;
        }
        is_slow
    }
}

impl HedgeTimer {
    /// Creates the timer for a query sent to `upstream` `at` the given time. `is_repeat` is set if
    /// every upstream has been tried before.
    pub(crate) fn new(
        upstream: &Upstream,
        transport: Transport,
        round: u32,
        is_repeat: bool,
        at: Instant,
    ) -> Self {
        let round_trip = upstream.transports.round_trip(transport);
        let mut delay = HedgeDelay::new(round_trip, round, is_repeat);
        if is_repeat && transport == Transport::Tcp {
            delay = delay.at_least(MIN_TCP_REPEAT_DELAY);
        }
        Self {
            probe_at: round_trip
                .filter(|_| transport == Transport::Udp)
                .map(overdue)
                .filter(|&overdue| overdue < delay.usual)
                .map(|overdue| at + overdue),
            hedge_at: at + delay.usual,
            hedge_by: at + delay.longest,
        }
    }

    /// Returns the next deadline.
    pub(crate) fn due(&self) -> Instant {
        self.probe_at.unwrap_or(self.hedge_at)
    }
}

impl UpstreamFallbackResult {
    /// Returns the result of a query whose upstream attempts are used up without a usable answer.
    fn end(self) -> Result<ForwardAnswer, ForwardError> {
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

/// Returns whether a response ends the query. A validator's verdict does so even if `failover` lists
/// SERVFAIL, because an upstream that does not validate would return the rejected records.
fn is_final(failover: &[Rcode], message: &Message) -> bool {
    message.is_bogus() || !triggers_failover(failover, message.rcode())
}

/// Returns whether a response code is a reason to try another upstream: either it says nothing about
/// the name, or it is listed in `failover`.
pub(crate) fn triggers_failover(failover: &[Rcode], rcode: Rcode) -> bool {
    !is_usable_rcode(rcode) || failover.contains(&rcode)
}

/// Returns whether every upstream has been tried by the attempt with this `number`, so that the
/// next one is a repeat.
pub(crate) fn is_repeat(number: u32, upstreams: usize) -> bool {
    usize::try_from(number).is_ok_and(|number| number >= upstreams)
}

/// Completes when the upstream refuses any datagram (ICMP), or immediately if it already has. A
/// refusal shows that the upstream process has exited, which a query that it accepted just before
/// exiting would never reveal.
async fn refusal(upstream: Option<&Arc<Upstream>>, is_refused: bool) {
    match upstream {
        Some(_) if is_refused => {}
        Some(upstream) => upstream.refusal().await,
        None => std::future::pending().await,
    }
}

/// The minimum delay before a query is repeated over a connection. TCP retransmits lost data, so
/// only a dead connection justifies a repeat.
const MIN_TCP_REPEAT_DELAY: Duration = crate::upstream::stream::connection::SILENCE_TIMEOUT;

/// The error text for a query that has no healthy upstream.
pub(crate) const NO_HEALTHY: &str = "no healthy proxies";
