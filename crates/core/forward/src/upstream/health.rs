//! The state machine that decides whether an upstream works.
//!
//! It takes the results of queries and tests, and yields the upstream's [`UpstreamCondition`] and
//! its next [`UpstreamTest`]. A failed query may be the fault of the name, so it only prompts a
//! test. Only a success ends a failure.
//!
//! | After | The test is | and if it fails, the condition is |
//! |---|---|---|
//! | no response | a probe | `Silent`, then `Down` |
//! | an error response | the zone, then a name that was answered before | `Rejecting` |
//! | failures for five domains in a row | a name that cannot be cached | `Rejecting` or `Stalling` |
//! | ten denials in a row | the root, and a root server's address | `DeniesAll` |

mod loops;
mod probes;
mod schedule;
#[cfg(test)]
mod tests;
mod transport;

use std::collections::BTreeSet;
use std::time::Duration;

use portolan_proto::{Message, Name, Qname, Rcode, Section, is_reverse};
use tokio::time::Instant;

use self::loops::LoopHistory;
use self::probes::ProbeSchedule;
use self::schedule::{TEST_INTERVAL, TestSchedule};
use self::transport::TransportFaults;
use crate::Question;
use crate::upstream::error::{ExchangeError, ExchangeErrorKind};
use crate::upstream::exchange::is_usable_rcode;

/// What is known about whether an upstream works.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UpstreamCondition {
    Good,
    /// A query has failed or was slow, and a probe has yet to decide.
    Suspect,
    /// It answers NXDOMAIN or 0.0.0.0 even for names that certainly exist.
    DeniesAll,
    /// It sends the queries back to this server.
    Looping,
    /// It promptly gives errors instead of resolving, although it may have names of its own.
    Rejecting,
    /// It passes its probes but leaves queries waiting, as a resolver does that has lost its network.
    Stalling,
    /// It has failed a probe.
    Silent,
    /// It has failed more than `max_fails` probes in a row.
    Down,
}

/// A query that tests an upstream.
#[derive(Clone, Debug)]
pub(crate) enum UpstreamTest {
    /// The probe of `health_check`, to which any response is a sign of life.
    Probe,
    /// The NS records of the forwarded zone.
    Zone,
    /// A question that the upstream has answered before.
    KnownName(Box<Question>),
    /// A name that cannot be in the upstream's cache.
    NewName,
    /// The NS records of the root.
    Root,
    /// The address of a root server, because some forwarders treat the root specially. The name has a dot,
    /// because dnsmasq with `domain-needed` denies all that have none.
    RootServer,
}

/// The properties of a `forward` directive that affect the health of its upstreams.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct HealthRules {
    /// The number of consecutive failed probes above which an upstream is down. 0 turns all tests off.
    pub(crate) max_fails: u32,
    /// The time between probes while they fail.
    pub(crate) interval: Duration,
    /// Whether SERVFAIL counts as a failed probe.
    pub(crate) is_strict: bool,
    /// Whether the directive forwards the root. The server of one zone need not resolve new names.
    pub(crate) is_for_root: bool,
    /// Whether the directive has the last word on all names, so that some of them must exist.
    pub(crate) is_for_all_names: bool,
}

/// The reason why an upstream gets a client's query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AttemptRole {
    /// It is the query's first attempt.
    First,
    /// An earlier attempt has failed or is slow.
    Later,
    /// The upstream stalls, and is asked alongside one that works.
    Alongside,
}

/// An attempt to get an answer for a client from an upstream.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SentQuery<'a> {
    pub(crate) qname: &'a Qname,
    pub(crate) at: Instant,
    pub(crate) role: AttemptRole,
}

