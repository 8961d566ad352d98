//! Decides whether an upstream that passes its health checks actually resolves queries.
//!
//! Health checks count every response as a sign of life, and only order the upstreams. An upstream
//! can be alive and still fail every query. Two findings distinguish that from a broken domain:
//!
//! - Control queries get error responses too. They query the forwarded zone itself, and a name that
//!   the upstream has answered before.
//! - Queries for [`MANY_DOMAINS`] unrelated domains fail in a row. This finds a resolver that has
//!   lost its own network and answers the control queries from its cache. A query for a new name
//!   then tells it from a resolver that only refuses the names on its block lists.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use portolan_proto::{Message, Name};
use tokio::time::Instant;

use crate::Question;
use crate::upstream::error::ExchangeErrorKind;

/// The number of domains that have to fail in a row for the upstream to be at fault.
const MANY_DOMAINS: usize = 5;

/// The time for which a failure is remembered if nothing confirms or refutes it.
const FAILURE_LIFETIME: Duration = Duration::from_secs(60);

/// The shortest time between two rounds of control queries, which test whether a failing upstream
/// can answer at all.
const CONTROL_INTERVAL: Duration = Duration::from_secs(2);

/// The time for which sockets must be available again before a shortage is considered over.
const SOCKET_RECOVERY: Duration = Duration::from_secs(2);

/// The time for which a forwarding loop is reported if the upstream answers no further query.
const LOOP_LIFETIME: Duration = Duration::from_secs(300);

/// The time for which failed TCP connections are reported if no further one is attempted.
const TCP_LIFETIME: Duration = Duration::from_secs(600);

/// The time for which TCP connections must keep failing before that is reported. A restart of the
/// upstream takes less.
const TCP_PERSISTENCE: Duration = Duration::from_secs(1);

/// The time after a failed health check during which a failed TCP connection is blamed on the same
/// outage, not on TCP.
const OUTAGE_AFTERMATH: Duration = Duration::from_secs(10);

/// The record of an upstream's recent failures, from which its problems are diagnosed.
#[derive(Debug, Default)]
pub(crate) struct UpstreamFailureHistory {
    streak: Option<UpstreamFailureStreak>,
    /// The time at which the last streak of failures ended. Queries that were sent earlier do not
    /// start a new streak.
    recovered: Option<Instant>,
    known_good: Option<Question>,
    last_control: Option<Instant>,
    has_probe_failed: bool,
    last_loop: Option<Instant>,
    /// The number of loops since the last usable answer.
    loops: usize,
    last_socket_error: Option<(Instant, ExchangeErrorKind)>,
    last_failed_probe: Option<Instant>,
    tcp_failures: Option<TcpFailures>,
}

/// The failed TCP connections since the last response over TCP.
#[derive(Debug)]
struct TcpFailures {
    first: Instant,
    last: Instant,
    cause: ExchangeErrorKind,
}

/// A thread-safe [`UpstreamFailureHistory`]. Recording a usable answer takes no lock unless
/// something has failed.
#[derive(Debug, Default)]
pub(crate) struct SharedUpstreamFailures {
    is_clean: AtomicBool,
    has_tcp_failed: AtomicBool,
    evidence: Mutex<UpstreamFailureHistory>,
}

/// An upstream's consecutive failures since its last usable answer.
#[derive(Debug)]
struct UpstreamFailureStreak {
    cause: ExchangeErrorKind,
    last: Instant,
    count: u64,
    /// The distinct domains whose queries failed, at most [`MANY_DOMAINS`].
    domains: BTreeSet<Name>,
    /// Failures that cannot be the fault of the name, such as a refused connection.
    transport_errors: usize,
    has_error_response: bool,
    is_unchecked: bool,
    is_confirmed: bool,
}

