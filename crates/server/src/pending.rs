//! A query that waits for an upstream.

mod redirect;
mod respond;

use std::net::IpAddr;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use std::time::Instant;

use portolan_forward::Resolver;
use portolan_proto::HEADER_LEN;
use portolan_proto::Message;
use portolan_proto::Name;
use portolan_proto::Query;
use portolan_proto::Rrset;
use smallvec::SmallVec;
use tokio::time::sleep_until;

use crate::ResponseRewriter;
use crate::RuntimeBlock;
use crate::Transport;
use crate::received::ReceivedMessage;
use crate::tsig::ResponseSigner;
use crate::wait_condition::WaitCondition;

/// A query, copied out of the buffer it was read into.
#[derive(Debug)]
pub(crate) struct PendingQuery {
    /// The block it belongs to.
    block: Arc<RuntimeBlock>,
    /// The message.
    message: SmallVec<[u8; INLINE_MESSAGE_SIZE]>,
    /// Octets of its question.
    question_len: usize,
    /// Who sent it.
    client: SocketAddr,
    /// Where it was sent to.
    local: SocketAddr,
    /// How it came.
    transport: Transport,
    /// Idle time of its connection in units of 100 ms.
    tcp_idle: u16,
    /// When it was read.
    received_at: Instant,
    /// How many aliases led to it.
    aliases: u8,
    /// Whether the client's query had a valid TSIG signature.
    is_signed: bool,
    /// Directive that answers.
    plugin: &'static str,
    /// Local CNAMEs that lead to `target`.
    chain: Vec<Rrset>,
    /// The name to ask for, if it is not the query's own.
    target: Option<Name>,
    /// What it waits for before it begins anew.
    condition: Option<WaitCondition>,
    /// What was sent, if another question is asked in place of it: the last is what the
    /// client sent, each before it what took its place.
    originals: Vec<OriginalQuery>,
    /// What signs the response.
    signing: Option<Box<ResponseSigner>>,
    /// A response that there is already, and comes after a while.
    delayed: Option<Box<(Message, Duration)>>,
    /// Whether a finisher may ask another question because of the response.
    may_follow_up: bool,
}

/// What was sent to a block, where another question is asked in place of it.
#[derive(Clone, Debug)]
pub(crate) struct OriginalQuery {
    /// The block.
    pub(crate) block: Arc<RuntimeBlock>,
    /// The message.
    pub(crate) message: Vec<u8>,
    /// What makes the response one to its question.
    pub(crate) reverts: Vec<Arc<dyn ResponseRewriter>>,
}

// === impl Pending ===

impl PendingQuery {
    /// Copies a query.
    pub(crate) fn new(
        block: Arc<RuntimeBlock>,
        query: &Query<'_>,
        received: &ReceivedMessage<'_>,
        plugin: &'static str,
        chain: Vec<Rrset>,
        target: Option<&Name>,
    ) -> Self {
        Self {
            block,
            message: SmallVec::from_slice(received.message),
            question_len: query.question.len(),
            client: received.client,
            local: received.local,
            transport: received.transport,
            tcp_idle: received.tcp_idle,
            received_at: received.now,
            aliases: received.aliases,
            is_signed: received.is_signed,
            plugin,
            chain,
            target: target.cloned(),
            condition: None,
            originals: Vec::new(),
            signing: None,
            delayed: None,
            may_follow_up: false,
        }
    }

    /// The same, whose response is to be signed.
    pub(crate) fn signed(mut self: Box<Self>, signing: ResponseSigner) -> Box<Self> {
        self.signing = Some(Box::new(signing));
        self
    }

    /// What signs the response, for whoever sends it.
    pub(crate) fn take_signing(&mut self) -> Option<Box<ResponseSigner>> {
        self.signing.take()
    }

    /// The same with a response that there is already, and comes after a while.
    pub(crate) fn with_delayed_response(
        mut self: Box<Self>,
        response: Message,
        after: Duration,
    ) -> Box<Self> {
        self.delayed = Some(Box::new((response, after)));
        self
    }