/// The health of one upstream.
#[derive(Debug, Default)]
pub(crate) struct UpstreamHealth {
    rules: HealthRules,
    pub(super) probes: ProbeSchedule,
    pub(crate) transport: TransportFaults,
    streak: Option<FailureStreak>,
    /// The end of the last streak. Queries that were sent earlier do not start a new one.
    recovered: Option<Instant>,
    denials: DenialStreak,
    loops: LoopHistory,
    known_name: Option<Box<Question>>,
    tests: TestSchedule,
    /// The cause of the last query or probe without a response.
    last_error: Option<ExchangeErrorKind>,
    /// The number of such queries and probes.
    errors: u64,
    /// The number of queries that got an error response or none.
    pub(super) failed_queries: u64,
}

/// An upstream's consecutive failures since its last usable answer.
#[derive(Clone, Debug)]
struct FailureStreak {
    cause: ExchangeErrorKind,
    count: u64,
    /// The distinct domains whose queries failed, at most [`MANY_DOMAINS`].
    domains: BTreeSet<Name>,
    /// The number of failures that cannot be the fault of the name, such as a refused connection.
    transport_errors: usize,
    /// Whether any of the queries got no response.
    lacks_a_response: bool,
    /// The condition that the tests have found.
    finding: Option<UpstreamCondition>,
}

/// The denials that an upstream has sent since its last answer with records.
#[derive(Debug, Default)]
struct DenialStreak {
    count: u32,
    /// Whether a test has found that it also denies names that certainly exist.
    is_confirmed: bool,
}

/// The number of domains that fail in a row before the upstream is asked for a new name.
const MANY_DOMAINS: usize = 5;

/// The number of denials in a row before the upstream is asked for names that certainly exist.
const MANY_DENIALS: u32 = 10;

/// The time from which an error response makes clients wait as if there were none.
const SLOW_ERROR: Duration = Duration::from_millis(500);

impl UpstreamCondition {
    /// Returns whether clients can expect answers from the upstream.
    pub(crate) fn works(self) -> bool {
        matches!(self, Self::Good | Self::Suspect)
    }

    /// Returns whether the upstream is reported as failing. Loops and denials are problems of their own.
    pub(crate) fn is_failing(self) -> bool {
        self == Self::Rejecting || self.is_unresponsive()
    }

    /// Returns whether a client would wait for the upstream in vain.
    pub(crate) fn is_unresponsive(self) -> bool {
        matches!(self, Self::Stalling | Self::Silent | Self::Down)
    }
}

/// # Results
impl UpstreamHealth {
    /// Creates the health of an upstream that is assumed to work.
    pub(crate) fn new(rules: HealthRules) -> Self {
        Self {
            rules,
            probes: ProbeSchedule::new(rules.max_fails, rules.interval),
            ..Self::default()
        }
    }

    /// Takes over the failure that the upstream had before a reload, until a test succeeds.
    pub(crate) fn inherit(&mut self, old: &Self, now: Instant) {
        if self.rules.max_fails == 0 {
            return;
        }
        self.known_name.clone_from(&old.known_name);
        if old.probes.is_failing() {
            self.probes.probed(false);
            self.probes.query_failed(now);
        }
        if old.finding().is_some() {
            self.streak = old.streak.clone();
            self.tests.schedule_at(now);
        }
    }

    /// Records the response to a client's query.
    pub(crate) fn on_response(&mut self, query: SentQuery<'_>, message: &Message, now: Instant) {
        let rcode = message.rcode();
        let cause = ExchangeErrorKind::ServerFailure(rcode);
        if message.is_bogus() {
            // A verdict is the fault of the name, unless the validator rejects the test too.
            self.probes.answered();
            return self.extend_streak(&cause, None, query.at, now);
        }
        if self.rules.is_strict && rcode == Rcode::SERVFAIL {
            self.probes.query_failed(now);
        } else {
            self.probes.answered();
        }
        // A router without upstreams of its own refuses the addresses that it has not leased.
        if rcode == Rcode::REFUSED && is_reverse(query.qname.as_wire()) {
            return;
        }
        // An upstream that stalls still has a cache, so only a test can tell that it is back.
        let shows_success = query.role != AttemptRole::Alongside || self.rules.max_fails == 0;
        if !is_usable_rcode(rcode) {
            self.failed_queries += 1;
            self.extend_streak(&cause, Some(query), query.at, now);
        } else if shows_success {
            self.on_answer(message, now);
        }
    }

