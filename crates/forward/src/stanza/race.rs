//! One query to several upstreams, until one answers.
//!
//! An attempt that takes longer than its patience is not given up: the next
//! upstream is asked too, and whichever answers first is heard. So a slow
//! upstream costs a query of its own, not the query. What the others say is
//! waited for in the background, to learn how long they take.
//!
//! Neither is an attempt given up that is under way when the client has to be
//! told that there is no answer: a resolver that does not know a name yet may
//! need longer, and what it says is kept for the next client.
//!
//! Each attempt holds a socket. While descriptors are scarce, a query therefore keeps only its
//! oldest and its newest attempt, and none goes on in the background.

use std::collections::BTreeSet;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use portolan_proto::Message;
use portolan_proto::Rcode;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;
use tokio::time::timeout_at;

use crate::ForwardAnswer;
use crate::ForwardContext;
use crate::ForwardError;
use crate::Question;
use crate::Transport;
use crate::stanza::hedge::HedgeBudget;
use crate::stanza::hedge::LOSS_GRACE;
use crate::stanza::policy::AttemptPlan;
use crate::stanza::policy::MAX_SENDS;
use crate::stanza::policy::PlannedAttempt;
use crate::upstream::Upstream;
use crate::upstream::error::ExchangeError;
use crate::upstream::error::ExchangeErrorKind;
use crate::upstream::error::ExchangeStep;
use crate::upstream::exchange::is_usable_rcode;
use crate::upstream::hedge_delay::HedgeDelay;
use crate::upstream::hedge_delay::overdue;
use crate::upstream::transports::SendOptions;
use crate::upstream::udp::StartedExchange;

/// Longest that a query waits for upstreams, all attempts together: the client
/// hears within 3 s, well below the 5 s after which a stub resolver gives up.
pub const TOTAL_BUDGET: Duration = Duration::from_millis(2900);

/// How long attempts go on after that.
const LATE_ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

/// Keeps an answer that comes after the client was told that there is none.
pub(crate) trait LateAnswerHandler: Clone + Send + 'static {
    /// Keeps the answer.
    fn store(self, message: Message);
}

/// Asks several upstreams one question.
pub(crate) struct UpstreamRace<'a, L> {
    /// The upstreams, in the order that a plan refers to.
    pub(crate) upstreams: &'a [Arc<Upstream>],
    /// The question.
    pub(crate) question: &'a Arc<Question>,
    /// Limits how many queries are hedged.
    pub(crate) hedging: &'a Arc<HedgeBudget>,
    /// Where attempts go on in the background.
    pub(crate) context: &'a ForwardContext,
    /// Longest wait for one answer.
    pub(crate) read_timeout: Duration,
    /// Response codes that are kept back as if they were of no use.
    pub(crate) failover: &'a [Rcode],
    /// When the client has to be told that there is no answer.
    pub(crate) deadline: Instant,
    /// Keeps an answer of use that comes after the deadline.
    pub(crate) late: Option<L>,
}

/// The attempts that wait for an answer, oldest first: one as a rule, and never many.
#[derive(Default)]
struct RunningAttempts(Vec<BoxFuture<'static, FinishedAttempt>>);

/// An attempt that has ended: its number, the upstream, and what came of it.
type FinishedAttempt = (u32, usize, Result<Message, ExchangeError>);

/// The next attempt, its upstream, how the query is sent, and the exchange if a
/// lane has begun it.
type NextAttempt<'a> = (
    PlannedAttempt,
    &'a Arc<Upstream>,
    SendOptions,
    Option<Box<StartedExchange>>,
);

/// The attempt that was begun last, until it is slow.
struct NewestAttempt<'a> {
    /// Number of the attempt.
    number: u32,
    /// The upstream that was asked.
    upstream: &'a Arc<Upstream>,
    /// Tells when another upstream is asked too.
    timer: HedgeTimer,
}

/// When another upstream is asked too, because this one is slow.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HedgeTimer {
    /// When the upstream is to be probed, for the answer is overdue.
    probe_at: Option<Instant>,
    /// When the next upstream is asked too, if [`Hedging`] has enough saved.
    hedge_at: Instant,
    /// When the next upstream is asked in any case.
    hedge_by: Instant,
}

/// What has come of the attempts so far.
#[derive(Default)]
struct RaceFallback {
    /// The last answer that was kept back.
    response: Option<ForwardAnswer>,
    /// The last error.
    error: Option<ExchangeError>,
}

// === impl Race ===