    /// The same, where a finisher may ask another question because of the response.
    pub(crate) fn with_follow_up(mut self: Box<Self>) -> Box<Self> {
        self.may_follow_up = true;
        self
    }

    /// The same, in place of what the block that it comes from was sent.
    pub(crate) fn in_place_of(mut self: Box<Self>, mut sent: OriginalQuery) -> Box<Self> {
        // Its stages may have been led on: then there are records to put back as well.
        if let Some(led) = self.originals.pop() {
            sent.reverts.extend(led.reverts);
        }
        self.originals.push(sent);
        self
    }

    /// The same, led to by what a stage has said to `sent`.
    pub(crate) fn chased_from(
        mut self: Box<Self>,
        plugin: &'static str,
        sent: OriginalQuery,
    ) -> Box<Self> {
        self.plugin = plugin;
        if self.originals.is_empty() && !self.block.response_filters().is_empty() {
            self.originals.push(OriginalQuery {
                block: Arc::clone(&self.block),
                message: self.message.to_vec(),
                reverts: Vec::new(),
            });
        }
        self.originals.push(sent);
        self
    }

    /// What it waits for before it begins anew, if anything.
    pub(crate) fn wait_condition(&self) -> Option<WaitCondition> {
        self.condition.clone()
    }

    /// The same, which begins anew once something has come.
    pub(crate) fn retry_after(mut self: Box<Self>, condition: WaitCondition) -> Box<Self> {
        self.condition = Some(condition);
        self
    }

    /// Ends once the client has waited for as long as its block lets it.
    pub(crate) async fn timed_out(&self) {
        match self.origin().0.query_timeout() {
            Some(timeout) => sleep_until((self.received_at + timeout).into()).await,
            None => std::future::pending().await,
        }
    }

    /// The block that the client has asked, and its message.
    fn origin(&self) -> (&Arc<RuntimeBlock>, &[u8]) {
        match self.originals.last() {
            Some(sent) => (&sent.block, &sent.message),
            None => (&self.block, &self.message),
        }
    }

    /// The block it belongs to.
    pub(crate) fn block(&self) -> &Arc<RuntimeBlock> {
        &self.block
    }

    /// Directive that answers.
    pub(crate) fn plugin(&self) -> &'static str {
        self.plugin
    }

    /// Whom to ask.
    pub(crate) fn resolver(&self) -> Option<&Resolver> {
        self.block.resolver()
    }

    /// How many of the places for queries that wait it takes: one, and one more
    /// for each 4 KiB of its message.
    pub(crate) fn permits(&self) -> usize {
        permits_for_size(self.message.len())
    }

    /// When it was read.
    pub(crate) fn received_at(&self) -> Instant {
        self.received_at
    }

    /// Who asks.
    pub(crate) fn client(&self) -> IpAddr {
        self.client.ip()
    }

    /// Name, type and class that the query asks for, in wire form.
    pub(crate) fn octets(&self) -> &[u8] {
        let question = HEADER_LEN..HEADER_LEN + self.question_len;
        self.message.get(question).unwrap_or_default()
    }

    /// Where the query came from.
    pub(crate) fn received(&self) -> ReceivedMessage<'_> {
        ReceivedMessage {
            message: &self.message,
            client: self.client,
            local: self.local,
            transport: self.transport,
            tcp_idle: self.tcp_idle,
            now: self.received_at,
            snapshot_time: self.received_at,
            aliases: self.aliases,
            is_signed: self.is_signed,
        }
    }
}

/// Places of a query with a message of so many octets.
fn permits_for_size(octets: usize) -> usize {
    octets / OCTETS_PER_PERMIT + 1
}

/// Octets that most queries fit.
const INLINE_MESSAGE_SIZE: usize = 80;

/// A message of so many octets takes a second place.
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