impl UpstreamFailureHistory {
    /// Records a failed query. `name` is `None` for all but its first attempt, because
    /// a fallback upstream gets nothing but the queries for broken domains.
    pub(crate) fn failed(
        &mut self,
        cause: &ExchangeErrorKind,
        name: Option<Name>,
        sent: Instant,
        now: Instant,
    ) {
        let may_be_loop = self.has_just_looped(now) && cause.can_depend_on_name();
        if may_be_loop || self.recovered.is_some_and(|recovered| sent < recovered) {
            return;
        }
        self.streak.take_if(|streak| !streak.is_live(now));
        let streak = self.streak.get_or_insert_with(|| UpstreamFailureStreak {
            cause: cause.clone(),
            last: now,
            count: 0,
            domains: BTreeSet::new(),
            transport_errors: 0,
            has_error_response: false,
            is_unchecked: false,
            is_confirmed: false,
        });
        (streak.cause, streak.last) = (cause.clone(), now);
        streak.count += 1;
        streak.is_unchecked |= matches!(
            cause,
            ExchangeErrorKind::ServerFailure(_) | ExchangeErrorKind::HopRcode(_)
        );
        streak.has_error_response |= streak.is_unchecked;
        if !cause.can_depend_on_name() {
            streak.transport_errors = streak.transport_errors.saturating_add(1);
        } else if streak.domains.len() < MANY_DOMAINS {
            streak.domains.extend(name.map(domain));
            // The upstream is about to be reported, so its test must not wait.
            self.last_control
                .take_if(|_| streak.domains.len() == MANY_DOMAINS);
        }
    }

    /// Records the result of a health check. If the checks had detected an outage, a successful one
    /// ends it.
    pub(crate) fn probed(&mut self, is_alive: bool, now: Instant) {
        if !is_alive {
            (self.last_failed_probe, self.tcp_failures) = (Some(now), None);
        }
        if std::mem::replace(&mut self.has_probe_failed, !is_alive) && is_alive {
            self.recover(now);
        }
    }

    /// Records a forwarding loop, which explains the failures so far.
    pub(crate) fn looped(&mut self, now: Instant) {
        (self.last_loop, self.loops) = (Some(now), self.loops.saturating_add(1));
        self.streak = None;
    }

    /// Records a failed TCP connection to an upstream whose health checks use UDP.
    pub(crate) fn tcp_failed(&mut self, cause: &ExchangeErrorKind, now: Instant) {
        if self
            .last_failed_probe
            .is_some_and(|at| now < at + OUTAGE_AFTERMATH)
        {
            return;
        }
        let earlier = self
            .tcp_failures
            .take()
            .filter(|it| now < it.last + TCP_LIFETIME);
        self.tcp_failures = Some(TcpFailures {
            first: earlier.map_or(now, |it| it.first),
            last: now,
            cause: cause.clone(),
        });
    }

    /// Returns why TCP connections fail, if they keep failing while UDP works.
    pub(crate) fn tcp_error(&self, now: Instant) -> Option<ExchangeErrorKind> {
        let TcpFailures { first, last, cause } = self.tcp_failures.as_ref()?;
        (*last >= *first + TCP_PERSISTENCE && now < *last + TCP_LIFETIME).then(|| cause.clone())
    }

    /// Records that this host could not open a socket to the upstream.
    pub(crate) fn lacked_socket(&mut self, cause: &ExchangeErrorKind, now: Instant) {
        self.last_socket_error = Some((now, cause.clone()));
    }

    /// Returns whether to test the upstream with control queries now. They are not sent during a
    /// forwarding loop, because they would loop too.
    pub(crate) fn begin_control(&mut self, now: Instant) -> bool {
        let is_early = self
            .last_control
            .is_some_and(|last| now < last + CONTROL_INTERVAL);
        if is_early || self.has_just_looped(now) {
            return false;
        }
        let Some(streak) = &mut self.streak else {
            return false;
        };
        let is_due = std::mem::take(&mut streak.is_unchecked) || streak.is_confirmed;
        if is_due {
            self.last_control = Some(now);
        }
        is_due
    }

    /// Returns a question that the upstream has answered before, if one is known, for testing
    /// whether it still works.
    pub(crate) fn known_good(&self) -> Option<Question> {
        self.known_good.clone()
    }

    /// Returns whether queries for many domains have failed in a row.
    pub(crate) fn has_broad_streak(&self) -> bool {
        self.streak
            .as_ref()
            .is_some_and(UpstreamFailureStreak::is_broad)
    }

    /// Records the result of testing the upstream with control queries. `have_failed` is whether
    /// all got error responses, or, after a broad streak, whether a new name was not resolved.
    pub(crate) fn end_control(&mut self, have_failed: bool, now: Instant) {
        match &mut self.streak {
            Some(streak) if have_failed => streak.is_confirmed = true,
            Some(streak) if streak.is_confirmed || streak.is_broad() => self.recover(now),
            _ => {}
        }
    }

