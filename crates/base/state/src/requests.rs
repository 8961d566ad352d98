//! Requests to the other members of a cluster, for components that do not depend on the cluster.

use std::collections::BTreeMap;
use std::fmt;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

/// The maximum size of a request's body in bytes.
pub const MAX_REQUEST_BYTES: usize = 64 << 10;

/// The maximum size of a reply's body in bytes.
pub const MAX_REPLY_BYTES: usize = 4 << 20;

/// The usual time to wait for the replies of other members.
pub const MEMBER_REPLY_TIMEOUT: Duration = Duration::from_secs(1);

/// A handle for sending requests to the other members, and for answering theirs. Clones share the
/// same state. Outside a cluster, a request has no recipients.
#[derive(Clone, Default)]
pub struct MemberRequests(Arc<Mutex<MemberRequestsInner>>);

#[derive(Default)]
struct MemberRequestsInner {
    handlers: BTreeMap<&'static str, Arc<MemberRequestHandler>>,
    /// The clusters of which this process is a member.
    transports: Vec<Weak<dyn MemberTransport>>,
    /// The last known role of each host, by its name.
    roles: BTreeMap<String, MemberRole>,
}

/// The maximum number of hosts whose roles are kept.
const MAX_ROLES: usize = 1_024;

/// Whether a member answers devices, or only supplies names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MemberRole {
    /// It forwards all names, so devices can use it as their DNS server.
    DnsHost,
    /// It only supplies names.
    Supplier,
}

type MemberRequestHandler = dyn Fn(MemberRequest) -> PendingMemberReply + Send + Sync;

type PendingMemberReply = Pin<Box<dyn Future<Output = Result<Vec<u8>, String>> + Send>>;

/// The way in which a cluster carries requests.
pub trait MemberTransport: Send + Sync {
    /// Returns the identity of this process in the cluster.
    fn local_member(&self) -> MemberIdentity;

    /// Returns whether the members do not keep up with their messages.
    fn is_overloaded(&self) -> bool {
        false
    }

    /// Starts sending a request to the members with the IDs in `only`, or else to all others. The
    /// result arrives within `timeout`.
    fn send(
        &self,
        only: Option<&[String]>,
        topic: &str,
        body: &[u8],
        timeout: Duration,
    ) -> oneshot::Receiver<MemberReplies>;
}

/// The identity of a cluster member.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MemberIdentity {
    /// The member's `node_name`, which need not be unique.
    pub name: String,
    /// The ID of the member's process, which is unique and changes with each restart.
    pub id: String,
}

/// A request from another member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberRequest {
    /// The member that sent the request.
    pub from: MemberIdentity,
    /// This member, as the sender knows it.
    pub to: MemberIdentity,
    /// The content, whose format depends on the topic.
    pub body: Vec<u8>,
}

/// The outcome of a request. Each of the other members appears once, in the order of their names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberReplies {
    /// The replies that arrived in time.
    pub replies: Vec<MemberReply>,
    /// The members that did not or cannot reply.
    pub failures: Vec<MemberFailure>,
}

/// The reply of one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberReply {
    /// The member that replied.
    pub member: MemberIdentity,
    /// The content, whose format depends on the topic.
    pub body: Vec<u8>,
}

/// A member that did not or cannot reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberFailure {
    /// The member.
    pub member: MemberIdentity,
    /// The reason why there is no reply.
    pub reason: MemberFailureReason,
}

/// The reason why a member has not replied. Its text is a clause about the member, to follow the
/// member's name and a colon.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum MemberFailureReason {
    /// No reply arrived before the timeout.
    #[error("it did not reply in time")]
    Timeout,
    /// The member has failed, or a connection to it cannot be opened.
    #[error("it is unreachable")]
    Unreachable,
    /// Requests are sent only in a cluster that has a secret.
    #[error("the cluster has no secret")]
    NoSecret,
    /// The member has no handler for the topic.
    #[error("this feature is not configured there")]
    NoHandler,
    /// The member is answering too many requests.
    #[error("it is busy")]
    Busy,
    /// The request or the reply exceeds its size limit.
    #[error("the request or its reply is too large")]
    TooLarge,
    /// The member's handler returned this error.
    #[error("{0}")]
    Failed(String),
}

