use portolan_proto::{Class, Rtype};

use super::UpstreamCondition::{Good, Looping, Rejecting, Stalling, Suspect};
use super::loops::LOOP_LIFETIME;
use super::schedule::TEST_DELAY;
use super::*;
use crate::Transport;
use crate::upstream::target::UpstreamTarget;

const RULES: HealthRules = HealthRules {
    max_fails: 2,
    interval: Duration::from_millis(500),
    is_strict: false,
    is_for_root: true,
    is_for_all_names: true,
};

/// A response code, or `None` for a timeout.
type Outcome = Option<Rcode>;

const ANSWER: Outcome = Some(Rcode::NOERROR);
const SERVFAIL: Outcome = Some(Rcode::SERVFAIL);
const REFUSED: Outcome = Some(Rcode::REFUSED);

#[test]
fn the_tests_decide_whether_the_upstream_or_the_names_are_at_fault() {
    let one = "n#.broken.example.";
    let many = "d#.example.";
    // The names that fail and how, the outcomes for the zone, a known name and a new one, and the result.
    for (names, outcome, tests, expected) in [
        (one, SERVFAIL, [ANSWER, ANSWER, SERVFAIL], Good),
        (one, SERVFAIL, [SERVFAIL, ANSWER, SERVFAIL], Good),
        (one, SERVFAIL, [None; 3], Good),
        (one, SERVFAIL, [SERVFAIL; 3], Rejecting),
        (many, SERVFAIL, [ANSWER, ANSWER, SERVFAIL], Rejecting),
        (many, None, [ANSWER, ANSWER, None], Stalling),
        (many, None, [ANSWER; 3], Good),
        (many, REFUSED, [ANSWER; 3], Good),
        (many, REFUSED, [ANSWER, ANSWER, None], Good),
        (many, REFUSED, [REFUSED, ANSWER, REFUSED], Rejecting),
    ] {
        let mut fixture = HealthFixture::new(RULES);
        fixture.ask(names, outcome);
        // No amount of time ends a failure.
        for _ in 0..3 {
            assert_eq!(
                fixture.wait(tests),
                expected,
                "{names} {outcome:?} {tests:?}"
            );
        }
        let mut reloaded = HealthFixture::new(RULES);
        reloaded.health.inherit(&fixture.health, reloaded.now);
        assert_eq!(reloaded.wait(tests), expected);
        assert_eq!(fixture.wait([ANSWER; 3]), Good);
        assert_eq!(fixture.health.due(), None);
    }
}

#[test]
fn an_answer_ends_a_failure_unless_another_upstream_stands_in() {
    let mut fixture = HealthFixture::new(RULES);
    fixture.ask("d#.example.", None);
    fixture.wait([ANSWER, ANSWER, None]);
    for (role, expected) in [
        (AttemptRole::Alongside, Stalling),
        (AttemptRole::First, Good),
    ] {
        fixture.role = role;
        assert_eq!(fixture.ask("cached.example.", ANSWER), expected);
    }
}

#[test]
fn without_tests_only_first_attempts_since_the_last_recovery_count() {
    let mut fixture = HealthFixture::new(HealthRules {
        max_fails: 0,
        ..RULES
    });
    assert_eq!(fixture.ask("d#.example.", SERVFAIL), Rejecting);
    assert_eq!(fixture.health.due(), None);
    assert_eq!(fixture.ask("a.example.", ANSWER), Good);
    fixture.now -= TEST_DELAY;
    assert_eq!(fixture.ask("d#.example.", None), Suspect);
    fixture.now += TEST_INTERVAL;
    fixture.role = AttemptRole::Later;
    assert_eq!(fixture.ask("d#.example.", SERVFAIL), Good);
}

#[test]
fn a_loop_explains_the_failures_around_it_and_expires() {
    let mut fixture = HealthFixture::new(RULES);
    fixture.ask("d#.lan.", SERVFAIL);
    (0..MANY_DOMAINS).for_each(|_| fixture.health.on_loop(fixture.now));
    fixture.ask("d#.lan.", SERVFAIL);
    assert_eq!(fixture.wait([SERVFAIL; 3]), Looping);
    assert_eq!(fixture.health.condition(fixture.now + LOOP_LIFETIME), Good);
    fixture.ask("d#.lan.", SERVFAIL);
    assert_eq!(fixture.wait([SERVFAIL; 3]), Rejecting);
}

/// The health of an upstream that has answered once and passes its probes, with a simulated clock.
struct HealthFixture {
    health: UpstreamHealth,
    now: Instant,
    role: AttemptRole,
}

impl HealthFixture {
    fn new(rules: HealthRules) -> Self {
        let mut fixture = Self {
            health: UpstreamHealth::new(rules),
            now: Instant::now(),
            role: AttemptRole::First,
        };
        fixture.ask("known.example.", ANSWER);
        fixture
    }

    /// Sends ten queries, with a number in place of `#`.
    fn ask(&mut self, names: &str, outcome: Outcome) -> UpstreamCondition {
        for number in 0..10 {
            let qname = &Qname::from(&names.replace('#', &number.to_string()).parse().unwrap());
            let query = SentQuery {
                qname,
                at: self.now,
                role: self.role,
            };
            match result(outcome) {
                Ok(message) => self.health.on_response(query, &message, self.now),
                Err(error) => self.health.on_error(query, &error, false, self.now),
            }
        }
        self.health.condition(self.now)
    }

    /// Runs the tests of the next minute.
    fn wait(&mut self, [zone, known, new]: [Outcome; 3]) -> UpstreamCondition {
        let end = self.now + Duration::from_secs(60);
        while let Some(now) = self.health.due().filter(|due| *due < end) {
            let Some(test) = self.health.next_test(now, 0.0) else {
                continue;
            };
            let outcome = match test {
                UpstreamTest::Probe => {
                    self.health.on_probe(None, now);
                    continue;
                }
                UpstreamTest::KnownName(_) => known,
                UpstreamTest::NewName => new,
                _ => zone,
            };
            self.health.on_test(&test, result(outcome).as_ref(), now);
        }
        self.now = end;
        self.health.condition(end)
    }
}

fn result(outcome: Outcome) -> Result<Message, ExchangeError> {
    let target = UpstreamTarget::plain(([192, 0, 2, 53], 53).into());
    outcome
        .map(response)
        .ok_or_else(|| target.read_error(Transport::Udp, ExchangeErrorKind::Timeout))
}

fn response(Rcode(rcode): Rcode) -> Message {
    let question = Question::new(&Name::root(), Rtype::A, Class::IN);
    let header = [0, 0x8180 | rcode, 1, 0, 0, 0]
        .map(u16::to_be_bytes)
        .concat();
    Message::parse([&header, question.octets()].concat()).unwrap()
}