    /// Returns the last cause and the number of failures, if the upstream fails every query.
    pub(crate) fn verdict(&self, now: Instant) -> Option<(ExchangeErrorKind, u64)> {
        let streak = self.streak.as_ref().filter(|streak| streak.is_live(now))?;
        (streak.is_confirmed || streak.is_broad()).then(|| (streak.cause.clone(), streak.count))
    }

    /// Like [`Self::verdict`], but error responses count only once control queries have confirmed
    /// them, because a filter may refuse many names in a row. Failed connections are left to probes.
    pub(crate) fn resolves_nothing(&self, now: Instant) -> bool {
        self.streak.as_ref().is_some_and(|streak| {
            let is_unanswered = !streak.has_error_response && streak.domains.len() >= MANY_DOMAINS;
            streak.is_confirmed || is_unanswered && streak.is_live(now)
        })
    }

    /// Returns whether a loop was found. That holds until a usable answer arrives at least
    /// [`FAILURE_LIFETIME`] later, and for at most [`LOOP_LIFETIME`].
    pub(crate) fn is_looping(&self, now: Instant) -> bool {
        self.last_loop.is_some_and(|at| now < at + LOOP_LIFETIME)
    }

    /// Returns whether the recent queries have all looped, and not only those for some names.
    pub(crate) fn only_loops(&self, now: Instant) -> bool {
        self.loops >= MANY_DOMAINS && self.is_looping(now)
    }

    /// Returns the error that keeps this host from opening a socket to the upstream, or `None` if
    /// there is none.
    pub(crate) fn socket_error(&self, now: Instant) -> Option<ExchangeErrorKind> {
        let (at, cause) = self.last_socket_error.as_ref()?;
        (now < *at + FAILURE_LIFETIME).then(|| cause.clone())
    }

    /// Returns whether the diagnosis of the upstream can change over time, without another failure.
    pub(crate) fn is_unsettled(&self, now: Instant) -> bool {
        self.streak.as_ref().is_some_and(|it| it.is_live(now)) || self.socket_error(now).is_some()
    }

    fn has_just_looped(&self, now: Instant) -> bool {
        self.last_loop.is_some_and(|at| now < at + FAILURE_LIFETIME)
    }

    fn answered(&mut self, question: Option<Question>, now: Instant) {
        self.recover(now);
        self.loops = 0;
        self.known_good = question.or_else(|| self.known_good.take());
        self.last_loop.take_if(|at| now >= *at + FAILURE_LIFETIME);
        self.last_socket_error
            .take_if(|(at, _)| now >= *at + SOCKET_RECOVERY);
    }

    fn recover(&mut self, now: Instant) {
        self.streak = None;
        self.recovered = Some(now);
        self.has_probe_failed = false;
    }

    fn is_clean(&self) -> bool {
        self.streak.is_none()
            && self.known_good.is_some()
            && self.last_loop.is_none()
            && self.last_socket_error.is_none()
    }
}

impl SharedUpstreamFailures {
    /// Records a usable answer.
    #[inline]
    pub(crate) fn answered(&self, message: &Message) {
        if !self.is_clean.load(Ordering::Acquire) {
            self.answered_after_failure(message);
        }
    }

    /// Records a response over TCP.
    pub(crate) fn tcp_answered(&self) {
        if self.has_tcp_failed.load(Ordering::Acquire) {
            self.with(|evidence| evidence.tcp_failures = None);
        }
    }

    /// Runs `change` on the upstream's failure history under the lock.
    pub(crate) fn with<R>(&self, change: impl FnOnce(&mut UpstreamFailureHistory) -> R) -> R {
        let mut evidence = self.evidence.lock();
        let result = change(&mut evidence);
        self.is_clean.store(evidence.is_clean(), Ordering::Release);
        self.has_tcp_failed
            .store(evidence.tcp_failures.is_some(), Ordering::Release);
        result
    }

    #[cold]
    fn answered_after_failure(&self, message: &Message) {
        let question = message.question().and_then(|(qname, qtype, qclass)| {
            let name = Name::from_wire(qname.as_wire()).ok()?;
            Some(Question::new(&name, qtype, qclass))
        });
        self.with(|evidence| evidence.answered(question, Instant::now()));
    }
}

impl UpstreamFailureStreak {
    fn is_broad(&self) -> bool {
        self.domains.len() + self.transport_errors >= MANY_DOMAINS
    }