impl MemberRequests {
    /// Sets the function that answers requests about `topic`, replacing any earlier one.
    ///
    /// The handler runs on the cluster's only thread, so it must move slow work to another one. It
    /// returns the body of the reply, or an error text for the sender to show.
    pub fn register<F>(
        &self,
        topic: &'static str,
        handler: impl Fn(MemberRequest) -> F + Send + Sync + 'static,
    ) where
        F: Future<Output = Result<Vec<u8>, String>> + Send + 'static,
    {
        let boxed = move |request| -> PendingMemberReply { Box::pin(handler(request)) };
        self.0.lock().handlers.insert(topic, Arc::new(boxed));
    }

    /// Removes the handler of `topic`.
    pub fn unregister(&self, topic: &str) {
        self.0.lock().handlers.remove(topic);
    }

    /// Sends a request to all other members, and waits for their replies for at most `timeout`.
    pub async fn send(&self, topic: &str, body: &[u8], timeout: Duration) -> MemberReplies {
        self.send_to(None, topic, body, timeout).await
    }

    /// Like [`Self::send`], but with `only`, the request goes to the members with those IDs.
    pub async fn send_to(
        &self,
        only: Option<&[String]>,
        topic: &str,
        body: &[u8],
        timeout: Duration,
    ) -> MemberReplies {
        let mut pending = Vec::new();
        for transport in self.transports() {
            pending.push(transport.send(only, topic, body, timeout));
        }
        let mut all = MemberReplies::default();
        for cluster in pending {
            // A cluster that this process has left in the meantime has no members to name.
            let outcome = cluster.await.unwrap_or_default();
            all.replies.extend(outcome.replies);
            all.failures.extend(outcome.failures);
        }
        all.replies.sort_by(|a, b| a.member.cmp(&b.member));
        all.failures.sort_by(|a, b| a.member.cmp(&b.member));
        all
    }

    /// Removes the failures of the members that only supply names, for a request about the queries of devices.
    pub fn excuse_suppliers(&self, mut outcome: MemberReplies) -> MemberReplies {
        outcome
            .failures
            .retain(|failure| !self.is_supplier(&failure.member.name));
        outcome
    }

    /// Returns whether the host called `name` is known only to supply names.
    pub fn is_supplier(&self, name: &str) -> bool {
        self.role(name) == Some(MemberRole::Supplier)
    }

    /// Returns the last known role of the host called `name`.
    pub fn role(&self, name: &str) -> Option<MemberRole> {
        self.0.lock().roles.get(name).copied()
    }

    /// Records the role of the host called `name`.
    pub fn set_role(&self, name: &str, role: MemberRole) {
        let roles = &mut self.0.lock().roles;
        roles.insert(name.to_owned(), role);
        if roles.len() > MAX_ROLES {
            roles.pop_first();
        }
    }

    /// Returns the identity of this process, or `None` if it is not a member of a cluster.
    pub fn local_member(&self) -> Option<MemberIdentity> {
        Some(self.transports().first()?.local_member())
    }

    /// Returns whether a cluster is overloaded, in which case background requests should wait.
    pub fn is_overloaded(&self) -> bool {
        self.transports().iter().any(|it| it.is_overloaded())
    }

    /// Sends requests through a cluster for as long as `transport` exists.
    pub fn connect(&self, transport: Weak<dyn MemberTransport>) {
        let transports = &mut self.0.lock().transports;
        transports.retain(|it| it.strong_count() > 0);
        transports.push(transport);
    }

    /// Answers a request that the cluster has received.
    ///
    /// # Errors
    ///
    /// Fails if there is no handler for the topic, the handler fails, or a size limit is exceeded.
    pub async fn answer(
        &self,
        topic: &str,
        request: MemberRequest,
    ) -> Result<Vec<u8>, MemberFailureReason> {
        if request.body.len() > MAX_REQUEST_BYTES {
            return Err(MemberFailureReason::TooLarge);
        }
        let Some(handler) = self.0.lock().handlers.get(topic).map(Arc::clone) else {
            return Err(MemberFailureReason::NoHandler);
        };
        match handler(request).await {
            Ok(body) if body.len() > MAX_REPLY_BYTES => Err(MemberFailureReason::TooLarge),
            Ok(body) => Ok(body),
            Err(error) => Err(MemberFailureReason::Failed(error)),
        }
    }

    fn transports(&self) -> Vec<Arc<dyn MemberTransport>> {
        let inner = self.0.lock();
        inner.transports.iter().filter_map(Weak::upgrade).collect()
    }
}

impl fmt::Debug for MemberRequests {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemberRequests").finish_non_exhaustive()
    }
}
