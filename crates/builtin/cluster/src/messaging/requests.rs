//! Sends requests to the other members, and answers theirs.
//!
//! A request and its reply each use their own TCP connection. The number of the request pairs them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use bytes::Bytes;
use parking_lot::Mutex;
use portolan_replication::MemberId;
use portolan_state::{
    MAX_REQUEST_BYTES, MemberFailure, MemberFailureReason, MemberIdentity, MemberReplies,
    MemberReply, MemberRequest, MemberRequests, MemberTransport,
};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use super::frame::DirectMessageContent;
use super::roster::MemberRoster;

/// The cluster's implementation of [`MemberTransport`].
pub(super) struct MemberRequestRouter {
    handlers: MemberRequests,
    roster: Arc<ArcSwap<MemberRoster>>,
    /// The member's runtime, on which all requests run.
    runtime: Handle,
    next_number: AtomicU64,
    awaited: Arc<Mutex<AwaitedReplies>>,
    /// The numbers of the latest requests of each member.
    seen: Mutex<BTreeMap<MemberId, BTreeSet<u64>>>,
    outgoing: Arc<Semaphore>,
    running_handlers: Arc<Semaphore>,
    incoming: Arc<Semaphore>,
}

/// The body of a reply, or the reason why there is none.
type ReplyOutcome = Result<Bytes, MemberFailureReason>;

/// The receivers of the replies that have not arrived, by request number and member.
type AwaitedReplies = BTreeMap<(u64, MemberId), oneshot::Sender<ReplyOutcome>>;

/// One of our requests.
struct OutgoingMemberRequest {
    recipients: Vec<MemberId>,
    number: u64,
    topic: String,
    body: Bytes,
    deadline: Instant,
    roster: Arc<MemberRoster>,
    awaited: Arc<Mutex<AwaitedReplies>>,
}

/// The maximum number of our requests that wait for replies, and of the requests of other members
/// whose handlers run.
const MAX_CONCURRENT_REQUESTS: usize = 8;

/// The maximum number of incoming requests, including those whose reply is being sent. Further
/// ones get no reply.
const MAX_INCOMING_REQUESTS: usize = 32;

/// The number of a member's requests that are remembered, so that none is carried out twice.
const MAX_REMEMBERED_REQUESTS: usize = 64;

/// The maximum length in bytes of the error text in a reply.
const MAX_ERROR_BYTES: usize = 300;

impl MemberRequestRouter {
    pub(super) fn new(handlers: MemberRequests, roster: Arc<ArcSwap<MemberRoster>>) -> Self {
        Self {
            handlers,
            roster,
            runtime: Handle::current(),
            next_number: AtomicU64::new(0),
            awaited: Arc::default(),
            seen: Mutex::default(),
            outgoing: Arc::new(Semaphore::new(MAX_CONCURRENT_REQUESTS)),
            running_handlers: Arc::new(Semaphore::new(MAX_CONCURRENT_REQUESTS)),
            incoming: Arc::new(Semaphore::new(MAX_INCOMING_REQUESTS)),
        }
    }

    /// Starts answering the request of another member.
    pub(super) fn on_request(&self, from: MemberId, number: u64, topic: String, body: &[u8]) {
        let roster = self.roster.load_full();
        if roster.address_of(&from).is_err() || !self.remember_if_new(&from, number) {
            return;
        }
        let Ok(request_permit) = Arc::clone(&self.incoming).try_acquire_owned() else {
            return;
        };
        let handler_permit = Arc::clone(&self.running_handlers).try_acquire_owned();
        let request = MemberRequest {
            from: identity(&from),
            to: identity(&roster.me),
            body: body.to_vec(),
        };
        let handlers = self.handlers.clone();
        self.runtime.spawn(async move {
            let _request_permit = request_permit;
            let outcome = match handler_permit {
                Ok(_handler_permit) => handlers.answer(&topic, request).await,
                Err(_) => Err(MemberFailureReason::Busy),
            };
            let failure = outcome.as_ref().err().cloned().map(shortened);
            let reply = DirectMessageContent::Reply { number, failure };
            // If the reply cannot be sent, the other member reports a timeout.
            drop(
                roster
                    .send(&from, reply, outcome.unwrap_or_default().into())
                    .await,
            );
        });
    }