    fn is_live(&self, now: Instant) -> bool {
        self.is_confirmed || now < self.last + FAILURE_LIFETIME
    }
}

/// Returns the last two labels of a name.
fn domain(mut name: Name) -> Name {
    while let Some(parent) = name.parent().filter(|_| name.label_count() > 2) {
        name = parent;
    }
    name
}

#[cfg(test)]
mod tests {
    use portolan_proto::Rcode;

    use super::*;

    const SERVFAIL: ExchangeErrorKind = ExchangeErrorKind::ServerFailure(Rcode::SERVFAIL);

    fn fail(evidence: &mut UpstreamFailureHistory, pattern: &str, now: Instant) {
        for number in 0..2 * MANY_DOMAINS {
            let name = pattern.replace('#', &number.to_string()).parse().unwrap();
            evidence.failed(&SERVFAIL, Some(name), now, now);
        }
    }

    #[test]
    fn one_domain_counts_only_while_control_queries_fail_too() {
        let (mut evidence, mut now) = (UpstreamFailureHistory::default(), Instant::now());
        for have_failed in [false, true, false] {
            fail(&mut evidence, "n#.broken.example.", now);
            assert!(evidence.begin_control(now));
            assert!(!evidence.begin_control(now));
            evidence.end_control(have_failed, now);
            assert_eq!(evidence.verdict(now).is_some(), have_failed);
            now += CONTROL_INTERVAL;
        }
    }

    #[test]
    fn many_domains_count_until_an_answer_comes_or_time_passes() {
        let (mut evidence, now) = (UpstreamFailureHistory::default(), Instant::now());
        fail(&mut evidence, "www.d#.example.", now);
        assert!(evidence.verdict(now).is_some());
        assert!(evidence.verdict(now + FAILURE_LIFETIME).is_none());
        evidence.answered(None, now);
        assert!(evidence.verdict(now).is_none());
    }

    #[test]
    fn a_loop_expires_without_further_queries() {
        let (mut evidence, now) = (UpstreamFailureHistory::default(), Instant::now());
        evidence.looped(now);
        assert!(evidence.is_looping(now + FAILURE_LIFETIME));
        assert!(!evidence.is_unsettled(now));
        assert!(!evidence.is_looping(now + LOOP_LIFETIME));
    }

    #[test]
    fn failures_around_a_loop_do_not_count() {
        let (mut evidence, now) = (UpstreamFailureHistory::default(), Instant::now());
        fail(&mut evidence, "d#.lan.", now);
        evidence.looped(now);
        fail(&mut evidence, "d#.lan.", now);
        assert!(evidence.verdict(now).is_none());
        fail(&mut evidence, "d#.lan.", now + FAILURE_LIFETIME);
        assert!(evidence.verdict(now + FAILURE_LIFETIME).is_some());
    }

    #[test]
    fn tcp_failures_count_if_they_persist_outside_an_outage() {
        let (mut evidence, start) = (UpstreamFailureHistory::default(), Instant::now());
        let now = start + TCP_PERSISTENCE;
        evidence.tcp_failed(&ExchangeErrorKind::Timeout, start);
        assert!(evidence.tcp_error(now).is_none());
        evidence.tcp_failed(&ExchangeErrorKind::Timeout, now);
        assert!(evidence.tcp_error(now).is_some());
        assert!(evidence.tcp_error(now + TCP_LIFETIME).is_none());
        evidence.probed(false, now);
        evidence.tcp_failed(&ExchangeErrorKind::Timeout, now);
        evidence.tcp_failed(&ExchangeErrorKind::Timeout, now + TCP_PERSISTENCE);
        assert!(evidence.tcp_error(now + TCP_PERSISTENCE).is_none());
    }

    #[test]
    fn fallback_queries_and_timeouts_of_a_past_outage_do_not_count() {
        let (mut evidence, start) = (UpstreamFailureHistory::default(), Instant::now());
        let now = start + CONTROL_INTERVAL;
        evidence.probed(false, start);
        fail(&mut evidence, "d#.example.", start);
        evidence.probed(true, now);
        for number in 0..2 * MANY_DOMAINS {
            let name = format!("d{number}.example.").parse().unwrap();
            evidence.failed(&ExchangeErrorKind::Timeout, Some(name), start, now);
            evidence.failed(&SERVFAIL, None, now, now);
        }
        assert!(evidence.verdict(now).is_none());
    }
}
