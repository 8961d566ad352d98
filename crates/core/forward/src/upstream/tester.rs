//! Sends the tests that an upstream's [`UpstreamHealth`](super::health::UpstreamHealth) asks for.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use portolan_proto::{Class, Message, Name, Rcode, Rtype};
use portolan_runtime::clock;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::Upstream;
use super::error::{ExchangeError, ExchangeErrorKind};
use super::exchange::is_usable_rcode;
use super::health::{UpstreamCondition, UpstreamTest};
use super::settings::MIN_TEST_TIMEOUT;
use crate::Question;

/// The time after which a probe for the root is followed by one for an ordinary name.
const ORDINARY_PROBE_DELAY: Duration = Duration::from_millis(300);

impl Upstream {
    /// Starts the task that tests the upstream at the times that are sent to it.
    pub(super) fn spawn_tester(self: &Arc<Self>) -> watch::Sender<Option<Instant>> {
        let (sender, due) = watch::channel(None);
        let tester = test_when_due(Arc::downgrade(self), due);
        let tester = self
            .settings
            .token
            .clone()
            .run_until_cancelled_owned(tester);
        self.settings.context.spawn(async {
            tester.await;
        });
        sender
    }

    /// Returns whether the upstream also refuses a name that no filter would block.
    pub(crate) async fn refuses_any_name(&self, deadline: Instant) -> bool {
        let response = self.query_harmless_name(deadline).await;
        response.is_ok_and(|message| message.rcode() == Rcode::REFUSED)
    }

    /// Returns whether the upstream refuses such a name, or cannot be asked for it, as with a bad
    /// certificate. A slow upstream is left to the probes.
    pub(crate) async fn turns_away_any_name(&self, deadline: Instant) -> bool {
        match self.query_harmless_name(deadline).await {
            Ok(message) => message.rcode() == Rcode::REFUSED,
            Err(error) => !error.is_timeout() && !error.is_local(),
        }
    }

    /// Asks for a name that is always the same, so that a filter answers from its cache.
    async fn query_harmless_name(&self, deadline: Instant) -> Result<Message, ExchangeError> {
        let deadline = deadline.min(Instant::now() + MIN_TEST_TIMEOUT);
        self.query(&self.question_for_unused_name("portolan-check"), deadline)
            .await
    }

    fn take_due_test(self: &Arc<Self>) -> Option<UpstreamTest> {
        self.update_health(|health, now| health.next_test(now, rand::random()))
    }

    async fn run_test(self: &Arc<Self>, test: UpstreamTest) {
        let question = match &test {
            UpstreamTest::Probe => return self.probe().await,
            UpstreamTest::Zone => self.settings.tests.zone_question.clone(),
            UpstreamTest::KnownName(question) => Question::clone(question),
            UpstreamTest::NewName => {
                let label = format!("portolan-check-{:08x}", rand::random::<u32>());
                self.question_for_unused_name(&label)
            }
            UpstreamTest::Root => Question::new(&Name::root(), Rtype::NS, Class::IN),
            UpstreamTest::RootServer => {
                Question::new(&constant_name("a.root-servers.net."), Rtype::A, Class::IN)
            }
        };
        let deadline = Instant::now() + self.settings.tests.test_timeout;
        let result = self.query(&question, deadline).await;
        self.update_health(|health, now| health.on_test(&test, result.as_ref(), now));
    }

    /// Returns the question for a label below the forwarded zone, or for the root below `example.com`.
    fn question_for_unused_name(&self, label: &str) -> Question {
        let zone = if self.settings.health.is_for_root {
            constant_name("example.com.")
        } else {
            self.settings.tests.zone_question.qname.to_name()
        };
        let name = format!("{label}.{zone}").parse().unwrap_or(zone);
        Question::new(&name, Rtype::NS, Class::IN)
    }

    async fn probe(self: &Arc<Self>) {
        let question = &self.settings.tests.probe;
        let result = tokio::select! {
            result = self.transports.probe(question) => result,
            Some(rcode) = self.probe_ordinary_name() => Ok(rcode),
        };
        let error = match result {
            Ok(rcode @ Rcode::SERVFAIL) if self.settings.health.is_strict => {
                let transport = self.transports.transport_for(question);
                Some(
                    self.target()
                        .read_error(transport, ExchangeErrorKind::ServerFailure(rcode)),
                )
            }
            other => other.err(),
        };
        let has_failed = self.update_health(|health, now| health.on_probe(error.as_ref(), now));
        if has_failed && let Some(error) = error {
            tracing::debug!(plugin = "forward", to = %self.label, %error, "probe failed");
            self.transports.metrics().probe_failed();
            self.notify_unreachable(&error);
            self.probe_failure.notify_waiters();
        }
    }

    /// Follows an unanswered probe for the root with one for an ordinary name, while the upstream
    /// is down or this host is a standby.
    async fn probe_ordinary_name(&self) -> Option<Rcode> {
        let is_for_root = self.settings.tests.probe.octets().first() == Some(&0);
        let is_down = self.condition() == UpstreamCondition::Down;
        let lacks_queries = is_down || self.has_requested_probes.load(Ordering::Relaxed);
        // Some routers ignore the root, and without clients' queries nothing shows that they work.
        if !is_for_root || !lacks_queries {
            return None;
        }
        sleep(ORDINARY_PROBE_DELAY).await;
        let question = self
            .settings
            .tests
            .probe
            .with_name(&constant_name("example.com."));
        let rcode = Box::pin(self.transports.probe(&question)).await.ok()?;
        is_usable_rcode(rcode).then_some(rcode)
    }
}

/// Sends each test when it is due, until the upstream is removed.
async fn test_when_due(
    upstream: Weak<Upstream>,
    mut due: watch::Receiver<Option<Instant>>,
) -> Option<()> {
    loop {
        let at = *due.borrow_and_update();
        tokio::select! {
            changed = due.changed() => changed.ok()?,
            () = clock::sleep_until(at.map(Instant::into_std)) => {
                let upstream = upstream.upgrade()?;
                if let Some(test) = upstream.take_due_test() {
                    Box::pin(upstream.run_test(test)).await;
                }
            }
        }
    }
}

fn constant_name(text: &'static str) -> Name {
    text.parse().expect("a constant name")
}
