//! Tests of direct messages over real sockets. Each test chooses the rosters of its members.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use portolan_replication::wire;
use portolan_state::{
    MAX_REPLY_BYTES, MAX_REQUEST_BYTES, MAX_SETTINGS, MemberFailureReason, SettingChange,
    StateDirectory,
};
use serde_json::json;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::*;
use crate::gossip::{GossipConfig, GossipEvent, GossipNode};
use crate::testing::SteppedClock;

const TEST_TIMEOUT: Duration = Duration::from_mins(1);

struct TestMember {
    id: MemberId,
    gossip: Arc<GossipNode>,
    has_secret: bool,
    services: MemberServices,
    messaging: Arc<Mutex<MemberMessaging>>,
    _receiver: JoinSet<()>,
}

impl TestMember {
    async fn start(name: &str, has_secret: bool) -> Self {
        let id = MemberId::new(name, rand::random());
        let address = SocketAddr::from(([127, 44, 22, 1], 0));
        let config = GossipConfig {
            id: id.clone(),
            bind: address,
            advertise: address,
            label: String::new(),
            admission: crate::testing::admission(&[]),
            keys: has_secret.then(|| vec![7; 16]).into_iter().collect(),
        };
        let (events, mut received) = mpsc::channel(256);
        let gossip = GossipNode::start(config, events, Arc::default());
        let gossip = Arc::new(gossip.await.unwrap());
        let services = MemberServices {
            settings: SharedSettings::new(StateDirectory::new(None)),
            requests: MemberRequests::default(),
        };
        services.settings.open().await;
        let roster = MemberRoster::alone(&id, &gossip, has_secret);
        let messaging = Arc::new(Mutex::new(MemberMessaging::new(&services, roster)));
        let mut receiver = JoinSet::new();
        let target = Arc::clone(&messaging);
        receiver.spawn(async move {
            while let Some(event) = received.recv().await {
                if let GossipEvent::Message(octets) = event {
                    let fields = wire::direct_message_fields(&octets).unwrap();
                    target.lock().receive(&fields);
                }
            }
        });
        Self {
            id,
            gossip,
            has_secret,
            services,
            messaging,
            _receiver: receiver,
        }
    }

    fn roster(&self, others: &[&Self]) -> MemberRoster {
        let mut roster = MemberRoster::alone(&self.id, &self.gossip, self.has_secret);
        for other in others {
            roster.live.insert(other.id.clone(), other.gossip.address());
        }
        roster
    }

    fn meet(&self, others: &[&Self]) {
        self.messaging.lock().update(self.roster(others));
    }

    async fn set(&self, key: &str) {
        let change = SettingChange {
            key: key.to_owned(),
            value: "deny".to_owned(),
            lifetime: None,
            author: "root".to_owned(),
        };
        self.services.settings.set(change).await.unwrap();
    }

    async fn await_settings(&self, count: usize) {
        let mut snapshots = self.services.settings.subscribe();
        let now = tokio::time::Instant::now().into_std();
        let complete = snapshots.wait_for(|it| it.active(now).count() == count);
        drop(timeout(TEST_TIMEOUT, complete).await.unwrap().unwrap());
    }

    /// Sends a request, and returns the reasons of its failures.
    async fn failures(
        &self,
        topic: &str,
        body: &[u8],
        limit: Duration,
    ) -> Vec<MemberFailureReason> {
        let outcome = self.services.requests.send(topic, body, limit).await;
        outcome.failures.into_iter().map(|it| it.reason).collect()
    }

    /// Handles a message as if `from` had sent it.
    fn inject(&self, from: &Self, to: &MemberId, content: &serde_json::Value, body: &str) {
        let header = json!({"from": from.id.as_str(), "to": to.as_str(), "content": content});
        let fields = format!("{header}\n{body}").into();
        self.messaging.lock().receive(&fields);
    }

    fn problem_subjects(&self) -> Vec<String> {
        let problems = self.messaging.lock().reporter.active();
        problems.into_iter().map(|it| it.problem.subject).collect()
    }
}

async fn pair(has_secret: bool) -> [TestMember; 2] {
    let a = TestMember::start("a", has_secret).await;
    let b = TestMember::start("b", has_secret).await;
    a.meet(&[&b]);
    b.meet(&[&a]);
    [a, b]
}