impl<L: LateAnswerHandler> UpstreamRace<'_, L> {
    /// Runs the plan until the deadline. Its first attempt may have `begun`
    /// already.
    pub(crate) async fn run(
        &self,
        mut plan: AttemptPlan,
        mut resumed: Option<(PlannedAttempt, Box<StartedExchange>)>,
    ) -> Result<ForwardAnswer, ForwardError> {
        let deadline = self.deadline;
        self.hedging.count_query();
        let mut outcome = RaceFallback::default();
        let mut running = RunningAttempts::default();
        let mut hedges = 0;
        let mut newest: Option<NewestAttempt<'_>> = None;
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
                newest = Some(NewestAttempt {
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
                            if !triggers_failover(self.failover, answer.message.rcode()) {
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
            if is_slow && let Some(NewestAttempt { upstream, .. }) = newest.take() {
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

    /// The next attempt, with a new socket if it is not the first. One that was
    /// `begun` comes first. When the most that may be was sent over UDP, TCP is
    /// what is left to try.
    fn next(
        &self,
        plan: &mut AttemptPlan,
        resumed: &mut Option<(PlannedAttempt, Box<StartedExchange>)>,
        new_socket: bool,
    ) -> Option<NextAttempt<'_>> {
        if let Some((attempt, resumed)) = resumed.take() {
            let upstream = self.upstreams.get(attempt.upstream)?;
            let options = SendOptions {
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
            let options = SendOptions {
                transport,
                new_socket,
                edns,
            };
            return Some((attempt, upstream, options, None));
        }
    }

    /// Until when an attempt that began `at` a time may take.
    fn until(&self, at: Instant) -> Instant {
        let until = at + self.read_timeout;
        if self.late.is_some() && until >= self.deadline {
            self.deadline + LATE_ANSWER_TIMEOUT
        } else {
            until.min(self.deadline)
        }
    }

    /// Lets attempts go on after the deadline, for an answer to keep.
    fn continue_late(&self, mut running: RunningAttempts) {
        let Some(late) = self.late.clone() else {
            return;
        };
        let Some(permit) = self.background() else {
            return;
        };
        let failover = self.failover.to_vec();
        self.context.spawn(async move {
            let _permit = permit;
            while let Some((_, _, result)) = running.next().await {
                if let Ok(message) = result
                    && !triggers_failover(&failover, message.rcode())
                {
                    late.store(message);
                    return;
                }
            }
        });
    }

    /// Returns a permit for attempts to go on in the background, if they can be afforded.
    fn background(&self) -> Option<OwnedSemaphorePermit> {
        let permit = self.hedging.background();
        permit.filter(|_| !self.context.sockets.are_scarce())
    }

    /// The error of attempts that have not ended at the deadline.
    fn timeout(&self) -> Option<ExchangeError> {
        let upstream = self.upstreams.first()?;
        let target = upstream.target();
        Some(ExchangeError {
            step: ExchangeStep::Read,
            network: target.network(upstream.transports.transport(self.question)),
            local: None,
            peer: target.addr,
            cause: ExchangeErrorKind::Timeout,
        })
    }

    /// Lets slow attempts go on in the background once there is an answer. Each
    /// that gets none, or one that would have been kept back, has justified a
    /// second query. Where an upstream was silent, finds out whether EDNS is the
    /// reason.
    fn continue_in_background(&self, mut running: RunningAttempts, hedges: usize) {
        if running.0.is_empty() {
            // All upstreams that were asked have answered.
            return;
        }
        let hedging = Arc::clone(self.hedging);
        let Some(permit) = self.background() else {
            return;
        };
        let failover = self.failover.to_vec();
        let (upstreams, question) = (self.upstreams.to_vec(), Arc::clone(self.question));
        self.context.spawn(async move {
            let _permit = permit;
            let until = Instant::now() + LOSS_GRACE;
            let mut lost = running.0.len();
            let is_answer = |result: &Result<Message, _>| {
                let rcode = result.as_ref().map(Message::rcode);
                rcode.is_ok_and(|rcode| !triggers_failover(&failover, rcode))
            };
            let is_silence = |error: ExchangeError| error.is_timeout();
            let mut silent = BTreeSet::new();
            while let Ok(Some((_, index, result))) = timeout_at(until, running.next()).await {
                lost -= usize::from(is_answer(&result));
                silent.extend(result.is_err_and(is_silence).then_some(index));
            }
            hedging.refund(lost.min(hedges));
            while let Some((_, index, result)) = running.next().await {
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

    /// The answer of the upstream at an index.
    fn answer(&self, index: usize, message: Message) -> ForwardAnswer {
        let upstream = self.upstreams.get(index);
        let label = upstream.map_or_else(Default::default, |it| Arc::clone(it.label()));
        ForwardAnswer::from_upstream(message, label)
    }
}

// === impl Running ===

impl RunningAttempts {
    /// The next attempt that ends; `None` if there is none. Cancel safe.
    async fn next(&mut self) -> Option<FinishedAttempt> {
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

// === impl Newest ===

impl NewestAttempt<'_> {
    /// Says whether the next upstream is to be asked now; `can_spend` says
    /// whether that can be afforded. If not, a probe has to do.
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

// === impl HedgeTimer ===

impl HedgeTimer {
    /// The timer for an upstream that is asked `at` a time. `is_repeat` says
    /// that all have been asked before.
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

    /// When there is something to do next.
    pub(crate) fn due(&self) -> Instant {
        self.probe_at.unwrap_or(self.hedge_at)
    }
}

// === impl Outcome ===

impl RaceFallback {
    /// The result when no attempt is left.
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

/// Whether an answer with a code is kept back while another upstream may do
/// better: it says nothing about the name, or is one of those configured.
pub(crate) fn triggers_failover(failover: &[Rcode], rcode: Rcode) -> bool {
    !is_usable_rcode(rcode) || failover.contains(&rcode)
}

/// Whether the attempt with a number is a repetition: all upstreams have been
/// asked before.
pub(crate) fn is_repeat(number: u32, upstreams: usize) -> bool {
    usize::try_from(number).is_ok_and(|number| number >= upstreams)
}

/// Waits until an upstream refuses another query, if it has not yet: it is gone
/// then. Its system refuses no query that the upstream took just before it ended.
async fn refusal(upstream: Option<&Arc<Upstream>>, is_refused: bool) {
    match upstream {
        Some(_) if is_refused => {}
        Some(upstream) => upstream.refusal().await,
        None => std::future::pending().await,
    }
}

/// Least patience before a query is repeated on a connection. TCP repeats what
/// is lost; only a connection that is gone for good is worth another one.
const MIN_TCP_REPEAT_DELAY: Duration = crate::upstream::stream::connection::SILENCE_TIMEOUT;

/// Error text when no upstream is worth asking.
pub(crate) const NO_HEALTHY: &str = "no healthy proxies";
