//! Queries that wait for an upstream or for another condition.

mod public_aliases;
mod redirect;
mod respond;

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use portolan_forward::Resolver;
use portolan_proto::{HEADER_LEN, Message, Query};
use smallvec::SmallVec;
use tokio::time::sleep_until;

use crate::block::tsig::TsigResponseSigner;
use crate::pipeline::answerer::Answerer;
use crate::pipeline::received::ReceivedMessage;
use crate::pipeline::wait_condition::QueryWaitCondition;
use crate::{ResponseRewriter, RuntimeServerBlock, Transport};

/// A query that cannot be answered yet, copied out of the receive buffer with everything needed to
/// finish it.
#[derive(Debug)]
pub(crate) struct PendingQuery {
    block: Arc<RuntimeServerBlock>,
    message: SmallVec<u8, INLINE_MESSAGE_SIZE>,
    /// The length of the question section, in octets.
    question_len: usize,
    reception: Reception,
    /// The origin of the CNAMEs that led here if they came from an upstream, so that the name is not
    /// local.
    upstream_alias: Option<Box<UpstreamAlias>>,
    answerer: Answerer,
    /// The condition to wait for before the query is processed again.
    condition: Option<QueryWaitCondition>,
    /// The queries from which this one was derived by rewriting or by following CNAMEs, most recent
    /// first. The last is the client's original query.
    originals: Vec<OriginalQuery>,
    /// The TSIG signer for the response.
    signing: Option<Box<TsigResponseSigner>>,
    delayed: Option<Box<DelayedResponse>>,
    /// Whether a response filter may send a follow-up query after seeing the response.
    may_follow_up: bool,
    /// Whether the forward policy replaced the client's name with an alias.
    has_policy_alias: bool,
}

/// The details of how a pending query was received, as in [`ReceivedMessage`].
#[derive(Debug)]
struct Reception {
    client: SocketAddr,
    local: SocketAddr,
    transport: Transport,
    /// The idle timeout of the connection, in units of 100 ms.
    tcp_idle: u16,
    time: Instant,
    /// The number of CNAMEs that were followed to reach this query.
    aliases: u8,
    /// Whether the client's query had a valid TSIG signature.
    is_signed: bool,
    has_awaited_client: bool,
}

/// A finished response that is sent only after a delay.
#[derive(Debug)]
struct DelayedResponse {
    response: Message,
    after: Duration,
}

/// A query that a server block received and replaced with another, kept so that the response can be
/// converted back.
#[derive(Clone, Debug)]
pub(crate) struct OriginalQuery {
    pub(crate) block: Arc<RuntimeServerBlock>,
    pub(crate) message: Vec<u8>,
    /// The rewriters that turn the response into one for this query.
    pub(crate) reverts: Vec<Arc<dyn ResponseRewriter>>,
}

/// A query whose answer had a CNAME that a rewrite rule changed. The forward policy judges the
/// records of the new target as part of that answer.
#[derive(Clone, Debug)]
struct UpstreamAlias {
    query: Vec<u8>,
    /// Whether the CNAME came from the upstream of one zone, and not of all names.
    is_from_zone_upstream: bool,
}

impl PendingQuery {
    pub(crate) fn new(
        block: Arc<RuntimeServerBlock>,
        query: &Query<'_>,
        received: &ReceivedMessage<'_>,
        answerer: Answerer,
    ) -> Self {
        Self {
            block,
            message: SmallVec::from(received.message),
            question_len: query.question.len(),
            reception: Reception::of(received),
            upstream_alias: None,
            answerer,
            condition: None,
            originals: Vec::new(),
            signing: None,
            delayed: None,
            may_follow_up: false,
            has_policy_alias: false,
        }
    }

    /// Attaches the TSIG signer for the response.
    pub(crate) fn signed(mut self: Box<Self>, signing: TsigResponseSigner) -> Box<Self> {
        self.signing = Some(Box::new(signing));
        self
    }

    /// Takes the TSIG signer, for the caller that sends the response.
    pub(crate) fn take_signing(&mut self) -> Option<Box<TsigResponseSigner>> {
        self.signing.take()
    }

    /// Attaches a finished response that is sent after a delay.
    pub(crate) fn with_delayed_response(
        mut self: Box<Self>,
        response: Message,
        after: Duration,
    ) -> Box<Self> {
        self.delayed = Some(Box::new(DelayedResponse { response, after }));
        self
    }

    /// Marks that a response filter may send a follow-up query after seeing the response.
    pub(crate) fn with_follow_up(mut self: Box<Self>) -> Box<Self> {
        self.may_follow_up = true;
        self
    }

    /// Marks that this query resolves an alias from the forward policy.
    pub(crate) fn with_policy_alias(mut self: Box<Self>) -> Box<Self> {
        self.has_policy_alias = true;
        self
    }