    /// Passes a reply to the request that waits for it, unless it is too late.
    pub(super) fn on_reply(&self, from: MemberId, number: u64, outcome: ReplyOutcome) {
        if let Some(waiting) = self.awaited.lock().remove(&(number, from)) {
            drop(waiting.send(outcome.map_err(shortened)));
        }
    }

    /// Forgets the request numbers of the members that are gone.
    pub(super) fn forget_departed(&self, roster: &MemberRoster) {
        self.seen
            .lock()
            .retain(|id, _| roster.live.contains_key(id) || roster.absent.contains(id));
    }

    /// Records a request's number, and returns whether it is new. Encryption does not keep a
    /// recorded message from being sent again.
    fn remember_if_new(&self, from: &MemberId, number: u64) -> bool {
        let mut seen = self.seen.lock();
        let numbers = seen.entry(from.clone()).or_default();
        numbers.insert(number)
            && (numbers.len() <= MAX_REMEMBERED_REQUESTS || numbers.pop_first() != Some(number))
    }
}

impl MemberTransport for MemberRequestRouter {
    fn local_member(&self) -> MemberIdentity {
        identity(&self.roster.load().me)
    }

    fn is_overloaded(&self) -> bool {
        self.roster.load().gossip.is_overloaded()
    }

    fn send(
        &self,
        only: Option<&[String]>,
        topic: &str,
        body: &[u8],
        timeout: Duration,
    ) -> oneshot::Receiver<MemberReplies> {
        let roster = self.roster.load_full();
        let is_chosen =
            |id: &&MemberId| only.is_none_or(|ids| ids.iter().any(|chosen| chosen == id.as_str()));
        let all = roster.live.keys().chain(&roster.absent);
        let request = Arc::new(OutgoingMemberRequest {
            recipients: all.filter(is_chosen).cloned().collect(),
            number: self.next_number.fetch_add(1, Ordering::Relaxed),
            topic: topic.to_owned(),
            body: Bytes::copy_from_slice(body),
            deadline: Instant::now() + timeout,
            roster,
            awaited: Arc::clone(&self.awaited),
        });
        let (result, receiver) = oneshot::channel();
        let outgoing = Arc::clone(&self.outgoing);
        self.runtime.spawn(async move {
            // A request that gets no permit before its deadline reports a timeout for each member.
            let _permit = timeout_at(request.deadline, outgoing.acquire()).await;
            drop(result.send(request.send_to_all().await));
        });
        receiver
    }
}

impl OutgoingMemberRequest {
    async fn send_to_all(self: Arc<Self>) -> MemberReplies {
        let mut tasks = JoinSet::new();
        for id in &self.recipients {
            let request = Arc::clone(&self);
            let id = id.clone();
            tasks.spawn(async move { (identity(&id), request.send_to(id).await) });
        }
        let mut all = MemberReplies::default();
        for (member, outcome) in tasks.join_all().await {
            match outcome.map(Vec::from) {
                Ok(body) => all.replies.push(MemberReply { member, body }),
                Err(reason) => all.failures.push(MemberFailure { member, reason }),
            }
        }
        all
    }

    async fn send_to(&self, member: MemberId) -> ReplyOutcome {
        self.roster.address_of(&member)?;
        if self.body.len() > MAX_REQUEST_BYTES {
            return Err(MemberFailureReason::TooLarge);
        }
        if Instant::now() >= self.deadline {
            return Err(MemberFailureReason::Timeout);
        }
        let (waiting, reply) = oneshot::channel();
        self.awaited
            .lock()
            .insert((self.number, member.clone()), waiting);
        let content = DirectMessageContent::Request {
            number: self.number,
            topic: self.topic.clone(),
        };
        let exchange = async {
            self.roster
                .send(&member, content, self.body.clone())
                .await?;
            reply.await.unwrap_or(Err(MemberFailureReason::Unreachable))
        };
        let outcome = timeout_at(self.deadline, exchange).await;
        self.awaited.lock().remove(&(self.number, member));
        outcome.unwrap_or(Err(MemberFailureReason::Timeout))
    }
}

/// Limits the length of a handler's error text.
fn shortened(mut reason: MemberFailureReason) -> MemberFailureReason {
    if let MemberFailureReason::Failed(text) = &mut reason {
        text.truncate(text.floor_char_boundary(MAX_ERROR_BYTES));
    }
    reason
}

fn identity(id: &MemberId) -> MemberIdentity {
    MemberIdentity {
        name: id.name().to_owned(),
        id: id.to_string(),
    }
}