    /// Records a client's query without a usable response. A failure on a fallback transport is
    /// only counted, because not every server supports TCP.
    pub(crate) fn on_error(
        &mut self,
        query: SentQuery<'_>,
        error: &ExchangeError,
        is_fallback: bool,
        now: Instant,
    ) {
        if error.is_local() {
            return self.transport.lacked_socket(&error.cause, now);
        }
        if error.is_answer() {
            self.probes.answered();
        } else {
            self.count_error(error);
            self.failed_queries += 1;
            if is_fallback {
                return;
            }
            self.probes.query_failed(now);
        }
        self.extend_streak(&error.cause, Some(query), query.at, now);
    }

    /// Records a forwarding loop, which explains the failures so far.
    pub(crate) fn on_loop(&mut self, now: Instant) {
        self.loops.on_loop(now);
        self.streak = None;
    }

    /// Records the end of a probe, and returns whether it counts as a failure.
    pub(crate) fn on_probe(&mut self, error: Option<&ExchangeError>, now: Instant) -> bool {
        match error {
            // The failures so far belong to the outage that has just ended.
            None if self.probes.is_failing() && self.finding().is_none() => self.recover(now),
            None => {}
            Some(error) if error.is_local() || self.probes.is_refuted(error.is_timeout()) => {
                return false;
            }
            Some(error) => {
                self.count_error(error);
                self.transport.probe_failed(now);
            }
        }
        self.probes.probed(error.is_none());
        error.is_some()
    }

    /// Records the result of a test other than a probe.
    pub(crate) fn on_test(
        &mut self,
        test: &UpstreamTest,
        result: Result<&Message, &ExchangeError>,
        now: Instant,
    ) {
        match (test, result) {
            (UpstreamTest::Root | UpstreamTest::RootServer, Err(_)) => {}
            (UpstreamTest::Root | UpstreamTest::RootServer, Ok(message)) if is_denial(message) => {
                self.denials.is_confirmed = self.denials.count > 0;
            }
            (UpstreamTest::Root, Ok(_)) => self.tests.set_follow_up(UpstreamTest::RootServer),
            (UpstreamTest::RootServer, Ok(_)) => self.denials = DenialStreak::default(),
            (_, Ok(message)) if is_usable_rcode(message.rcode()) => self.test_passed(test, now),
            (_, Ok(message)) => self.test_failed(
                test,
                &ExchangeErrorKind::ServerFailure(message.rcode()),
                now,
            ),
            (_, Err(error)) if error.is_local() => {}
            (_, Err(error)) => self.test_failed(test, &error.cause, now),
        }

        if self.tests.has_follow_up() {
            self.tests.schedule_at(now);
        } else if self.finding().is_some() || self.denials.is_confirmed {
            self.tests.schedule_at(now + TEST_INTERVAL);
        }
    }

    /// Records a usable answer to a client's query.
    pub(crate) fn on_answer(&mut self, message: &Message, now: Instant) {
        self.probes.answered();
        if self.streak.is_some() || self.known_name.is_none() {
            self.known_name = question_of(message);
        }
        if self.streak.is_some() {
            self.recover(now);
        }
        self.loops.on_answer(now);
        self.transport.answered(now);

        if self.rules.counts_as_denial(message) {
            self.denials.count = self.denials.count.saturating_add(1);
            if self.denials.is_long() {
                self.tests.request(now);
            }
        } else if first_answer(message).is_some() {
            // Only records end the denials, because a filter may give empty responses for other types.
            self.denials = DenialStreak::default();
        }
    }