    /// Records that this query is a rewritten form of `original`.
    pub(crate) fn in_place_of(mut self: Box<Self>, mut original: OriginalQuery) -> Box<Self> {
        // If the stages followed a CNAME, its records must be restored as well.
        if let Some(chased) = self.originals.pop() {
            original.reverts.extend(chased.reverts);
        }
        self.originals.push(original);
        self
    }

    /// Records that this query resolves the target of a CNAME or referral, which `answerer` returned
    /// for the query `original`.
    pub(crate) fn chased_from(
        mut self: Box<Self>,
        answerer: Answerer,
        original: OriginalQuery,
    ) -> Box<Self> {
        self.answerer = answerer;
        // The response filters of the target's block run first, on the target's own response.
        if self.originals.is_empty() && !self.block.response_filters().is_empty() {
            self.originals.push(OriginalQuery {
                block: Arc::clone(&self.block),
                message: self.message.to_vec(),
                reverts: Vec::new(),
            });
        }
        self.originals.push(original);
        self
    }

    /// Returns the condition to wait for before the query is processed again, if any.
    pub(crate) fn wait_condition(&self) -> Option<QueryWaitCondition> {
        self.condition.clone()
    }

    /// Makes the query wait for `condition` and then be processed again.
    pub(crate) fn retry_after(mut self: Box<Self>, condition: QueryWaitCondition) -> Box<Self> {
        self.condition = Some(condition);
        self
    }

    /// Returns whether the server block's query timeout, if any, allows a wait of `duration`.
    pub(crate) fn may_wait(&self, duration: Duration) -> bool {
        let (block, ..) = self.client_query();
        block
            .query_timeout()
            .is_none_or(|timeout| timeout >= duration)
    }

    /// Completes when the server block's query timeout expires. Never completes if the block has no
    /// timeout.
    pub(crate) async fn timed_out(&self) {
        match self.client_query().0.query_timeout() {
            Some(timeout) => sleep_until((self.reception.time + timeout).into()).await,
            None => std::future::pending().await,
        }
    }

    /// Returns the client's original query message and the server block that received it.
    fn client_query(&self) -> (&Arc<RuntimeServerBlock>, &[u8]) {
        match self.originals.last() {
            Some(original) => (&original.block, &original.message),
            None => (&self.block, &self.message),
        }
    }

    pub(crate) fn block(&self) -> &Arc<RuntimeServerBlock> {
        &self.block
    }

    pub(crate) fn answerer(&self) -> Answerer {
        self.answerer
    }

    pub(crate) fn resolver(&self) -> Option<&Resolver> {
        self.block.resolver()
    }

    /// Returns the number of limiter permits that the query needs: one, plus one for each 4 KiB of
    /// its message.
    pub(crate) fn permits(&self) -> usize {
        permits_for_size(self.message.len())
    }

    pub(crate) fn received_at(&self) -> Instant {
        self.reception.time
    }

    pub(crate) fn client(&self) -> IpAddr {
        self.reception.client.ip()
    }

    /// Returns the question section (name, type and class) in wire form.
    pub(crate) fn octets(&self) -> &[u8] {
        let question = HEADER_LEN..HEADER_LEN + self.question_len;
        self.message.get(question).unwrap_or_default()
    }

    /// Returns the query message with the details of how it was received, such as the client's
    /// address.
    pub(crate) fn received(&self) -> ReceivedMessage<'_> {
        self.reception.with_message(&self.message)
    }
}

impl Reception {
    #[inline]
    fn of(received: &ReceivedMessage<'_>) -> Self {
        Self {
            client: received.client,
            local: received.local,
            transport: received.transport,
            tcp_idle: received.tcp_idle,
            time: received.now,
            aliases: received.aliases,
            is_signed: received.is_signed,
            has_awaited_client: received.has_awaited_client,
        }
    }

    #[inline]
    fn with_message<'m>(&self, message: &'m [u8]) -> ReceivedMessage<'m> {
        ReceivedMessage {
            message,
            client: self.client,
            local: self.local,
            transport: self.transport,
            tcp_idle: self.tcp_idle,
            now: self.time,
            snapshot_time: self.time,
            aliases: self.aliases,
            is_signed: self.is_signed,
            has_awaited_client: self.has_awaited_client,
        }
    }
}

/// Returns the number of query limiter permits that a message of `octets` octets needs.
fn permits_for_size(octets: usize) -> usize {
    octets / OCTETS_PER_PERMIT + 1
}

/// The size up to which a pending query's message is stored without a heap allocation, in octets.
/// Most queries fit.
const INLINE_MESSAGE_SIZE: usize = 80;

/// The message size, in octets, that costs a pending query one additional limiter permit.
const OCTETS_PER_PERMIT: usize = 4 << 10;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_query_needs_several_permits() {
        assert_eq!(permits_for_size(40), 1);
        assert_eq!(permits_for_size(4_096), 2);
        assert_eq!(permits_for_size(65_535), 16);
    }
}