#[tokio::test(start_paused = true)]
#[ignore = "needs cpu-time"]
async fn a_full_map_reaches_a_member_that_is_connected_only_through_another() {
    let _clock = SteppedClock::start();
    let [a, b] = pair(true).await;
    let c = TestMember::start("c", true).await;
    let record =
        |n| json!({"key": format!("{n}"), "version": 1, "member": "x", "author": "", "value": ""});
    let records = serde_json::from_value((1..MAX_SETTINGS).map(record).collect()).unwrap();
    a.services.settings.merge(records).await.unwrap();
    c.set("own").await;
    b.meet(&[&a, &c]);
    c.meet(&[&b]);
    for member in [&a, &b, &c] {
        member.await_settings(MAX_SETTINGS).await;
        assert!(member.problem_subjects().is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn a_change_is_sent_without_waiting_for_a_comparison() {
    let _clock = SteppedClock::start();
    let [a, b] = pair(true).await;
    a.set("first").await;
    b.await_settings(1).await;
    // Now b neither announces checksums to a, nor answers those of a.
    b.meet(&[]);
    a.set("second").await;
    b.await_settings(2).await;
}

#[tokio::test(start_paused = true)]
async fn a_request_returns_the_reply_or_the_reason_for_its_absence() {
    let _clock = SteppedClock::start();
    let [a, b] = pair(true).await;
    let handlers = &b.services.requests;
    handlers.register("echo", async |it| {
        Ok([it.from.name.into_bytes(), it.body].concat())
    });
    handlers.register("fail", async |_| Err("no".to_owned()));
    handlers.register("large", async |_| Ok(vec![0; MAX_REPLY_BYTES + 1]));
    handlers.register("stall", |_| std::future::pending());

    let outcome = a.services.requests.send("echo", b"\n!", TEST_TIMEOUT).await;
    assert!(outcome.failures.is_empty(), "{outcome:?}");
    assert_eq!(outcome.replies[0].body, b"a\n!");
    assert_eq!(
        Some(&outcome.replies[0].member),
        handlers.local_member().as_ref()
    );
    for (topic, size, reason) in [
        ("unknown", 0, MemberFailureReason::NoHandler),
        ("fail", 0, MemberFailureReason::Failed("no".to_owned())),
        ("large", 0, MemberFailureReason::TooLarge),
        ("echo", MAX_REQUEST_BYTES + 1, MemberFailureReason::TooLarge),
    ] {
        assert_eq!(
            a.failures(topic, &vec![0; size], TEST_TIMEOUT).await,
            [reason]
        );
    }
    let stalled = a.failures("stall", b"", Duration::from_millis(100)).await;
    assert_eq!(stalled, [MemberFailureReason::Timeout]);
    b.gossip.shutdown().await;
    let stopped = a.failures("echo", b"", TEST_TIMEOUT).await;
    assert_eq!(stopped, [MemberFailureReason::Unreachable]);
}

#[tokio::test(start_paused = true)]
async fn a_member_runs_at_most_eight_handlers_and_none_twice() {
    let _clock = SteppedClock::start();
    let [a, b] = pair(true).await;
    let calls = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&calls);
    b.services.requests.register("stall", move |_| {
        counter.fetch_add(1, Ordering::Relaxed);
        std::future::pending()
    });
    let request = |number: u64| json!({"request": {"number": number, "topic": "stall"}});
    b.inject(&a, &b.id, &request(100), "");
    b.inject(&a, &b.id, &request(100), "");
    b.inject(&a, &MemberId::new("b", 1), &request(99), "");
    let failures = a.failures("unknown", b"", TEST_TIMEOUT).await;
    assert_eq!(failures, [MemberFailureReason::NoHandler]);
    assert_eq!(calls.load(Ordering::Relaxed), 1);

    for number in 101..110 {
        b.inject(&a, &b.id, &request(number), "");
    }
    let failures = a.failures("stall", b"", TEST_TIMEOUT).await;
    assert_eq!(failures, [MemberFailureReason::Busy]);
    assert_eq!(calls.load(Ordering::Relaxed), 8);
}

#[tokio::test(start_paused = true)]
async fn without_a_secret_nothing_is_sent_or_accepted() {
    let _clock = SteppedClock::start();
    let [a, b] = pair(false).await;
    let calls = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&calls);
    b.services.requests.register("count", move |_| {
        counter.fetch_add(1, Ordering::Relaxed);
        std::future::ready(Ok(Vec::new()))
    });
    assert!(a.problem_subjects().is_empty());
    a.set("local").await;
    a.meet(&[&b]);
    let record = r#"{"key":"k","version":1,"member":"a","author":"","value":"deny"}"#;
    b.inject(&a, &b.id, &json!("settings"), record);
    b.inject(
        &a,
        &b.id,
        &json!({"request": {"number": 9, "topic": "count"}}),
        "",
    );
    let failures = a.failures("count", b"", TEST_TIMEOUT).await;
    sleep(Duration::from_millis(700)).await;
    assert_eq!(failures, [MemberFailureReason::NoSecret]);
    assert_eq!(b.services.settings.snapshot().version(), 0);
    assert_eq!(calls.load(Ordering::Relaxed), 0);
    assert_eq!(a.problem_subjects(), [""]);
}

#[tokio::test(start_paused = true)]
async fn an_absent_member_is_reported_as_unreachable() {
    let _clock = SteppedClock::start();
    let [a, _b] = pair(true).await;
    let mut roster = a.roster(&[]);
    roster.absent.push(MemberId::new("powered-off", 1));
    a.messaging.lock().update(roster);

    let failures = a.failures("any", b"", TEST_TIMEOUT).await;
    assert_eq!(failures, [MemberFailureReason::Unreachable]);
}

#[tokio::test(start_paused = true)]
async fn unknown_contents_and_fields_are_skipped_and_an_unknown_setting_is_passed_on() {
    let _clock = SteppedClock::start();
    let [a, b] = pair(true).await;
    let later = TestMember::start("later", true).await;
    a.inject(&later, &a.id, &json!({"new_content": {"number": 1}}), "x");

    let header = json!({
        "from": later.id.as_str(), "to": a.id.as_str(), "content": "settings", "new_field": [1],
    });
    let record = json!({
        "key": "new/kind", "version": 1, "member": "later", "author": "", "value": "?",
        "new_field": {},
    });
    let fields = format!("{header}\n{record}").into();
    a.messaging.lock().receive(&fields);
    b.await_settings(1).await;
    assert!(b.services.settings.snapshot().has_version("new/kind", 1));
}