    /// Records a failed query, and schedules the test that it calls for. `query` is `None` if the
    /// failure says nothing about the upstream by itself.
    fn extend_streak(
        &mut self,
        cause: &ExchangeErrorKind,
        query: Option<SentQuery<'_>>,
        sent: Instant,
        now: Instant,
    ) {
        let is_due_to_loop = self.loops.has_just_looped(now) && cause.can_depend_on_name();
        let is_outdated = self.recovered.is_some_and(|recovered| sent < recovered);
        if is_due_to_loop || is_outdated {
            return;
        }

        let can_test = self.rules.max_fails > 0;
        let streak = self.streak.get_or_insert_with(|| FailureStreak::new(cause));
        let was_broad = streak.is_broad();
        // Later attempts are mostly for broken domains, so they count only if a test can decide.
        let counted_query = query.filter(|query| can_test || query.role != AttemptRole::Later);
        streak.extend(cause, counted_query.map(|query| query.qname));

        if streak.is_broad() && !can_test {
            streak.confirm(cause, Duration::ZERO);
        } else if streak.is_broad() && !was_broad {
            self.tests.schedule_at(now);
        } else if streak.finding.is_none() && (was_broad || cause.is_error_response()) {
            self.tests.request(now);
        }
    }

    fn test_passed(&mut self, test: &UpstreamTest, now: Instant) {
        let is_decisive = matches!(test, UpstreamTest::NewName) || !self.rules.is_for_root;
        match &mut self.streak {
            // The domains of a short streak may yet add up.
            Some(streak) if !streak.is_broad() => streak.finding = None,
            Some(_) if is_decisive => self.recover(now),
            _ => {}
        }
    }

    fn test_failed(&mut self, test: &UpstreamTest, cause: &ExchangeErrorKind, now: Instant) {
        let Some(streak) = &mut self.streak else {
            return;
        };
        // A lost packet proves nothing, unless many queries go unanswered too.
        let are_many_unanswered = streak.is_broad() && streak.lacks_a_response;
        if !cause.is_error_response() && !are_many_unanswered {
            return;
        }
        match (test, self.known_name.clone()) {
            // It may reject only the zone's own name, so a name that it has answered decides.
            (UpstreamTest::Zone, Some(known)) => {
                self.tests.set_follow_up(UpstreamTest::KnownName(known));
            }
            _ => streak.confirm(cause, self.tests.time_since_last(now)),
        }
    }

    fn count_error(&mut self, error: &ExchangeError) {
        self.last_error = Some(error.cause.clone());
        self.errors += 1;
    }

    fn recover(&mut self, now: Instant) {
        self.streak = None;
        self.recovered = Some(now);
    }
}

/// # Decisions
impl UpstreamHealth {
    pub(crate) fn condition(&self, now: Instant) -> UpstreamCondition {
        let by_probes = self.probes.condition(now);
        match self.finding() {
            _ if self.probes.is_failing() => by_probes,
            Some(finding) => finding,
            None if self.loops.keeps_looping(now) => UpstreamCondition::Looping,
            None if self.denials.is_confirmed => UpstreamCondition::DeniesAll,
            None => by_probes,
        }
    }

    /// Returns the cause of the current or last failure, and the number of failures.
    pub(crate) fn failure(&self) -> (Option<ExchangeErrorKind>, u64) {
        match &self.streak {
            Some(streak) if streak.finding.is_some() && !self.probes.is_failing() => {
                (Some(streak.cause.clone()), self.errors.max(streak.count))
            }
            _ => (self.last_error.clone(), self.errors),
        }
    }

    /// Returns whether the upstream has lately sent a query back, if only for some names.
    pub(crate) fn has_looped(&self, now: Instant) -> bool {
        self.loops.has_looped(now)
    }

    /// Returns whether the upstream is good, and no answer other than a denial would change anything.
    pub(crate) fn is_settled(&self) -> bool {
        if self.known_name.is_none() || self.has_recent_trouble() {
            return false;
        }
        self.probes.is_settled() && self.transport.is_settled()
    }

    /// Returns whether failures, denials or a loop are on record, which an answer could clear.
    fn has_recent_trouble(&self) -> bool {
        self.streak.is_some() || self.denials.count > 0 || !self.loops.is_empty()
    }

    /// Returns when to call [`Self::next_test`].
    pub(crate) fn due(&self) -> Option<Instant> {
        self.probes.due().into_iter().chain(self.test_due()).min()
    }

    /// Returns the test to send now, if any. `jitter` is between 0 and 1.
    pub(crate) fn next_test(&mut self, now: Instant, jitter: f64) -> Option<UpstreamTest> {
        if self.probes.begin(now, jitter) {
            return Some(UpstreamTest::Probe);
        }
        if self.test_due()? > now {
            return None;
        }

        self.tests.unschedule();
        let test = match (self.tests.take_follow_up(), &self.streak) {
            (Some(test), _) => test,
            (None, Some(streak)) if streak.is_broad() && self.rules.is_for_root => {
                UpstreamTest::NewName
            }
            _ if self.denials.is_long() => UpstreamTest::Root,
            (None, Some(_)) => UpstreamTest::Zone,
            (None, None) => return None,
        };
        self.tests.record_sent(now);
        Some(test)
    }

    /// Returns the time of the next test other than a probe. It waits while probes fail.
    fn test_due(&self) -> Option<Instant> {
        if self.rules.max_fails == 0 || self.probes.is_failing() {
            return None;
        }
        self.tests.due()
    }

    fn finding(&self) -> Option<UpstreamCondition> {
        self.streak.as_ref()?.finding
    }
}

impl HealthRules {
    /// Returns whether a response denies a name, and many such responses would be suspicious.
    #[inline]
    pub(crate) fn counts_as_denial(&self, response: &Message) -> bool {
        self.is_for_all_names && is_denial(response)
    }
}

impl FailureStreak {
    fn new(cause: &ExchangeErrorKind) -> Self {
        Self {
            cause: cause.clone(),
            count: 0,
            domains: BTreeSet::new(),
            transport_errors: 0,
            lacks_a_response: false,
            finding: None,
        }
    }

    fn extend(&mut self, cause: &ExchangeErrorKind, qname: Option<&Qname>) {
        self.cause = cause.clone();
        self.count += 1;
        self.lacks_a_response |= !cause.is_error_response();
        if !cause.can_depend_on_name() {
            self.transport_errors = self.transport_errors.saturating_add(1);
        } else if self.domains.len() < MANY_DOMAINS {
            self.domains.extend(qname.map(last_two_labels));
        }
    }

    /// Records that the upstream is at fault, and not the names. Its test failed after `elapsed`.
    fn confirm(&mut self, cause: &ExchangeErrorKind, elapsed: Duration) {
        self.cause = cause.clone();
        self.finding = Some(if cause.is_error_response() && elapsed < SLOW_ERROR {
            UpstreamCondition::Rejecting
        } else {
            UpstreamCondition::Stalling
        });
    }

    /// Returns whether the failures are too widespread to be the fault of a few names.
    fn is_broad(&self) -> bool {
        self.domains.len() + self.transport_errors >= MANY_DOMAINS
    }
}

impl DenialStreak {
    fn is_long(&self) -> bool {
        self.count >= MANY_DENIALS
    }
}

/// Returns the question that a response answers.
fn question_of(response: &Message) -> Option<Box<Question>> {
    let (qname, qtype, qclass) = response.question()?;
    Some(Box::new(Question::new(&qname.to_name(), qtype, qclass)))
}

fn last_two_labels(qname: &Qname) -> Name {
    let mut name = qname.to_name();
    while name.label_count() > 2
        && let Some(parent) = name.parent()
    {
        name = parent;
    }
    name
}

#[inline]
fn is_denial(response: &Message) -> bool {
    response.rcode() == Rcode::NXDOMAIN
        || first_answer(response).is_some_and(|rdata| rdata == [0; 4] || rdata == [0; 16])
}

#[inline]
fn first_answer(response: &Message) -> Option<&[u8]> {
    let first = response.records().next()?;
    (first.section == Section::Answer).then(|| first.rdata())
}
